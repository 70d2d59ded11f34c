using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Files;

/// <summary>
/// Names a command's arguments, however they are spelled. A run supersedes the earlier ones with the same name, so that must not
/// change with the files. The libraries derive the same names.
/// </summary>
internal sealed class InputSource
{
    /// <summary>The identity of the only argument. Null for several, or for a stream.</summary>
    private readonly string? _onlyPath;
    private readonly Predicate<InputFile> _isOutput;

    /// <param name="roots">The arguments.</param>
    /// <param name="isOutput">Selects the files that the command writes to, which a wildcard may not have seen.</param>
    public InputSource(List<InputRoot> roots, Predicate<InputFile> isOutput)
    {
        _onlyPath = roots is [var only] ? only.Identity : null;
        _isOutput = isOutput;
        string[] paths = [.. roots.Select(root => root.Identity ?? StoredName.Escape(root.Path)).Order(StringComparer.Ordinal)];
        string? wildcard = paths.Length > 1 ? FindWildcard(roots) : null;
        Name = Describe(wildcard is null ? paths : [wildcard]);
    }

    /// <summary>
    /// Names a saved list as a wildcard. Like an inbox, one file may hold other names each time, and the cluster keeps an earlier
    /// run of a wildcard if they have no name in common.
    /// </summary>
    /// <param name="list">The identity of a <see cref="FileList"/>.</param>
    public InputSource(string list)
    {
        _isOutput = _ => false;
        Name = Describe([$"{list}/*"]);
    }

    public string Name { get; }

    /// <summary>
    /// The shell passes a wildcard's only match like a file that was named, so the cluster counts one file as its wildcards.
    /// Returns the preference that says which of them match other entries too, or null if none does.
    /// </summary>
    public string? FindOtherMatches()
    {
        if (_onlyPath is null)
        {
            return null;
        }

        byte[] path = StoredName.Unescape(_onlyPath);
        byte[] directory = path[..InputFiles.NameStart(path)];
        byte[] extension = StoredName.Unescape(Path.GetExtension(_onlyPath));
        string? preference = null;
        try
        {
            FileSystem.Current.List(directory, (name, _) =>
            {
                if (name[0] != '.' && IsOther([.. directory, .. name]))
                {
                    preference = name.EndsWith(extension) ? ApiHeaders.OthersWithExtension : ApiHeaders.OthersInDirectory;
                }

                // A script may send each file of a large directory by its name, so this stops as soon as it can.
                return preference != ApiHeaders.OthersWithExtension;
            });
        }
        catch (IOException)
        {
            // No wildcard could have been expanded there.
            return ApiHeaders.OthersWithExtension;
        }

        return preference;

        bool IsOther(byte[] entry)
        {
            string identity = StoredName.Escape(entry);
            return identity != _onlyPath && !_isOutput(new InputFile(entry, new InputRoot(entry, identity)));
        }
    }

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
    private string? FindWildcard(List<InputRoot> roots)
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
                    .Where(file => given.Contains(file.Name) || !_isOutput(file))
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
