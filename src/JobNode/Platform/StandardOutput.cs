using System.Diagnostics;
using JobNode.Platform.Posix;
using JobNode.Platform.Windows;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform;

internal enum StandardStream
{
    Input = 0,
    Output = 1,
    Error = 2,
}

/// <summary>An unbuffered output that, unlike <see cref="Console"/>, reports a broken pipe instead of dropping data.</summary>
/// <remarks>A pull has already taken its results out of the queue, so dropping them silently would lose them.</remarks>
internal abstract class StandardOutput : Stream
{
    /// <summary>The <see cref="Exception.HResult"/> of a write to a pipe whose reader has exited: EPIPE.</summary>
    protected const int BrokenPipe = 32;

    private const int PollIntervalMs = 5;

    private bool _ignoresErrors;

    public override bool CanRead => false;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    public abstract bool IsPipe { get; }

    /// <summary>Whether the output can still be written; null if the system cannot tell.</summary>
    protected abstract bool? IsOpen { get; }

    public static StandardOutput Open(StandardStream stream = StandardStream.Output) => Open(FileSystem.Current.Open(stream));

    public static StandardOutput Open(SafeFileHandle file) =>
        OperatingSystem.IsWindows() ? new WindowsOutput(file) : new PosixOutput(file);

    /// <summary>Routes <see cref="Console"/> through this class. Write errors on standard error are always ignored.</summary>
    /// <param name="throwOnError">Whether a failed write throws. A node keeps running if its log output fails.</param>
    public static void Install(bool throwOnError)
    {
        System.Text.Encoding encoding = OperatingSystem.IsWindows() ? WindowsOutput.Encoding : PosixOutput.PrepareConsole();
        Console.SetOut(CreateWriter(StandardStream.Output, ignoresErrors: !throwOnError));
        Console.SetError(CreateWriter(StandardStream.Error, ignoresErrors: true));

        StreamWriter CreateWriter(StandardStream stream, bool ignoresErrors)
        {
            StandardOutput output = Open(stream);
            output._ignoresErrors = ignoresErrors;
            return new StreamWriter(output, encoding) { AutoFlush = true, NewLine = "\n" };
        }
    }

    /// <summary>Whether the reading process has exited.</summary>
    public static bool IsBrokenPipe(IOException error) => error.HResult == BrokenPipe;

    /// <summary>Whether the terminal or the pipe's read end is still open. Always true for a regular file.</summary>
    /// <param name="timeout">How long to wait for a pipe's reader to exit.</param>
    /// <returns>Whether the output still has a reader, or null if the system cannot tell.</returns>
    public bool? HasReader(TimeSpan timeout = default)
    {
        long start = Stopwatch.GetTimestamp();
        while (Stopwatch.GetElapsedTime(start) < timeout && IsPipe && IsOpen == true)
        {
            Thread.Sleep(PollIntervalMs);
        }

        return IsOpen;
    }

    /// <exception cref="IOException">The pipe is broken or the disk is full.</exception>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        if (TryWrite(buffer) is { } error && !_ignoresErrors)
        {
            throw error;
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

    /// <returns>The error, or null if all bytes were written.</returns>
    protected abstract IOException? TryWrite(ReadOnlySpan<byte> bytes);
}
