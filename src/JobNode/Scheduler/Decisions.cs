using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's output: side effects for the caller to execute.</summary>
internal sealed class Decisions
{
    /// <summary>Commands to propose. No retry is needed: the next leader makes the same decisions.</summary>
    public List<Command> Commands { get; } = [];

    /// <summary>Results to propose, and then to pass to <see cref="RunnerState.OnResultCommitted"/>.</summary>
    public List<(ChainState Message, RunnerState By)> Results { get; } = [];

    /// <summary>Failed spot checks, to recompute and pass to <see cref="Dispatcher.Arbitrate"/>.</summary>
    public List<Dispute> Disputes { get; } = [];

    /// <summary>Runners to quarantine for computing a wrong result.</summary>
    public List<(RunnerState Runner, string Reason)> Faulty { get; } = [];
}
