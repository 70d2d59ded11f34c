using System.Globalization;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary>Decides whether cancelling jobs by their IDs is worth a question.</summary>
internal static class CostlyJobs
{
    private static readonly TimeSpan MaxUnaskedWork = TimeSpan.FromHours(1);

    /// <summary>A lane of a busy node is up to this many times slower than <see cref="HashFunction.ReferenceRate"/>.</summary>
    private const int MaxSlowdown = 10;

    /// <summary>Says what cancelling the jobs would stop, or returns null if that is an hour's work at most.</summary>
    public static string? DescribeCancelling(IEnumerable<JobView> jobs, DateTimeOffset now)
    {
        JobView[] unfinished = [.. jobs.Where(job => job.State is JobStates.Pending or JobStates.Running)];
        double seconds = unfinished.Sum(job => EstimateSeconds(job, now));
        if (seconds <= MaxUnaskedWork.TotalSeconds)
        {
            return null;
        }

        string subject = unfinished is [var only] ? $"job {only.Name ?? only.Id}" : $"{unfinished.Length} jobs";
        string done = HumanFormat.Compact(unfinished.Sum(job => (double)job.IterationsDone));
        string effect = Array.TrueForAll(unfinished, job => job.Proof)
            ? "'jobnode proof ID --partial' can still save the proof so far."
            : "That work will be lost; 'jobnode pause' would keep it.";
        return $"This cancels {subject} after {done} iterations, {HumanFormat.Estimate(seconds)} of work. {effect}";
    }

    /// <summary>
    /// The cluster does not record how long a job has run. Its age tells, within the times that its iterations take on a fast
    /// and on a slow core: it may have waited, or have taken over the progress of an older job.
    /// </summary>
    private static double EstimateSeconds(JobView job, DateTimeOffset now)
    {
        double fastest = job.IterationsDone / (HashFunction.Find(job.Hash) ?? HashFunction.Baseline).ReferenceRate;
        TimeSpan age = now - DateTimeOffset.Parse(job.EnqueuedAt, CultureInfo.InvariantCulture);
        return Math.Clamp(age.TotalSeconds, fastest, MaxSlowdown * fastest);
    }
}
