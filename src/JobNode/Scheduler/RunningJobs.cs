using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>Queries about running jobs, whose state exists only in the dispatcher.</summary>
internal static class RunningJobs
{
    /// <summary>Returns the progress of the given jobs, omitting those that are still queued.</summary>
    public static Dictionary<JobId, JobProgress> FindProgress(this Dispatcher dispatcher, IEnumerable<JobId> ids) => ids
        .Select(dispatcher.FindRunning)
        .OfType<DispatchedJob>()
        .ToDictionary(job => job.Id, job => new JobProgress(job.Done, job.Runner!.Member));

    /// <summary>
    /// Returns the jobs that are assigned or being revoked. They are in any order, because sorting would delay the dispatch loop.
    /// </summary>
    public static JobId[] ListRunning(this Dispatcher dispatcher) =>
        [.. dispatcher.Runners.SelectMany(runner => runner.Jobs.Concat(runner.Revoked)).Select(job => job.Id)];

    /// <summary>Returns the job if it is assigned, being revoked or finished; null if it is still queued.</summary>
    public static DispatchedJob? FindRunning(this Dispatcher dispatcher, JobId id) =>
        dispatcher.Jobs.Find(id) is { Stage: not Stage.Queued } job ? job : null;

    /// <summary>Iterations done since the last checkpoint, for each job that has any.</summary>
    /// <param name="dispatcher">The leader's dispatcher.</param>
    /// <param name="clientNumbers">The clients whose jobs to read, or null for all.</param>
    public static IReadOnlyCollection<(JobId Id, double Iterations)> SinceCheckpoints(
        this Dispatcher dispatcher, int[]? clientNumbers = null)
    {
        IEnumerable<DispatchedJob> unsaved = clientNumbers is null
            ? dispatcher.Jobs.All.Where(job => job.SinceCheckpoint > 0)
            : clientNumbers.SelectMany(dispatcher.Jobs.UnsavedOf);
        return [.. unsaved.Select(job => (job.Id, (double)job.SinceCheckpoint))];
    }
}

/// <summary>The progress of a running job.</summary>
/// <param name="Done">Iterations done.</param>
/// <param name="Node">The node that computes it.</param>
internal readonly record struct JobProgress(ulong Done, Member Node);
