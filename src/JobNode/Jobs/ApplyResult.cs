using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>What a log entry did.</summary>
/// <param name="Outcomes">The outcome of each command.</param>
/// <param name="Events">What has changed, in order.</param>
internal readonly record struct ApplyResult(Outcome[] Outcomes, List<JobEvent> Events);

/// <summary>A change of the state that other parts of the node react to.</summary>
internal readonly record struct JobEvent(JobEventKind Kind, JobId Id);

internal enum JobEventKind
{
    /// <summary>There are new pending jobs.</summary>
    Added,

    /// <summary>There is a new job with one iteration, which came with its result.</summary>
    AddedCompleted,

    /// <summary>A job needs no more work: it was completed or cancelled.</summary>
    Finished,

    /// <summary>Results are back in the queue, because a lease has ended.</summary>
    Requeued,

    /// <summary>A job must continue from an earlier point.</summary>
    Recalled,

    /// <summary>A pending job was paused or resumed, or has another priority.</summary>
    Changed,

    /// <summary>A node was put in quarantine or released.</summary>
    QuarantineChanged,

    /// <summary>A snapshot has replaced the whole state.</summary>
    Reset,
}
