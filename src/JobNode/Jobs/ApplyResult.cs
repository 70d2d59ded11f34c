using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The effects of applying one log entry.</summary>
/// <param name="Outcomes">The outcome of each command.</param>
/// <param name="Events">The resulting state changes, in order.</param>
internal readonly record struct ApplyResult(Outcome[] Outcomes, List<JobEvent> Events);

/// <summary>A state change that other components react to.</summary>
internal readonly record struct JobEvent(JobEventKind Kind, JobId Id);

internal enum JobEventKind
{
    /// <summary>One or more pending jobs were enqueued.</summary>
    Added,

    /// <summary>A job was enqueued with its result.</summary>
    AddedCompleted,

    /// <summary>A job was completed or cancelled.</summary>
    Finished,

    /// <summary>Results are available again, because their lease has expired or has handed them back.</summary>
    Requeued,

    /// <summary>A job was rolled back to an earlier checkpoint.</summary>
    Recalled,

    /// <summary>A pending job was paused, resumed or reprioritized.</summary>
    Changed,

    /// <summary>A node was quarantined or released from quarantine.</summary>
    QuarantineChanged,

    /// <summary>The entire state was replaced by a snapshot.</summary>
    Reset,
}
