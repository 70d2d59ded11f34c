using JobNode.Hashing;
using JobNode.Settings;

namespace JobNode.Cli.Files;

/// <summary>
/// Names a command's arguments, however they are spelled. A run supersedes the earlier ones with the same name, so that must not
/// change with the files. The libraries derive the same names.
/// </summary>
internal sealed class InputSource
{
    /// <param name="roots">The arguments.</param>
    /// <param name="isOutput">Selects the files that the command writes to, which a wildcard may not have seen.</param>
    public InputSource(List<InputRoot> roots, Predicate<InputFile> isOutput)
    {
        string[] paths = [.. roots.Select(root => root.Identity ?? StoredName.Escape(root.Path)).Order(StringComparer.Ordinal)];
        ListName = Describe(paths);
        string? wildcard = paths.Length > 1 ? FindWildcard(roots, isOutput) : null;
        Name = wildcard is null ? ListName : Describe([wildcard]);
    }

    public string Name { get; }

    /// <summary>The name for exactly these arguments, even if they are a wildcard's.</summary>
    public string ListName { get; }

    /// <summary>A single path is its own name, if it fits. Any other name ends with a hash of all the paths.</summary>
    private static string Describe(string[] paths)
    {
        if (paths is [var only] && StoredName.Shorten(only) == only)
        {
            return only;
        }

        string others = paths.Length > 1 ? $" and {paths.Length - 1} more" : "";
        uint hash = (uint)TextKey.Of(string.Join('\0', paths));
        return StoredName.Shorten($"{paths[0]}{others} ({hash:x8})");
    }

    /// <summary>
    /// The shell expands a wildcard, so its arguments differ once a file is gone. Returns DIRECTORY/* or DIRECTORY/*.EXTENSION
    /// if the arguments are exactly what that matches now, and otherwise null.
    /// </summary>
    private static string? FindWildcard(List<InputRoot> roots, Predicate<InputFile> isOutput)
    {
        byte[] prefix = roots[0].Path[..InputFiles.NameStart(roots[0].Path)];
        byte[] directory = [.. prefix, (byte)'.'];
        if (InputFiles.IdentityOf(directory) is not { } identity)
        {
            return null;
        }

        HashSet<string> given = [.. roots.Select(root => StoredName.Escape(root.Path))];
        string[] entries;
        try
        {
            entries =
            [
                .. DirectoryListing.Of(directory, prefix)
                    .Where(entry => !IsHidden(entry.Path))
                    .Select(entry => AsArgument(entry.Path))
                    .Where(file => given.Contains(file.Name) || !isOutput(file))
                    .Select(file => file.Name),
            ];
        }
        catch (IOException)
        {
            // No wildcard could have been expanded there.
            return null;
        }

        string[] suffixes = ["", Path.GetExtension(StoredName.Escape(roots[0].Path))];
        foreach (string suffix in suffixes)
        {
            if (given.SetEquals(entries.Where(entry => entry.EndsWith(suffix, StringComparison.Ordinal))))
            {
                return $"{identity.TrimEnd('/')}/*{suffix}";
            }
        }

        return null;

        bool IsHidden(byte[] path) => path[prefix.Length] == '.';

        InputFile AsArgument(byte[] path)
        {
            string absolute = identity.TrimEnd('/') + StoredName.Escape([(byte)'/', .. path.AsSpan(prefix.Length)]);
            return new InputFile(path, new InputRoot(path, absolute));
        }
    }
}
