using JobNode.Platform;

namespace JobNode.Cli.Sums;

/// <summary>Finds the files of a list that a Windows program wrote, with backslashes as separators.</summary>
internal static class WindowsPaths
{
    /// <summary>
    /// Returns the path with slashes if only that exists, or else as it is. A name may hold backslashes on other systems.
    /// </summary>
    public static byte[] Find(byte[] path)
    {
        if (!path.Contains((byte)'\\') || Exists(path))
        {
            return path;
        }

        byte[] withSlashes = [.. path];
        withSlashes.AsSpan().Replace((byte)'\\', (byte)'/');
        return Exists(withSlashes) ? withSlashes : path;
    }

    /// <summary>Whether a path starts with a drive, as in C:\photos, or with a server, as in \\nas\photos.</summary>
    public static bool IsAbsolute(ReadOnlySpan<byte> path)
    {
        bool hasDrive = path is [_, (byte)':', (byte)'\\' or (byte)'/', ..] && char.IsAsciiLetter((char)path[0]);
        return hasDrive || path.StartsWith(@"\\"u8);
    }

    private static bool Exists(byte[] path) => FileSystem.Current.Stat(path) != default;
}
