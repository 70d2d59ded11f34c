using System.Runtime.InteropServices;

namespace JobNode.Hosting;

/// <summary>
/// Signals that would end a process at once, before the node has handed over its work. SIGTERM and Ctrl-C already cancel
/// every command (<see cref="Cli.CommandLine"/>).
/// </summary>
internal sealed class ShutdownSignals : IDisposable
{
    // Their numbers on Linux. .NET has no names for them.
    private const PosixSignal Sigusr1 = (PosixSignal)10;
    private const PosixSignal Sigusr2 = (PosixSignal)12;
    private const PosixSignal Sigxcpu = (PosixSignal)24;
    private const PosixSignal Sigxfsz = (PosixSignal)25;

    private readonly CancellationTokenSource _stop;
    private readonly PosixSignalRegistration[] _handlers;

    /// <param name="stop">Cancelled by SIGTERM and Ctrl-C.</param>
    public ShutdownSignals(CancellationToken stop)
    {
        _stop = CancellationTokenSource.CreateLinkedTokenSource(stop);

        // Without a terminal, SIGHUP asks a server to read its files again. This one does so anyway.
        bool hasTerminal = File.ReadAllText("/proc/self/stat").Split(") ")[^1].Split(' ')[4] != "0";
        _handlers =
        [
            Handle(PosixSignal.SIGHUP, hasTerminal ? "its terminal was closed (SIGHUP)" : null),
            Handle(PosixSignal.SIGQUIT, "it got SIGQUIT"),
            Handle(Sigxcpu, "it has used up its processor time (SIGXCPU): see 'ulimit -t', or LimitCPU= of systemd"),
            Handle(Sigxfsz, null), // The write fails.
            Handle(Sigusr1, null),
            Handle(Sigusr2, null),
        ];
    }

    /// <summary>Cancelled when the node should stop.</summary>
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

    /// <summary>Without a reason, the signal is ignored.</summary>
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
