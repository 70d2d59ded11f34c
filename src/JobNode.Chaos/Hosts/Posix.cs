using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Chaos.Hosts;

/// <summary>System calls that .NET does not expose. The constants are those of Linux on x86-64.</summary>
internal static partial class Posix
{
    public const int NoSignal = 0;
    public const int Kill = 9;
    public const int Terminate = 15;
    public const int Continue = 18;
    public const int Stop = 19;

    public const int InputOutputError = 5;
    public const int NoSpaceLeft = 28;

    public static void Signal(Process process, int signal)
    {
        // The ID belongs to this program's own PID namespace, so it cannot refer to an unrelated process.
        if (!process.HasExited)
        {
            _ = SendSignal(process.Id, signal);
        }
    }

    /// <summary>Creates a TUN device, whose packets this program forwards.</summary>
    public static unsafe SafeFileHandle OpenTun(string name)
    {
        const ulong TunSetIff = 0x400454ca;
        const short TunNoPacketInfo = 0x1001;
        SafeFileHandle device = File.OpenHandle(
            "/dev/net/tun", FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        byte* request = stackalloc byte[40];
        new Span<byte>(request, 40).Clear();
        Encoding.ASCII.GetBytes(name, new Span<byte>(request, 15));
        *(short*)(request + 16) = TunNoPacketInfo;
        return Ioctl(device, TunSetIff, (nint)request) == 0
            ? device
            : throw new Win32Exception(Marshal.GetLastPInvokeError(), $"cannot create the network device {name}");
    }

    /// <summary>Runs a system tool such as ip or mount.</summary>
    /// <returns>The tool's output.</returns>
    /// <exception cref="IOException">The tool failed; the message includes its standard error.</exception>
    public static string Run(string program, params string[] arguments)
    {
        ProcessTextOutput run = Process.RunAndCaptureText(program, arguments);
        return run.ExitStatus.ExitCode == 0
            ? run.StandardOutput
            : throw new IOException($"{program} {string.Join(' ', arguments)}: {run.StandardError.Trim()}");
    }

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int SendSignal(int processId, int signal);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Ioctl(SafeFileHandle device, ulong request, nint argument);
}
