using JobNode.Forwarding;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Storage;

namespace JobNode.Membership;

/// <summary>While a voter has no leader, asks the others how far they are, and whether they still have their data.</summary>
internal sealed class QuorumWatch(
    VoterSet voters, RaftLog log, LeaderDiscovery discovery, DataDirectory directory, NodeLifetime lifetime, TimeProvider time)
{
    /// <summary>A silent voter may only be busy, so the first probe is repeated. One that is down fails at once.</summary>
    private const int MaxFirstProbes = 3;

    /// <summary>An election takes less than this many polls.</summary>
    private const int PollsBeforeStuck = 5;

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    private int Quorum => (voters.Count / 2) + 1;

    /// <param name="onReason">Gets the reason why no leader can be elected, or null, after each poll.</param>
    /// <param name="token">Ends the watch.</param>
    public async Task WatchAsync(Action<string?> onReason, CancellationToken token)
    {
        int pollsBehind = 0;
        while (true)
        {
            GreetReply[] replies = await ProbeAsync(token);
            bool isLeaderless = discovery.Current is null;
            bool hasQuorum = 1 + replies.Count(IsWorkingVoter) >= Quorum;
            pollsBehind = isLeaderless && hasQuorum && !log.HasProbedEntries ? pollsBehind + 1 : 0;
            if (pollsBehind >= PollsBeforeStuck)
            {
                onReason("Another voter has committed entries that those which answer now lack, as if old copies of their data "
                    + "directories were put back. Start that voter. If it is gone for good, restart the others, and they "
                    + "continue without those entries.");
            }
            else
            {
                onReason(isLeaderless && !hasQuorum ? DescribeLostQuorum(replies) : null);
            }

            await Task.Delay(PollInterval, time, token);
        }
    }

    /// <summary>Updates <see cref="RaftLog.ProbedCommitIndex"/>, and returns the replies; none if there is no need to ask.
    /// </summary>
    private async Task<GreetReply[]> ProbeAsync(CancellationToken token)
    {
        long highest = log.ProbedCommitIndex ?? 0;
        GreetReply[] replies = [];
        bool isNeeded = voters.IsVoter && voters.Count > 1 && lifetime.HaltReason is null
            && (discovery.Current is null || log.ProbedCommitIndex is null);
        for (int probes = 1; isNeeded; probes++)
        {
            long startedAt = time.GetTimestamp();
            GreetReply?[] greetings = await Task.WhenAll(discovery.GreetOthers(token));
            replies = [.. greetings.OfType<GreetReply>().DistinctBy(reply => reply.Node)];
            highest = replies.Where(IsWorkingVoter).Select(reply => reply.CommitIndex).Append(highest).Max();

            bool wasSilent = greetings.Contains(null) && time.GetElapsedTime(startedAt) > PollInterval / 2;
            bool hasLeader = replies.Any(reply => IsWorkingVoter(reply) && reply.Leader == reply.Address);
            isNeeded = log.ProbedCommitIndex is null && wasSilent && !hasLeader && probes < MaxFirstProbes;
        }

        log.ProbedCommitIndex = highest;
        return replies;
    }

    /// <summary>A voter that takes itself for the only one runs on a copy from before the cluster grew.</summary>
    private bool IsWorkingVoter(GreetReply node) =>
        node is { IsHalted: false, IsAlone: false } && voters.Contains(VoterName.Of(node.VoterName, node.Address));

    /// <summary>Detects that too many voters have lost their data to ever form a quorum, and says how to recover.</summary>
    private string? DescribeLostQuorum(GreetReply[] replies)
    {
        int lost = replies.Count(reply => reply.IsHalted || (!reply.IsMember && reply.Leader.Length == 0));
        if (lost == 0 || voters.Count - lost >= Quorum)
        {
            return null;
        }

        string problem = "came back without their data";
        string others = "The others will then join it.";
        if (replies.Any(reply => reply.IsHalted))
        {
            problem = "have lost their data or cannot use it";
            others = "Once it has all jobs, stop the others, move their data directories away, and start them again. "
                + NodeCredentials.JoinAgain;
        }

        return $"{lost} of {voters.Count} voters {problem}, so the cluster has lost its quorum. This node still has the jobs. "
            + $"To continue with them, stop it, run 'jobnode recover --data-dir {Shell.Quote(directory.Root)}', and start it "
            + $"again. {others}";
    }
}
