using System.Text;
using System.Text.Unicode;
using JobNode.Platform;

namespace JobNode.Cli.Sums;

/// <summary>Finds the files of a list that a Windows program wrote, with backslashes and perhaps in its code page.</summary>
internal static class WindowsPaths
{
    /// <summary>
    /// Returns the first spelling that exists, or else the path as it is. The path's own bytes take precedence, because a name
    /// may hold backslashes and invalid UTF-8 on other systems.
    /// </summary>
    public static byte[] Find(byte[] path)
    {
        bool hasBackslash = path.Contains((byte)'\\');
        bool isUtf8 = Utf8.IsValid(path);
        if (isUtf8 && !hasBackslash)
        {
            return path;
        }

        List<byte[]> spellings = [path];
        if (!isUtf8)
        {
            spellings.Add(Encoding.Convert(Encoding.Latin1, Encoding.UTF8, path));
        }

        if (hasBackslash)
        {
            spellings.AddRange(spellings.ConvertAll(WithSlashes));
        }

        return spellings.Find(spelling => FileSystem.Current.Stat(spelling) != default) ?? path;
    }

    /// <summary>Whether a path starts with a drive, as in C:\photos, or with a server, as in \\nas\photos.</summary>
    public static bool IsAbsolute(ReadOnlySpan<byte> path)
    {
        bool hasDrive = path is [_, (byte)':', (byte)'\\' or (byte)'/', ..] && char.IsAsciiLetter((char)path[0]);
        return hasDrive || path.StartsWith(@"\\"u8);
    }

    private static byte[] WithSlashes(byte[] path)
    {
        byte[] copy = [.. path];
        copy.AsSpan().Replace((byte)'\\', (byte)'/');
        return copy;
    }
}
