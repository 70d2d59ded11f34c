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
        if (matches.Length == 0)
        {
            throw new FileNotFoundException($"nothing matches {argument}", argument);
        }

        return matches;
    }

    private static IEnumerable<string> Match(string path)
    {
        // The question mark in //?/C:/ is no wildcard.
        int root = Path.GetPathRoot(path.AsSpan()).Length;
        int wildcard = path.IndexOfAny(['*', '?'], root);
        if (wildcard < 0)
        {
            return [path];
        }

        int start = Math.Max(root, path.LastIndexOf('/', wildcard) + 1);
        int slash = path.IndexOf('/', wildcard);
        int end = slash < 0 ? path.Length : slash;
        string parent = path[..start];
        string rest = path[end..];
        var directory = new DirectoryInfo($"{parent}.");
        if (!directory.Exists)
        {
            return [];
        }

        return directory.EnumerateFileSystemInfos(path[start..end], Visible)
            .Where(entry => rest.Length == 0 || entry is DirectoryInfo)
            .SelectMany(entry => Match(parent + entry.Name + rest))
            .Where(Path.Exists);
    }
}
