using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Scheduler.Runners;

/// <summary>The runners that a new leader must hear from before it knows which jobs are running.</summary>
/// <param name="lastReport">The previous leader's last report; null if this node has seen none since it started.</param>
/// <param name="isUnavailable">Whether raft fails to reach the voter with this name.</param>
internal sealed class ExpectedRunners(Report? lastReport, Func<string, bool> isUnavailable)
{
    /// <summary>
    /// How long to wait for them. If the old leader went silent without closing its connections, a runner may look for the new
    /// one only after its keep-alive ping has timed out.
    /// </summary>
    public static readonly TimeSpan GracePeriod = TimeSpan.FromSeconds(5);

    /// <summary>Whether a runner that has yet to reconnect may be computing a job that none of the connected ones has.</summary>
    /// <param name="connected">The runners that have joined this leader.</param>
    /// <param name="runnableJobs">The number of unfinished jobs that are not paused.</param>
    public bool MayHaveOtherJobs(IReadOnlyCollection<RunnerState> connected, int runnableJobs)
    {
        if (connected.Sum(runner => runner.JobCount) >= runnableJobs)
        {
            return false;
        }

        if (lastReport?.Totals is not { } totals)
        {
            return true;
        }

        // A report names the voters, but only counts the workers.
        string[] voters = [.. lastReport.Members.Where(member => member.IsVoter).Select(VoterName.Of)];
        string[] names = [.. connected.Select(runner => VoterName.Of(runner.Member))];
        bool lacksVoter = voters.Except(names).Any(voter => !isUnavailable(voter));
        bool lacksWorker = names.Except(voters).Count() < totals.Workers;
        return lacksVoter || lacksWorker;
    }
}
