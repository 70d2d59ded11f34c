using System.Diagnostics.CodeAnalysis;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Client.Platform;

/// <summary>Users, and whose files are whose, for which .NET has no API. On Windows, every user and owner is 0.</summary>
[SuppressMessage("Interoperability", "SYSLIB1054", Justification = "Generated imports need unsafe code.")]
internal static class UserFiles
{
    public static uint CurrentUser => HasUsers ? GetUser() : 0;

    private static bool HasUsers => OperatingSystem.IsLinux() || OperatingSystem.IsMacOS() || OperatingSystem.IsFreeBSD();

    /// <summary>Whether a file or directory exists, and this process may read it.</summary>
    public static bool MayRead(string path)
    {
        const int Read = 4;
        return HasUsers ? Access(ToNative(path), Read) == 0 : Path.Exists(path);
    }

    /// <summary>Does not follow a symbolic link.</summary>
    /// <returns>Null if there is no such entry.</returns>
    public static (uint Owner, bool IsRegular)? Inspect(string path)
    {
        const uint TypeMask = 0xF000;
        const uint Regular = 0x8000;
        if (!HasUsers)
        {
            return Path.Exists(path) ? (0, File.Exists(path)) : null;
        }

        // Unlike libc's, the runtime's structure is the same on every system. It begins with flags, the mode and the owner.
        uint[] status = new uint[128];
        return LStat(ToNative(path), status) == 0 ? (status[2], (status[1] & TypeMask) == Regular) : null;
    }

    /// <summary>Reads a file that all users may open. .NET would fail if one of them has locked it.</summary>
    /// <returns>An empty text if the file is missing, or hidden from this user.</returns>
    public static string ReadPublic(string path)
    {
        if (!HasUsers)
        {
            return File.Exists(path) ? File.ReadAllText(path) : "";
        }

        using var file = new SafeFileHandle(Open(ToNative(path), flags: 0), ownsHandle: true);
        if (file.IsInvalid)
        {
            return "";
        }

        using var reader = new StreamReader(new FileStream(file, FileAccess.Read));
        return reader.ReadToEnd();
    }

    /// <summary>Returns the home directory of a local user, or null.</summary>
    public static string? HomeOf(uint user) => FindAccount(user) is [_, _, _, _, _, ['/', ..] home, ..] ? home : null;

    /// <summary>Returns the UID if the user has no name.</summary>
    public static string NameOf(uint user) => FindAccount(user)?[0] ?? $"{user}";

    private static string[]? FindAccount(uint user) => ReadPublic("/etc/passwd").Split('\n')
        .Select(line => line.Split(':')).FirstOrDefault(fields => fields.ElementAtOrDefault(2) == $"{user}");

    private static byte[] ToNative(string path) => Encoding.UTF8.GetBytes($"{path}\0");

    [DllImport("libc", EntryPoint = "geteuid")]
    private static extern uint GetUser();

    [DllImport("libc", EntryPoint = "access")]
    private static extern int Access(byte[] path, int mode);

    [DllImport("libc", EntryPoint = "open")]
    private static extern int Open(byte[] path, int flags);

    [DllImport("libSystem.Native", EntryPoint = "SystemNative_LStat")]
    private static extern int LStat(byte[] path, [Out] uint[] status);
}
