using System.Runtime.InteropServices;
using System.Text;
using JobNode.Settings;
using JobNode.Storage;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Cli.Files;

/// <summary>The values are those of <c>d_type</c>, which is the top four bits of a file's mode.</summary>
internal enum FileType
{
    Unknown = 0,
    Directory = 4,
    Regular = 8,
    Link = 10,
}

/// <summary>File access by paths that are bytes, as sha512sum has it. .NET cannot name a file whose name is not UTF-8.</summary>
internal static unsafe partial class RawPaths
{
    private const int MaxPathBytes = 4096;

    /// <summary>Returns the process's arguments as they were before .NET decoded them, by <see cref="LossyKey"/>.</summary>
    public static ILookup<string, byte[]> ReadArguments()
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
    public static string LossyKey(string argument) => argument.TrimEnd('\r').Replace("\uFFFD", "", StringComparison.Ordinal);

    /// <returns><see cref="FileType.Unknown"/> if there is no such file, or it is out of reach.</returns>
    public static FileType TypeOf(byte[] path, bool followsLinks = true) =>
        (FileType)(UnixFile.ModeAndSizeOf(path, followsLinks).Mode >> 12);

    public static long SizeOf(byte[] path) => UnixFile.ModeAndSizeOf(path, followsLinks: true).Size;

    /// <summary>Returns the absolute path without symbolic links, or null if the path does not lead to a file.</summary>
    public static byte[]? Resolve(byte[] path)
    {
        byte* resolved = stackalloc byte[MaxPathBytes];
        return RealPath([.. path, 0], resolved) is null ? null
            : MemoryMarshal.CreateReadOnlySpanFromNullTerminated(resolved).ToArray();
    }

    /// <exception cref="IOException">The message is only the reason.</exception>
    public static SafeFileHandle Open(byte[] path) => UserFile.TryOpen(path) ?? throw LastError();

    /// <summary>Lists a directory. The type is unknown on some file systems.</summary>
    /// <exception cref="IOException">The message is only the reason.</exception>
    public static List<(byte[] Name, FileType Type)> List(byte[] path)
    {
        // In struct dirent, on every 64-bit architecture.
        const int TypeOffset = 18;
        const int NameOffset = 19;
        nint directory = OpenDirectory([.. path, 0]) is not 0 and var opened ? opened : throw LastError();
        try
        {
            List<(byte[], FileType)> entries = [];
            for (byte* entry; (entry = ReadDirectory(directory)) is not null;)
            {
                ReadOnlySpan<byte> name = MemoryMarshal.CreateReadOnlySpanFromNullTerminated(entry + NameOffset);
                if (!name.SequenceEqual("."u8) && !name.SequenceEqual(".."u8))
                {
                    entries.Add((name.ToArray(), (FileType)entry[TypeOffset]));
                }
            }

            return Marshal.GetLastPInvokeError() == 0 ? entries : throw LastError();
        }
        finally
        {
            _ = CloseDirectory(directory);
        }
    }

    private static IOException LastError() => new(Marshal.GetLastPInvokeErrorMessage());

    [LibraryImport("libc", EntryPoint = "realpath")]
    private static partial byte* RealPath(ReadOnlySpan<byte> path, byte* resolved);

    [LibraryImport("libc", EntryPoint = "opendir", SetLastError = true)]
    private static partial nint OpenDirectory(ReadOnlySpan<byte> path);

    [LibraryImport("libc", EntryPoint = "readdir", SetLastError = true)]
    private static partial byte* ReadDirectory(nint directory);

    [LibraryImport("libc", EntryPoint = "closedir")]
    private static partial int CloseDirectory(nint directory);
}
