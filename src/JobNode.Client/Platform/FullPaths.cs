namespace JobNode.Client.Platform;

/// <summary>Compares the paths of directories that may lead through symbolic links, and need not exist.</summary>
internal static class FullPaths
{
    public static string Of(string path) => Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));

    public static bool AreSame(string first, string second) => Path.GetRelativePath(Resolve(first), Resolve(second)) == ".";

    public static bool IsWithin(string path, string directory) => StartsWith(Resolve(path), Resolve(directory));

    /// <summary>Compares only the names of the mount points, since a look into a hung network share would block.</summary>
    /// <returns>"none" if no drive holds the path.</returns>
    public static string MountPointOf(string path)
    {
        string resolved = Resolve(path);
        return Directory.GetLogicalDrives().Where(mount => StartsWith(resolved, mount)).MaxBy(mount => mount.Length) ?? "none";
    }

    /// <summary>Returns the directory itself, or else the nearest of its parents that exists.</summary>
    public static string NearestExisting(string path)
    {
        path = Of(path);
        while (!Directory.Exists(path) && Path.GetDirectoryName(path) is { } parent)
        {
            path = parent;
        }

        return path;
    }

    private static bool StartsWith(string path, string directory)
    {
        string relative = Path.GetRelativePath(directory, path);
        return !Path.IsPathRooted(relative) && relative.Split(Path.DirectorySeparatorChar)[0] != "..";
    }

    private static string Resolve(string path) => FollowLinks(Of(path));

    /// <summary>A link that leads to no directory stays as it is, so a cycle of links does too.</summary>
    private static string FollowLinks(string path)
    {
        if (Path.GetDirectoryName(path) is not { } parent)
        {
            return path;
        }

        parent = FollowLinks(parent);
        var entry = new DirectoryInfo(Path.Combine(parent, Path.GetFileName(path)));
        return entry is { Exists: true, LinkTarget: { } target } ? FollowLinks(Path.Combine(parent, target)) : Of(entry.FullName);
    }
}
