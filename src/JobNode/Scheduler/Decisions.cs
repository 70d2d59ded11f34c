using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>What the dispatcher has decided, for the caller to carry out.</summary>
internal sealed class Decisions
{
    /// <summary>Commands to propose. If that fails, the next leader will make the same decisions.</summary>
    public List<Command> Commands { get; } = [];

    /// <summary>Results to propose and then to <see cref="Dispatcher.Acknowledge"/>.</summary>
    public List<(Job Message, WorkerState By)> Results { get; } = [];

    /// <summary>Pieces with different results, to compute and <see cref="Dispatcher.Arbitrate"/>.</summary>
    public List<Dispute> Disputes { get; } = [];

    /// <summary>Workers that computed wrong results and get no more work.</summary>
    public List<(WorkerState Worker, string Reason)> Faulty { get; } = [];
}
