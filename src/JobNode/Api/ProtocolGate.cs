using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Api;

/// <summary>Rejects requests that need a <see cref="LogProtocol"/> feature which some voter lacks, and all new commands
/// until the <see cref="ProtocolFloor"/> is reached.</summary>
internal sealed class ProtocolGate(
    VoterSet voters, ProtocolFloor floor, ClusterView view, NodeConditions conditions, TimeProvider time)
{
    /// <summary>This is long enough for all nodes to connect to a new leader.</summary>
    private static readonly TimeSpan NegotiationTimeout = TimeSpan.FromSeconds(3);

    /// <summary>Requires every feature that the commands use. Unless a voter is older than this node, it reads none of them.
    /// </summary>
    public Task RequireAsync(Command[] commands, CancellationToken token) =>
        voters.Supports(LogProtocol.Current) ? Task.CompletedTask : RequireAsync(commands.Max(LogProtocol.RequiredBy), token);

    /// <exception cref="ProblemException">A voter does not support the feature, or that is not known yet.</exception>
    public async Task RequireAsync(uint feature, CancellationToken token)
    {
        if (Allows(feature))
        {
            return;
        }

        await voters.Negotiated.WaitAsync(NegotiationTimeout, time, token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        token.ThrowIfCancellationRequested();
        if (!Allows(feature))
        {
            throw new ProblemException(ExplainRefusal());
        }
    }

    private bool Allows(uint feature) => feature <= LogProtocol.Oldest ? floor.IsReached : voters.Supports(feature);

    private Problem ExplainRefusal()
    {
        if (view.Report is not { } report)
        {
            return Problems.NotReady(
                conditions.NotReadyReason ?? "This node has not heard from the leader yet: try again, possibly on another node.");
        }

        string outdated = report.Totals is { Outdated.Length: > 0 } totals ? totals.Outdated : report.Members.FindOutdated();
        return Problems.NodeOutdated(outdated);
    }
}
