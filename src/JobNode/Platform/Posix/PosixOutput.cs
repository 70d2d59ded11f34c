using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Platform.Posix;

internal sealed class PosixOutput(SafeFileHandle file) : StandardOutput
{
    public override bool IsPipe =>
        FileSystem.Current.Stat($"{Libc.Descriptors}/{file.DangerousGetHandle()}").Type == FileType.Pipe;

    /// <summary>The empty write finds a descriptor that is not open for writing.</summary>
    protected override bool? IsOpen =>
        Libc.Write(file, [], 0) == 0 && (Libc.Poll(file, Libc.PollOut, timeoutMs: 0) & (Libc.PollError | Libc.PollHangUp)) == 0;

    /// <summary>This must run before anything else uses <see cref="Console"/>.</summary>
    /// <returns>The locale's encoding.</returns>
    public static Encoding PrepareConsole()
    {
        const string TermVariable = "TERM";
        string? terminal = Environment.GetEnvironmentVariable(TermVariable);

        // With TERM set, .NET switches the terminal to application cursor keys on first use and never switches back.
        Environment.SetEnvironmentVariable(TermVariable, null);
        _ = Console.WindowWidth;
        Environment.SetEnvironmentVariable(TermVariable, terminal);
        return Console.Out.Encoding;
    }

    protected override IOException? TryWrite(ReadOnlySpan<byte> bytes)
    {
        while (!bytes.IsEmpty)
        {
            nint written = Libc.Write(file, bytes, bytes.Length);
            if (written >= 0)
            {
                bytes = bytes[(int)written..];
                continue;
            }

            int error = Marshal.GetLastPInvokeError();
            if (error == Libc.WouldBlock)
            {
                Libc.Poll(file, Libc.PollOut, Timeout.Infinite);
            }
            else if (error != Libc.Interrupted)
            {
                return new IOException(Marshal.GetPInvokeErrorMessage(error), error);
            }
        }

        return null;
    }
}
