using System.Runtime.InteropServices;
using JobNode.Storage;

namespace JobNode.Cli;

/// <summary>
/// Standard output for what must not get lost. Unlike <see cref="Console"/>, it fails once nothing reads it any more.
/// </summary>
/// <param name="descriptor">The number of the open file.</param>
/// <param name="mayFail">If false, what cannot be written is dropped.</param>
internal sealed partial class StandardOutput(int descriptor = 1, bool mayFail = true) : Stream
{
    public override bool CanRead => false;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <summary>Lets <see cref="Console"/> write in this way, too. Errors that nobody can see stop nothing.</summary>
    /// <param name="mayFail">False for a node, which works without its log.</param>
    public static void Install(bool mayFail)
    {
        const int StandardError = 2;
        const string Terminal = "TERM";
        string? terminal = Environment.GetEnvironmentVariable(Terminal);

        // If .NET knows the terminal, it gives the arrow keys another meaning when it first uses one, and leaves them so.
        Environment.SetEnvironmentVariable(Terminal, null);
        _ = Console.WindowWidth;
        Environment.SetEnvironmentVariable(Terminal, terminal);
        Console.SetOut(new StreamWriter(new StandardOutput(mayFail: mayFail), Console.Out.Encoding) { AutoFlush = true });
        Console.SetError(
            new StreamWriter(new StandardOutput(StandardError, mayFail: false), Console.Error.Encoding) { AutoFlush = true });
    }

    /// <summary>Whether writing failed because the program that read the output has ended.</summary>
    public static bool HasNoReader(IOException error)
    {
        const int BrokenPipe = 32;
        return error.HResult == BrokenPipe;
    }

    /// <summary>Whether the terminal is open, or a program still reads the pipe. Files always have a reader.</summary>
    /// <param name="patience">How long to wait for the reader of a pipe to end.</param>
    public bool HasReader(TimeSpan patience = default)
    {
        const int FileType = 0xF000;
        const int Pipe = 0x1000;
        bool isPipe = patience > TimeSpan.Zero && (UnixFile.Of($"/proc/self/fd/{descriptor}").Mode & FileType) == Pipe;
        return Write(descriptor, [], 0) == 0 && !HasEvent(0, isPipe ? (int)patience.TotalMilliseconds : 0);
    }

    /// <exception cref="IOException">Nothing reads the output, or the disk is full.</exception>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        const int Interrupted = 4;
        const int TryAgain = 11;
        const short CanWriteMore = 4;
        while (!buffer.IsEmpty)
        {
            nint written = Write(descriptor, buffer, buffer.Length);
            buffer = buffer[Math.Max(0, (int)written)..];
            int error = written < 0 ? Marshal.GetLastPInvokeError() : 0;
            if (error == TryAgain)
            {
                HasEvent(CanWriteMore, milliseconds: -1);
            }
            else if (error is not (0 or Interrupted))
            {
                if (mayFail)
                {
                    throw new IOException(Marshal.GetPInvokeErrorMessage(error), error);
                }

                return;
            }
        }
    }

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override void Flush()
    {
        // There is no buffer.
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    /// <summary>Waits for one of these events, or for an error.</summary>
    private bool HasEvent(short events, int milliseconds)
    {
        var wanted = new Events { Descriptor = descriptor, Wanted = events };
        return Poll(ref wanted, 1, milliseconds) > 0;
    }

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(int descriptor, ReadOnlySpan<byte> buffer, nint count);

    [LibraryImport("libc", EntryPoint = "poll")]
    private static partial int Poll(ref Events events, nuint count, int milliseconds);

    /// <summary><c>struct pollfd</c>.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct Events
    {
        public int Descriptor;
        public short Wanted;
        public short Happened;
    }
}
