using System.Text;

namespace JobNode.Platform;

/// <summary>Compares the paths of directories that may lead through symbolic links, and need not exist.</summary>
internal static class FullPaths
{
    public static string Of(string path) => Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));

    public static bool AreSame(string first, string second) => Path.GetRelativePath(Resolve(first), Resolve(second)) == ".";

    public static bool IsWithin(string path, string directory)
    {
        string relative = Path.GetRelativePath(Resolve(directory), Resolve(path));
        return !Path.IsPathRooted(relative) && relative.Split(Path.DirectorySeparatorChar)[0] != "..";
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

    private static string Resolve(string path)
    {
        string existing = NearestExisting(path);
        return FileSystem.Current.Resolve(Encoding.UTF8.GetBytes(existing)) is { } resolved
            ? Of(Path.Combine(Encoding.UTF8.GetString(resolved), Path.GetRelativePath(existing, path)))
            : Of(path);
    }
}
