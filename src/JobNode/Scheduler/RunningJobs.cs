using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>What can be asked about running jobs. Only the dispatcher knows them.</summary>
internal static class RunningJobs
{
    /// <summary>Returns the progress of those jobs that are assigned or finished.</summary>
    public static Dictionary<JobId, JobProgress> FindProgress(this Dispatcher dispatcher, IEnumerable<JobId> ids) => ids
        .Select(dispatcher.FindRunning)
        .OfType<DispatchedJob>()
        .ToDictionary(job => job.Id, job => new JobProgress(
            job.IsFinished ? job.Iterations : job.Done,
            (job.Result?.By ?? job.Worker ?? job.RevokedFrom)?.Member.ApiAddress));

    /// <summary>Returns the jobs that are assigned to workers, in order of their ids.</summary>
    public static JobId[] ListRunning(this Dispatcher dispatcher) =>
        [.. dispatcher.Workers.SelectMany(worker => worker.Jobs).Select(job => job.Id).Order()];

    /// <summary>Returns a job if it is assigned or finished, or null if it is still waiting.</summary>
    public static DispatchedJob? FindRunning(this Dispatcher dispatcher, JobId id) =>
        dispatcher.Jobs.Find(id) is { } job && (job.IsFinished || (job.Worker ?? job.RevokedFrom) is not null) ? job : null;

    /// <summary>Iterations done since the last checkpoint, for each job that has any.</summary>
    public static IReadOnlyCollection<(JobId Id, double Iterations)> SinceCheckpoints(this Dispatcher dispatcher) =>
        [.. dispatcher.Jobs.All.Where(job => job.SinceCheckpoint > 0).Select(job => (job.Id, job.SinceCheckpoint))];
}

/// <summary>How far a running job is.</summary>
/// <param name="Done">Iterations done.</param>
/// <param name="Node">API address of the node that computes it.</param>
internal readonly record struct JobProgress(ulong Done, string? Node);
