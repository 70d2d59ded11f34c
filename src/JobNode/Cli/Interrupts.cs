using System.Runtime.InteropServices;
using JobNode.Platform;

namespace JobNode.Cli;

/// <summary>The first Ctrl-C, SIGTERM or hangup cancels the command; the second exits immediately.</summary>
internal sealed class Interrupts : IDisposable
{
    /// <summary>timeout(1) sends each signal twice.</summary>
    private static readonly TimeSpan Debounce = TimeSpan.FromMilliseconds(500);

    private readonly CancellationTokenSource _stop = new();
    private readonly TimeProvider _time;
    private readonly PosixSignalRegistration[] _registrations;
    private long _stoppedAt;

    /// <param name="time">The clock.</param>
    /// <param name="handlesHangUp">False for a node, which installs its own handler.</param>
    public Interrupts(TimeProvider time, bool handlesHangUp)
    {
        _time = time;
        PosixSignal[] signals = handlesHangUp
            ? [PosixSignal.SIGINT, PosixSignal.SIGTERM, PosixSignal.SIGHUP]
            : [PosixSignal.SIGINT, PosixSignal.SIGTERM];
        _registrations = Array.ConvertAll(signals, signal => PosixSignalRegistration.Create(signal, OnSignal));
    }

    public CancellationToken Token => _stop.Token;

    public void Dispose()
    {
        Array.ForEach(_registrations, registration => registration.Dispose());
        _stop.Dispose();
    }

    /// <summary>
    /// A shell stops its script only if the command dies of Ctrl-C, and takes any exit code to mean that the command has handled
    /// it. The shell reports that death as 130 too.
    /// </summary>
    private void EndBySigintIfInterrupted()
    {
        if (Environment.ExitCode == ExitCode.Interrupted)
        {
            Array.ForEach(_registrations, registration => registration.Dispose());
            ShutdownSignals.RaiseSigint();
        }
    }

    private void OnSignal(PosixSignalContext signal)
    {
        signal.Cancel = true;
        if (!_stop.IsCancellationRequested)
        {
            if (signal.Signal == PosixSignal.SIGINT)
            {
                AppDomain.CurrentDomain.ProcessExit += (_, _) => EndBySigintIfInterrupted();
            }

            _stoppedAt = _time.GetTimestamp();
            _stop.Cancel();
        }
        else if (_time.GetElapsedTime(_stoppedAt) > Debounce)
        {
            Environment.Exit(ExitCode.Interrupted);
        }
    }
}
