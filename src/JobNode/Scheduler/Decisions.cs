using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's output: side effects for the caller to execute.</summary>
internal sealed class Decisions
{
    /// <summary>Commands to propose. No retry is needed: the next leader makes the same decisions.</summary>
    public List<Command> Commands { get; } = [];

    /// <summary>Results to propose, and to pass to <see cref="Dispatcher.Acknowledge"/> once committed.</summary>
    public List<(Job Message, WorkerState By)> Results { get; } = [];

    /// <summary>Failed spot checks, to recompute and pass to <see cref="Dispatcher.Arbitrate"/>.</summary>
    public List<Dispute> Disputes { get; } = [];

    /// <summary>Workers to quarantine for computing a wrong result.</summary>
    public List<(WorkerState Worker, string Reason)> Faulty { get; } = [];
}
