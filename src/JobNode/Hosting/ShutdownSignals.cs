using System.Runtime.InteropServices;

namespace JobNode.Hosting;

/// <summary>
/// Handles the signals that would otherwise kill the process before the node has drained. SIGTERM and Ctrl-C already cancel every
/// command (<see cref="Cli.CommandLine"/>).
/// </summary>
internal sealed class ShutdownSignals : IDisposable
{
    // Linux signal numbers, for which .NET has no names.
    private const PosixSignal Sigusr1 = (PosixSignal)10;
    private const PosixSignal Sigusr2 = (PosixSignal)12;
    private const PosixSignal Sigxcpu = (PosixSignal)24;
    private const PosixSignal Sigxfsz = (PosixSignal)25;

    private readonly CancellationTokenSource _stop;
    private readonly PosixSignalRegistration[] _handlers;

    /// <param name="stop">Canceled by SIGTERM and Ctrl-C.</param>
    public ShutdownSignals(CancellationToken stop)
    {
        _stop = CancellationTokenSource.CreateLinkedTokenSource(stop);

        // Without a terminal, SIGHUP conventionally means "reload". The node reloads changed files anyway.
        bool hasTerminal = File.ReadAllText("/proc/self/stat").Split(") ")[^1].Split(' ')[4] != "0";
        _handlers =
        [
            Handle(PosixSignal.SIGHUP, hasTerminal ? "its terminal was closed (SIGHUP)" : null),
            Handle(PosixSignal.SIGQUIT, "it got SIGQUIT"),
            Handle(Sigxcpu, "it has used up its CPU time (SIGXCPU): see 'ulimit -t', or LimitCPU= in systemd"),
            Handle(Sigxfsz, null), // The write fails with EFBIG instead.
            Handle(Sigusr1, null),
            Handle(Sigusr2, null),
        ];
    }

    /// <summary>Canceled when the node should stop.</summary>
    public CancellationToken Stop => _stop.Token;

    public string Reason { get; private set; } = "it got a signal (SIGTERM or Ctrl-C)";

    public void Dispose()
    {
        foreach (PosixSignalRegistration handler in _handlers)
        {
            handler.Dispose();
        }

        _stop.Dispose();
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
