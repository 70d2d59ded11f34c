namespace JobNode.Platform.Windows;

/// <summary>Does for an argument what a POSIX shell would have done. Windows shells leave that to the program.</summary>
/// <remarks>This includes forward slashes, so that a file's job has the same name on every system.</remarks>
internal static class Wildcards
{
    private static readonly EnumerationOptions Visible = new() { MatchType = MatchType.Win32, IgnoreInaccessible = false };

    /// <summary>Expands * and ? in any part of a path, to the names that are not hidden.</summary>
    /// <returns>The sorted paths, with forward slashes.</returns>
    /// <exception cref="FileNotFoundException">A pattern matches nothing.</exception>
    public static IEnumerable<string> Expand(string argument)
    {
        // PowerShell completes a directory as '.\my photos\', and passes it on with the closing quote escaped.
        string path = argument.TrimEnd('"').Replace('\\', '/');
        string[] matches = [.. Match(path).Order(StringComparer.Ordinal)];
        return matches.Length > 0 ? matches : throw new FileNotFoundException($"nothing matches {argument}", argument);
    }

    private static IEnumerable<string> Match(string path)
    {
        // The question mark in //?/C:/ is no wildcard.
        int root = Path.GetPathRoot(path.AsSpan()).Length;
        if (path.IndexOfAny(['*', '?'], root) is not (>= 0 and int wildcard))
        {
            return [path];
        }

        int start = Math.Max(root, path.LastIndexOf('/', wildcard) + 1);
        int end = path.IndexOf('/', wildcard) is >= 0 and int slash ? slash : path.Length;
        (string parent, string rest) = (path[..start], path[end..]);
        var directory = new DirectoryInfo($"{parent}.");
        return !directory.Exists ? [] : directory.EnumerateFileSystemInfos(path[start..end], Visible)
            .Where(entry => rest.Length == 0 || entry is DirectoryInfo)
            .SelectMany(entry => Match(parent + entry.Name + rest))
            .Where(Path.Exists);
    }
}
