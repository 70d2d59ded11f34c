using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>Writes files atomically, even if the power fails.</summary>
internal static partial class DurableFile
{
    private const string TempSuffix = ".new";

    /// <summary>Null, except in tests, where a simulated disk may take over a sync. Returns whether one did.</summary>
    public static Func<SyncRequest, bool>? Simulator { get; set; }

    /// <summary>Writes and syncs a new file, then renames it.</summary>
    public static void Write(string path, Action<Stream> write)
    {
        string tempPath = path + TempSuffix;
        try
        {
            using (FileStream stream = Create(tempPath))
            {
                write(stream);
                Sync(stream);
            }

            File.Move(tempPath, path, overwrite: true);
            SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
        }
        catch (Exception error)
        {
            File.Delete(tempPath);
            if (error is not ArgumentOutOfRangeException)
            {
                throw;
            }

            // This is how .NET reports EFBIG.
            throw new IOException(
                $"{path} would become larger than its file system or the limit on the size of files allows ('ulimit -f', or "
                + "LimitFSIZE= of systemd).",
                error);
        }
    }

    /// <summary>Creates or overwrites a file. Only its owner can read a new one.</summary>
    public static FileStream Create(string path) => new(path, new FileStreamOptions
    {
        Mode = FileMode.Create,
        Access = FileAccess.Write,
        BufferSize = 1 << 16,
        UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
    });

    /// <summary>Creates a directory that only its owner can use, and any missing parents, and syncs their names.</summary>
    public static void CreateDirectory(string path)
    {
        path = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        string existing = path;
        while (!Directory.Exists(existing))
        {
            existing = Path.GetDirectoryName(existing)!;
        }

        Directory.CreateDirectory(path, UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute);
        while (path != existing)
        {
            SyncDirectory(path = Path.GetDirectoryName(path)!);
        }
    }

    public static void WriteText(string path, string text) =>
        Write(path, stream => stream.Write(System.Text.Encoding.UTF8.GetBytes(text)));

    /// <summary>Sets the umask, so that only the owner can read files created by this process. (.NET cannot do this.)</summary>
    public static void RestrictUmask() => _ = SetMask(Convert.ToUInt32("077", 8));

    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void Sync(FileStream file, [CallerMemberName] string caller = "")
    {
        file.Flush();
        Sync(file.SafeFileHandle, file.Name, caller);
    }

    /// <summary>
    /// Waits until everything written to a file is on disk. Everything must use this, because .NET 10 ignores it if that fails.
    /// </summary>
    /// <exception cref="SyncFailedException">It failed. Linux may never write this data, although it can still be read, and the
    /// next sync succeeds. So write it again before you trust it.</exception>
    public static void Sync(SafeFileHandle file, string path, [CallerMemberName] string caller = "") =>
        Sync(new SyncRequest(SyncKind.File, file, path, caller));

    /// <summary>Waits only for the content and the size of a file. The time of its last change would cost another write, or a
    /// whole transaction of the file system.</summary>
    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void SyncData(SafeFileHandle file, string path, [CallerMemberName] string caller = "") =>
        Sync(new SyncRequest(SyncKind.Data, file, path, caller));

    /// <summary>Syncs a directory, so that new file names survive a power failure. (.NET cannot do this.)</summary>
    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void SyncDirectory(string directory, [CallerMemberName] string caller = "")
    {
        const int ReadOnly = 0;
        int descriptor = Open(directory, ReadOnly);
        if (descriptor < 0)
        {
            throw new SyncFailedException(directory, Marshal.GetLastPInvokeError());
        }

        using var opened = new SafeFileHandle(descriptor, ownsHandle: true);
        try
        {
            Sync(new SyncRequest(SyncKind.Directory, opened, directory, caller));
        }
        catch (SyncFailedException error) when (error.IsUnsupported)
        {
            // Some network file systems cannot sync directories, and need not.
        }
    }

    private static void Sync(SyncRequest request)
    {
        if (Simulator?.Invoke(request) == true)
        {
            return;
        }

        const int Interrupted = 4;
        while ((request.Kind == SyncKind.Data ? FDataSync(request.File) : FSync(request.File)) != 0)
        {
            int error = Marshal.GetLastPInvokeError();
            if (error != Interrupted)
            {
                throw new SyncFailedException(request.Path, error);
            }
        }
    }

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int FSync(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int FDataSync(SafeFileHandle file);

    [LibraryImport("libc", EntryPoint = "umask")]
    private static partial uint SetMask(uint mask);
}

internal enum SyncKind
{
    File,
    Data,
    Directory,
}

/// <summary>A sync, and the name of the method that asks for it.</summary>
internal readonly record struct SyncRequest(SyncKind Kind, SafeFileHandle File, string Path, string Caller);

/// <summary>Data may not be on disk, although writing it succeeded.</summary>
internal sealed class SyncFailedException(string path, int error) : IOException(
    $"{path} could not be written to disk: {Marshal.GetPInvokeErrorMessage(error)}.")
{
    /// <summary>Whether the file system has no such operation (EINVAL).</summary>
    public bool IsUnsupported => error == 22;
}
