using System.Runtime.InteropServices;
using JobNode.Storage;

namespace JobNode.Cli.Output;

/// <summary>
/// An unbuffered standard output that, unlike <see cref="Console"/>, reports a broken pipe instead of dropping data.
/// </summary>
/// <param name="descriptor">The file descriptor.</param>
/// <param name="throwOnError">If false, write errors are ignored.</param>
internal sealed partial class StandardOutput(int descriptor = 1, bool throwOnError = true) : Stream
{
    public override bool CanRead => false;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <summary>Routes <see cref="Console"/> through this class. Write errors on standard error are always ignored.</summary>
    /// <param name="throwOnError">False for a node, which keeps running if its log output fails.</param>
    public static void Install(bool throwOnError)
    {
        const int StandardError = 2;
        const string TermVariable = "TERM";
        string? terminal = Environment.GetEnvironmentVariable(TermVariable);

        // With TERM set, .NET switches the terminal to application cursor keys on first use and never switches back.
        Environment.SetEnvironmentVariable(TermVariable, null);
        _ = Console.WindowWidth;
        Environment.SetEnvironmentVariable(TermVariable, terminal);
        Console.SetOut(
            new StreamWriter(new StandardOutput(throwOnError: throwOnError), Console.Out.Encoding) { AutoFlush = true });
        Console.SetError(
            new StreamWriter(new StandardOutput(StandardError, throwOnError: false), Console.Error.Encoding)
            {
                AutoFlush = true,
            });
    }

    /// <summary>Whether the error is EPIPE: the reading process has exited.</summary>
    public static bool IsBrokenPipe(IOException error)
    {
        const int BrokenPipe = 32;
        return error.HResult == BrokenPipe;
    }

    /// <summary>Whether the terminal or the pipe's read end is still open. Always true for a regular file.</summary>
    /// <param name="timeout">How long to wait for a pipe's reader to exit.</param>
    public bool HasReader(TimeSpan timeout = default)
    {
        const int FileTypeMask = 0xF000;
        const int Fifo = 0x1000;
        bool isPipe = timeout > TimeSpan.Zero && (UnixFile.Of($"/proc/self/fd/{descriptor}").Mode & FileTypeMask) == Fifo;
        return Write(descriptor, [], 0) == 0 && !WaitForEvent(0, isPipe ? (int)timeout.TotalMilliseconds : 0);
    }

    /// <exception cref="IOException">The pipe is broken or the disk is full.</exception>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        const int Interrupted = 4;
        const int TryAgain = 11;
        const short PollOut = 4;
        while (!buffer.IsEmpty)
        {
            nint written = Write(descriptor, buffer, buffer.Length);
            buffer = buffer[Math.Max(0, (int)written)..];
            int error = written < 0 ? Marshal.GetLastPInvokeError() : 0;
            if (error == TryAgain)
            {
                WaitForEvent(PollOut, timeoutMs: -1);
            }
            else if (error is not (0 or Interrupted))
            {
                if (throwOnError)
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

    /// <summary>Polls for the given events. Errors and hangups always end the wait.</summary>
    private bool WaitForEvent(short events, int timeoutMs)
    {
        var pollFd = new PollFd { Descriptor = descriptor, RequestedEvents = events };
        return Poll(ref pollFd, 1, timeoutMs) > 0;
    }

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    private static partial nint Write(int descriptor, ReadOnlySpan<byte> buffer, nint count);

    [LibraryImport("libc", EntryPoint = "poll")]
    private static partial int Poll(ref PollFd fds, nuint count, int timeoutMs);

    /// <summary><c>struct pollfd</c>.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct PollFd
    {
        public int Descriptor;
        public short RequestedEvents;
        public short ReturnedEvents;
    }
}
