using System.Runtime.InteropServices;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <summary>
/// Handles the signals that would otherwise kill the process before the node has drained. SIGTERM and Ctrl-C already cancel every
/// command.
/// </summary>
internal sealed class ShutdownSignals : IDisposable
{
    // .NET has no names for these. macOS has other numbers for the first two, and its runtime uses one of them itself.
    private const PosixSignal Sigusr1 = (PosixSignal)10;
    private const PosixSignal Sigusr2 = (PosixSignal)12;
    private const PosixSignal Sigxcpu = (PosixSignal)24;
    private const PosixSignal Sigxfsz = (PosixSignal)25;

    private readonly CancellationTokenSource _stop;
    private readonly List<PosixSignalRegistration> _handlers;

    /// <param name="stop">The token that SIGTERM and Ctrl-C cancel.</param>
    public ShutdownSignals(CancellationToken stop)
    {
        _stop = CancellationTokenSource.CreateLinkedTokenSource(stop);

        // Without a terminal, SIGHUP conventionally means "reload". The node reloads changed files anyway.
        string? hangupReason = HasTerminal() ? "its terminal was closed (SIGHUP)" : null;
        string quitReason = OperatingSystem.IsWindows() ? "it got Ctrl-Break" : "it got SIGQUIT";
        _handlers = [Handle(PosixSignal.SIGHUP, hangupReason), Handle(PosixSignal.SIGQUIT, quitReason)];
        if (!OperatingSystem.IsWindows())
        {
            _handlers.Add(Handle(Sigxcpu, "it has used up its CPU time (SIGXCPU): see 'ulimit -t', or LimitCPU= in systemd"));
            _handlers.Add(Handle(Sigxfsz, null)); // The write fails with EFBIG instead.
        }

        if (OperatingSystem.IsLinux())
        {
            _handlers.AddRange(Handle(Sigusr1, null), Handle(Sigusr2, null));
        }
    }

    /// <summary>This token is canceled when the node should stop.</summary>
    public CancellationToken Stop => _stop.Token;

    public string Reason { get; private set; } = "it got a signal (SIGTERM or Ctrl-C)";

    /// <summary>Ends the process by SIGINT. Returns on Windows, and where the signal has no effect, as for process 1.</summary>
    public static void RaiseSigint()
    {
        const int Sigint = 2;
        if (!OperatingSystem.IsWindows() && Libc.Kill(Environment.ProcessId, Sigint) == 0)
        {
            // The runtime restores the terminal on another thread, and then lets the signal take effect.
            Thread.Sleep(TimeSpan.FromSeconds(1));
        }
    }

    public void Dispose()
    {
        foreach (PosixSignalRegistration handler in _handlers)
        {
            handler.Dispose();
        }

        _stop.Dispose();
    }

    private static bool HasTerminal()
    {
        if (OperatingSystem.IsWindows())
        {
            return true;
        }

        int terminal = Libc.Open("/dev/tty\0"u8, Libc.ReadOnlyCloseOnExec);
        return terminal >= 0 && Libc.Close(terminal) == 0;
    }

    /// <summary>A null reason ignores the signal.</summary>
    private PosixSignalRegistration Handle(PosixSignal signal, string? reason) => PosixSignalRegistration.Create(
        signal,
        context =>
        {
            context.Cancel = true;
            if (reason is not null && !_stop.IsCancellationRequested)
            {
                Reason = reason;
                _stop.Cancel();
            }
        });
}
