using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>Atomic, crash-safe file writes, and the fsync calls behind them.</summary>
internal static partial class DurableFile
{
    private const string TempSuffix = ".new";

    /// <summary>Test hook that lets a simulated disk intercept a sync. Returns true if it handled the request.</summary>
    public static Func<SyncRequest, bool>? Simulator { get; set; }

    /// <summary>Replaces a file atomically: writes a temporary file, syncs it, renames it and syncs the directory.</summary>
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
                $"{path} would exceed the maximum file size of its file system or of this process ('ulimit -f', or LimitFSIZE= "
                + "in systemd).",
                error);
        }
    }

    /// <summary>Creates or truncates a file. A new file gets mode 0600.</summary>
    public static FileStream Create(string path) => new(path, new FileStreamOptions
    {
        Mode = FileMode.Create,
        Access = FileAccess.Write,
        BufferSize = 1 << 16,
        UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
    });

    /// <summary>
    /// Creates a directory with mode 0700, along with any missing parents, and syncs the new directory entries.
    /// </summary>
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

    /// <summary>Sets the umask to 077, so that new files are private to their owner. .NET has no API for this.</summary>
    public static void RestrictUmask() => _ = Umask(Convert.ToUInt32("077", 8));

    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void Sync(FileStream file, [CallerMemberName] string caller = "")
    {
        file.Flush();
        Sync(file.SafeFileHandle, file.Name, caller);
    }

    /// <summary>Calls fsync. Always use this instead of the framework's flush to disk: .NET 10 ignores fsync errors.</summary>
    /// <exception cref="SyncFailedException">
    /// The sync failed. Linux may never write the dirty pages, although they remain readable and the next sync succeeds. Rewrite
    /// the data before trusting it.
    /// </exception>
    public static void Sync(SafeFileHandle file, string path, [CallerMemberName] string caller = "") =>
        Sync(new SyncRequest(SyncKind.File, file, path, caller));

    /// <summary>
    /// Calls fdatasync, which persists only content and size. Persisting the mtime as well would cost another write, or a whole
    /// file system transaction.
    /// </summary>
    /// <inheritdoc cref="Sync(SafeFileHandle, string, string)"/>
    public static void SyncData(SafeFileHandle file, string path, [CallerMemberName] string caller = "") =>
        Sync(new SyncRequest(SyncKind.Data, file, path, caller));

    /// <summary>Syncs a directory, so that its entries survive a power failure. .NET has no API for this.</summary>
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
            // Some network file systems neither support nor need directory syncs.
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
    private static partial uint Umask(uint mask);
}

internal enum SyncKind
{
    File,
    Data,
    Directory,
}

/// <summary>A sync operation, with the name of the calling method.</summary>
internal readonly record struct SyncRequest(SyncKind Kind, SafeFileHandle File, string Path, string Caller);

/// <summary>A sync failed: data may not be durable even though the write succeeded.</summary>
internal sealed class SyncFailedException(string path, int error) : IOException(
    $"{path} could not be written to disk: {Marshal.GetPInvokeErrorMessage(error)}.")
{
    /// <summary>Whether the file system does not support the operation (EINVAL).</summary>
    public bool IsUnsupported => error == 22;
}
