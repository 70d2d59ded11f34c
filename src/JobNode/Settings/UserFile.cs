using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Settings;

/// <summary>
/// Opens a file that a user names, for reading. .NET takes an advisory lock on every file that it opens, and so fails on one that
/// another program has locked, which cat and sha512sum read.
/// </summary>
internal static partial class UserFile
{
    /// <summary>The stream is unbuffered, so that it can be disposed while a read from a pipe is blocked.</summary>
    /// <param name="path">The file path, or "-" for standard input.</param>
    /// <exception cref="IOException">The file cannot be opened. The message names the remedy.</exception>
    public static FileStream OpenRead(string path)
    {
        const int NoSuchFile = 2;
        const int AccessDenied = 13;
        const int NotADirectory = 20;
        SafeFileHandle handle = path == "-" ? new SafeFileHandle(0, ownsHandle: false)
            : Directory.Exists(path) ? throw new IOException($"{path} is a directory: specify a file in it")
            : TryOpen(Encoding.UTF8.GetBytes(path)) ?? throw new IOException(Marshal.GetLastPInvokeError() switch
            {
                NoSuchFile or NotADirectory => $"{path} does not exist: check the path",
                AccessDenied => $"the user {Environment.UserName} may not read {path}: change its owner or permissions",
                var error => $"{path} cannot be read: {Marshal.GetPInvokeErrorMessage(error)}",
            });
        return new FileStream(handle, FileAccess.Read, bufferSize: 0);
    }

    /// <returns>Null on failure; <see cref="Marshal.GetLastPInvokeError"/> then has the reason.</returns>
    public static SafeFileHandle? TryOpen(byte[] path)
    {
        const int ReadOnlyCloseOnExec = 0x80000;
        return Open([.. path, 0], ReadOnlyCloseOnExec) is >= 0 and int descriptor ? new(descriptor, ownsHandle: true) : null;
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true)]
    private static partial int Open(ReadOnlySpan<byte> path, int flags);
}
