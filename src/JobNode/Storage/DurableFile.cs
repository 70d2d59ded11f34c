using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>Writes files atomically, even if the power fails.</summary>
internal static partial class DurableFile
{
    private const string Unfinished = ".new";

    /// <summary>Null, except in tests, where a simulated disk may take over a sync. Returns whether one did.</summary>
    public static Func<SyncRequest, bool>? Simulator { get; set; }

    /// <summary>Writes and syncs a new file, then renames it.</summary>
    public static void Write(string path, Action<Stream> write)
    {
        string unfinished = path + Unfinished;
        try
        {
            using (FileStream stream = Create(unfinished))
            {
                write(stream);
                Sync(stream);
            }

            File.Move(unfinished, path, overwrite: true);
            SyncFolder(Path.GetDirectoryName(Path.GetFullPath(path))!);
        }
        catch (Exception error)
        {
            File.Delete(unfinished);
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
    public static void CreateFolder(string path)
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
            SyncFolder(path = Path.GetDirectoryName(path)!);
        }
    }

    public static void WriteText(string path, string text) =>
        Write(path, stream => stream.Write(System.Text.Encoding.UTF8.GetBytes(text)));

    /// <summary>Sets the umask, so that only the owner can read files created by this process. (.NET cannot do this.)</summary>
    public static void KeepNewFilesPrivate() => _ = SetMask(Convert.ToUInt32("077", 8));

    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void Sync(FileStream file, [CallerMemberName] string caller = "")
    {
        file.Flush();
        Sync(file.SafeFileHandle, file.Name, caller);
    }

    /// <summary>
    /// Waits until everything written to a file is on disk. Everything must use this, because .NET 10 ignores it if that fails.
    /// </summary>
    /// <exception cref="NotSyncedException">It failed. Linux may never write this data, although it can still be read, and the
    /// next sync succeeds. So write it again before you trust it.</exception>
    public static void Sync(SafeFileHandle file, string path, [CallerMemberName] string caller = "") =>
        Sync(new SyncRequest(SyncKind.File, file, path, caller));

    /// <summary>Waits only for the content and the size of a file. The time of its last change would cost another write, or a
    /// whole transaction of the file system.</summary>
    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void SyncContent(SafeFileHandle file, string path, [CallerMemberName] string caller = "") =>
        Sync(new SyncRequest(SyncKind.Content, file, path, caller));

    /// <summary>Syncs a directory, so that new file names survive a power failure. (.NET cannot do this.)</summary>
    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void SyncFolder(string folder, [CallerMemberName] string caller = "")
    {
        const int ReadOnly = 0;
        int descriptor = Open(folder, ReadOnly);
        if (descriptor < 0)
        {
            throw new NotSyncedException(folder, Marshal.GetLastPInvokeError());
        }

        using var opened = new SafeFileHandle(descriptor, ownsHandle: true);
        try
        {
            Sync(new SyncRequest(SyncKind.Folder, opened, folder, caller));
        }
        catch (NotSyncedException error) when (error.IsUnsupported)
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
        while ((request.Kind == SyncKind.Content ? FDataSync(request.File) : FSync(request.File)) != 0)
        {
            int error = Marshal.GetLastPInvokeError();
            if (error != Interrupted)
            {
                throw new NotSyncedException(request.Path, error);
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
    Content,
    Folder,
}

/// <summary>A sync, and the name of the method that asks for it.</summary>
internal readonly record struct SyncRequest(SyncKind Kind, SafeFileHandle File, string Path, string Caller);

/// <summary>Data may not be on disk, although writing it succeeded.</summary>
internal sealed class NotSyncedException(string path, int error) : IOException(
    $"{path} could not be written to disk: {Marshal.GetPInvokeErrorMessage(error)}.")
{
    /// <summary>Whether the file system has no such operation (EINVAL).</summary>
    public bool IsUnsupported => error == 22;
}
