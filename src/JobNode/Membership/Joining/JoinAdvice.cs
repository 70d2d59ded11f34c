using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>Tells the operator what to do about two clusters, whose data cannot be merged.</summary>
internal static class JoinAdvice
{
    private static string Page => Manual.Link("docs/recovery.md#two-clusters");

    /// <summary>Returns the condition of a sole voter whose peers have clusters of their own; otherwise null.</summary>
    /// <param name="decision">Names the other cluster for whose sake this node refuses new jobs, if any.</param>
    /// <param name="outranked">The addresses of the sole voters that should join this node.</param>
    /// <param name="held">What this node has stored.</param>
    /// <param name="isUnused">Whether it holds nothing, and has never had a job.</param>
    /// <param name="setup">Where its peers come from.</param>
    public static Condition? DescribePeers(
        JoinDecision decision, string[] outranked, Holdings held, bool isUnused, PeerSetup setup)
    {
        GreetReply? other = decision.Other;
        if (isUnused && (other is not null || outranked.Length > 0))
        {
            return new(
                other is null ? ConditionKind.PeersHoldJobs : ConditionKind.HoldsOwnJobs,
                "This node ran alone, but holds nothing any more. Restart it, and it joins the nodes in --peers.");
        }

        string has = held == Holdings.None ? "has had jobs" : $"holds {OwnHoldings.Describe(held)}";
        string past = $"This node ran alone and {has}";
        string startAfresh = setup.StartAfresh;
        string giveUp = held.HasFlag(Holdings.Jobs)
            ? $"first pull this node's results. This node must then leave its data behind: {startAfresh}"
            : $"this node must leave its data behind: {startAfresh}";
        string separate = $"To keep this node separate, {setup.Separate}.";
        if (setup.Partner is null && other is { IsAlone: true, ConfigurationVersion: > 0 })
        {
            // The other node may know this one as its stopped partner, and would then yield in turn.
            separate += $" If the two were a pair, first run 'jobnode members remove {setup.Address}' on that one.";
        }

        if (other is not null && !decision.OtherHasLeader)
        {
            // Only a leader's current report shows what the other cluster holds, or that it is still wanted.
            string answering = HumanFormat.List(decision.Answering, AbsentPeers.MaxNames);
            return new(
                ConditionKind.HoldsOwnJobs,
                $"{past}, but another cluster, last led by {other.Leader}, still answers at {answering}. It has no leader now, "
                + "so keep the data of both. If it should run, start its voters. If you have given it up, restart its workers, "
                + $"and stop its voters. {separate}");
        }

        if (other is not null)
        {
            var theirs = (Holdings)other.Holdings;
            bool hasMoreToLose = held.HasFlag(Holdings.Jobs) && theirs != Holdings.None && !theirs.HasFlag(Holdings.Jobs);
            string loss = hasMoreToLose ? $", but holds {OwnHoldings.Describe(theirs)}, which would be lost" : "";
            string remedy = other.HoldsNothing || hasMoreToLose
                ? $"That one has no jobs{loss}. To let each of its nodes join this one, {startAfresh}. Stop them all "
                    + "first, or they rejoin each other."
                : $"To join it, {giveUp}.";
            bool mayBeTrial = setup.Partner is not null && ClusterIdentity.IsRestoredId(other.ClusterId);
            string trial = mayBeTrial ? "It was restored or recovered: if that was only a trial, stop that cluster. " : "";
            return new(
                ConditionKind.HoldsOwnJobs,
                $"{past}, but {setup.PeersHave} another cluster, led by {other.Leader}. {trial}{remedy} {separate}");
        }

        if (outranked.Length > 0)
        {
            string alternative = held.HasFlag(Holdings.Jobs) ? "" : " Or do that with this node instead, which has no jobs.";
            return new(
                ConditionKind.PeersHoldJobs,
                $"{past}, and {HumanFormat.List(outranked)} ran alone too. Their data cannot be merged. To let them join this "
                + $"node, first pull the results of each, and then {startAfresh}.{alternative}");
        }

        return null;
    }

    public static string DescribeYieldedVoter(string name) =>
        $"{name}, the only voter, has met another cluster. So this one accepts no jobs. That voter's status says what to do.";

    public static string DescribeOldCopy(GreetReply member) =>
        $"This node runs on an old copy of its data, from when it was alone: {member.Address} knows the voters that joined "
        + $"later. So it accepts no jobs. Take a backup of it, and see {Page}.";

    /// <param name="other">A node of another cluster that lists this one's addresses.</param>
    /// <param name="isOnlyPeer">Whether it lists this node only in its <c>--peers</c>, and not as a voter.</param>
    /// <param name="held">What this cluster has stored.</param>
    /// <param name="jobCount">How many jobs that includes.</param>
    public static string DescribeRival(GreetReply other, bool isOnlyPeer, Holdings held, int jobCount)
    {
        string problem = $"{other.Address} belongs to another cluster, which expects its own nodes at this one's addresses. So "
            + "this cluster accepts no jobs.";
        if (!RivalClusters.HoldsData(other))
        {
            return $"{problem} If a data directory here was lost or is not mounted, bring it back. If this cluster is meant to "
                + "replace that one, restart the workers.";
        }

        string contents = held.HasFlag(Holdings.Jobs) ? HumanFormat.Count(jobCount, "job") : OwnHoldings.Describe(held);
        if (isOnlyPeer && held != Holdings.None)
        {
            return $"{other.Address} belongs to another cluster, and has this node in its --peers. So this node accepts no jobs. "
                + $"It holds {contents}, which joining would lose. To keep it separate, remove its address from --peers on the "
                + $"nodes of that cluster. Otherwise, see {Page}.";
        }

        if (held == Holdings.None)
        {
            return $"{problem} It holds none, so keep the data of that one, and see {Page}.";
        }

        return $"{problem} It holds {contents}, which that one lacks. Keep the data of both, and see {Page}.";
    }
}

/// <summary>Where a sole voter's peers come from, which decides the words of its advice.</summary>
/// <param name="Address">Its own cluster address.</param>
/// <param name="HasFlag">Whether it has <c>--peers</c>.</param>
/// <param name="Partner">The address of its stopped partner, or null.</param>
/// <param name="Remedies">The remedies that fit the way in which it was set up.</param>
internal sealed record PeerSetup(string Address, bool HasFlag, string? Partner, Remedies Remedies)
{
    public string PeersHave => HasFlag ? "the nodes in --peers already have" : $"its former partner {Partner} now has";

    public string StartAfresh =>
        HasFlag ? Remedies.StartAfresh : $"stop it, move the contents of its data directory away, and {Remedies.StartEmpty}";

    public string Separate => (HasFlag, Partner) switch
    {
        (true, null) => "restart it without --peers",
        (true, _) => $"run 'jobnode members remove {Partner}', and restart it without --peers",
        _ => $"run 'jobnode members remove {Partner}'",
    };
}
