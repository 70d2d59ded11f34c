using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Membership.Reports;

/// <summary>The scheduler's part of a cluster report.</summary>
internal interface IWorkload
{
    /// <summary>The iterations computed since the last checkpoints. Reading it never waits for the scheduler.</summary>
    double UnsavedIterations { get; }

    /// <returns>The assigned work, or null if the scheduler is not running.</returns>
    Task<AssignedWork?> ReadAssignedAsync(CancellationToken token);

    /// <summary>Sets the estimated time left, and the demand that autoscaling is based on (<see cref="Report.IterationsDue"/>).
    /// The job counts must already be set.</summary>
    void AddEstimates(Report report);
}

/// <summary>Work that the replicated state does not reflect.</summary>
/// <param name="JobsByNode">The number of jobs assigned to each connected node, by <see cref="VoterName"/>.</param>
/// <param name="FedShare">See <see cref="Report.FedShare"/>.</param>
/// <param name="LanesWithoutMemory">The lanes that are idle because the leader's memory affords no more running jobs.</param>
internal sealed record AssignedWork(IReadOnlyDictionary<string, int> JobsByNode, double FedShare, long LanesWithoutMemory);
