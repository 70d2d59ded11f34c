using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Posix;

[UnsupportedOSPlatform("windows")]
internal sealed unsafe partial class LinuxFileSystem : PosixFileSystem
{
    private const int CurrentDirectory = -100;
    private const int NoFollow = 0x100;
    private const int EmptyPath = 0x1000;

    /// <summary>Zero before glibc 2.34.</summary>
    private readonly nint _closeRange =
        NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "close_range", out nint address) ? address : 0;

    /// <summary>Keeps the read-ahead of one file from being interleaved with another's.</summary>
    private readonly Lock _readAhead = new();

    /// <summary>Recovers the names that are not UTF-8 or end in a carriage return, as a shell's wildcard passes them.</summary>
    public override IEnumerable<byte[]> ToPaths(string[] arguments)
    {
        ILookup<string, byte[]> raw = ReadArguments();
        Dictionary<string, Queue<byte[]>> unused = [];
        foreach (string argument in arguments)
        {
            string key = LossyKey(argument);
            if (!unused.TryGetValue(key, out Queue<byte[]>? paths))
            {
                paths = new(raw[key].Where(path => Stat(path).Type != FileType.Unknown));
                unused[key] = paths;
            }

            yield return paths.TryDequeue(out byte[]? path) ? path : Encoding.UTF8.GetBytes(argument);
        }
    }

    public override FileStatus Stat(byte[] path, bool followsLinks = true) =>
        Stat(CurrentDirectory, [.. path, 0], followsLinks ? 0 : NoFollow);

    /// <summary>This also finds a file that has no name, or whose directory is out of reach.</summary>
    public override FileStatus Stat(StandardStream stream) => Stat((int)stream, [0], EmptyPath);

    /// <summary>.NET would return the time of the last change.</summary>
    public override DateTime? FindCreationTime(string directory)
    {
        const uint BirthTime = 0x800;
        Span<byte> stat = stackalloc byte[256];
        bool isKnown = Statx(CurrentDirectory, Encoding.UTF8.GetBytes($"{directory}\0"), flags: 0, BirthTime, stat) == 0
            && (BitConverter.ToUInt32(stat) & BirthTime) != 0;
        return isKnown ? DateTime.UnixEpoch.AddTicks(ReadTime(stat[80..]) / TimeSpan.NanosecondsPerTick) : null;
    }

    public override byte[]? Resolve(StandardStream stream) =>
        Resolve(Encoding.UTF8.GetBytes($"{Libc.Descriptors}/{(int)stream}"));

    public override void List(byte[] directory, Func<ReadOnlySpan<byte>, FileType, bool> onEntry)
    {
        // These are the offsets in struct dirent, on every 64-bit architecture.
        const int TypeOffset = 18;
        const int NameOffset = 19;
        nint stream = OpenDirectoryStream([.. directory, 0]);
        if (stream == 0)
        {
            throw LastError();
        }

        try
        {
            for (byte* entry = ReadDirectoryStream(stream); entry is not null; entry = ReadDirectoryStream(stream))
            {
                ReadOnlySpan<byte> name = MemoryMarshal.CreateReadOnlySpanFromNullTerminated(entry + NameOffset);
                bool isChild = !name.SequenceEqual("."u8) && !name.SequenceEqual(".."u8);
                if (isChild && !onEntry(name, (FileType)entry[TypeOffset]))
                {
                    return;
                }
            }

            if (Marshal.GetLastPInvokeError() != 0)
            {
                throw LastError();
            }
        }
        finally
        {
            _ = CloseDirectoryStream(stream);
        }
    }

    /// <summary>Consecutive descriptors share a system call, which costs more than closing a file does.</summary>
    public override void Close(ReadOnlySpan<SafeFileHandle> files)
    {
        while (!files.IsEmpty)
        {
            int count = 1;
            while (count < files.Length && files[count].DangerousGetHandle() == files[0].DangerousGetHandle() + count)
            {
                count++;
            }

            if (count == 1 || !TryCloseRange(files[..count]))
            {
                base.Close(files[..count]);
            }

            files = files[count..];
        }
    }

    public override void ReadAhead(SafeFileHandle file, long offset, int length)
    {
        const int WillNeed = 3;

        // Linux cuts a request down to the device's read-ahead size, which is rarely less than this.
        const int StepBytes = 128 << 10;
        long end = Math.Min(offset + length, Stat((int)file.DangerousGetHandle(), [0], EmptyPath).Size);
        lock (_readAhead)
        {
            for (; offset < end; offset += StepBytes)
            {
                _ = Advise(file, offset, StepBytes, WillNeed);
            }
        }
    }

    protected override bool TrySync(SafeFileHandle file, bool isDataOnly)
    {
        if (isDataOnly)
        {
            return FDataSync(file) == 0;
        }

        return Libc.FSync(file) == 0;
    }

    /// <returns>False if nothing was closed, as before Linux 5.9 and in some containers.</returns>
    private bool TryCloseRange(ReadOnlySpan<SafeFileHandle> files)
    {
        var closeRange = (delegate* unmanaged<int, int, int, int>)_closeRange;
        if (_closeRange == 0 || closeRange((int)files[0].DangerousGetHandle(), (int)files[^1].DangerousGetHandle(), 0) != 0)
        {
            return false;
        }

        foreach (SafeFileHandle file in files)
        {
            file.SetHandleAsInvalid();
        }

        return true;
    }

    private static FileStatus Stat(int directory, ReadOnlySpan<byte> path, int flags)
    {
        const uint BasicStats = 0x7ff;

        // struct statx has the same layout on every architecture.
        Span<byte> stat = stackalloc byte[256];
        if (Statx(directory, path, flags, BasicStats, stat) != 0)
        {
            return default;
        }

        return new FileStatus(
            TypeOf(BitConverter.ToUInt16(stat[28..])),
            Size: BitConverter.ToInt64(stat[40..]),
            new FileOwner(BitConverter.ToUInt32(stat[20..]), BitConverter.ToUInt32(stat[24..])),
            Device: BitConverter.ToUInt64(stat[136..]),
            Inode: BitConverter.ToUInt64(stat[32..]),
            ModifiedAt: ReadTime(stat[112..]),
            ChangedAt: ReadTime(stat[96..]));
    }

    /// <summary>Returns the process's arguments as they were before .NET decoded them, by <see cref="LossyKey"/>.</summary>
    private static ILookup<string, byte[]> ReadArguments()
    {
        const string Path = "/proc/self/cmdline";
        byte[] line = File.Exists(Path) ? File.ReadAllBytes(Path) : [];
        List<byte[]> arguments = [];
        foreach (Range argument in line.AsSpan().Split((byte)0))
        {
            arguments.Add(line[argument]);
        }

        return arguments.ToLookup(argument => LossyKey(Encoding.UTF8.GetString(argument)));
    }

    /// <summary>Decoders differ in how many replacement characters they write for invalid bytes.</summary>
    private static string LossyKey(string argument) => argument.TrimEnd('\r').Replace("\uFFFD", "", StringComparison.Ordinal);

    private static IOException LastError() => new(Marshal.GetLastPInvokeErrorMessage());

    [LibraryImport(Libc.Name, EntryPoint = "statx", SetLastError = true)]
    private static partial int Statx(int directory, ReadOnlySpan<byte> path, int flags, uint wanted, Span<byte> stat);

    [LibraryImport(Libc.Name, EntryPoint = "posix_fadvise")]
    private static partial int Advise(SafeFileHandle file, long offset, long length, int advice);

    [LibraryImport(Libc.Name, EntryPoint = "fdatasync", SetLastError = true)]
    private static partial int FDataSync(SafeFileHandle file);

    [LibraryImport(Libc.Name, EntryPoint = "opendir", SetLastError = true)]
    private static partial nint OpenDirectoryStream(ReadOnlySpan<byte> path);

    [LibraryImport(Libc.Name, EntryPoint = "readdir", SetLastError = true)]
    private static partial byte* ReadDirectoryStream(nint stream);

    [LibraryImport(Libc.Name, EntryPoint = "closedir")]
    private static partial int CloseDirectoryStream(nint stream);
}
