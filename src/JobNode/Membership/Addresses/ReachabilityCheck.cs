using System.Collections.Immutable;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Addresses;

/// <summary>
/// Checks on the leader that each node's advertised address leads back to it. A voter that stores entries needs no probe, since
/// raft's messages reach it. But a worker opens its own connection to the leader, so a wrong address would go unnoticed until the
/// worker is needed as a voter.
/// </summary>
internal sealed class ReachabilityCheck(
    ClusterView view, ClusterMonitor monitor, VoterSet voters, Greeter greeter, NameLookups names, ObserverLoop loop)
    : ILeaderService
{
    /// <summary>Bounds the load that the probes put on the leader. A large cluster takes more rounds to check instead.</summary>
    private const int ProbesPerRound = 8;

    /// <summary>How many probes in a row must fail before the problem is reported. One is not enough: a new node's name may take
    /// a moment to resolve, and a busy node may miss a probe.</summary>
    private const int FailuresToReport = 4;

    /// <summary>An address that works is checked again after this many rounds.</summary>
    private const int RoundsToRecheck = 30;

    private static readonly TimeSpan RoundInterval = TimeSpan.FromSeconds(2);

    public Task RunAsync(CancellationToken leading)
    {
        monitor.AddressProblems = [];
        Dictionary<(string Id, string Address), Target> targets = [];
        long round = 0;
        return loop.RunLaterAsync("check the other nodes' addresses", RoundInterval, CheckAsync, leading);

        async Task CheckAsync(CancellationToken token)
        {
            round++;
            targets = view.Nodes.Where(NeedsCheck)
                .Select(node => targets.GetValueOrDefault((node.Member.Id, node.Member.Address)) ?? new Target(node.Member))
                .DistinctBy(target => target.Key)
                .ToDictionary(target => target.Key);
            Target[] due =
                [.. targets.Values.Where(target => target.Due <= round).OrderBy(target => target.Due).Take(ProbesPerRound)];
            GreetReply?[] replies = await Task.WhenAll(due.Select(target => greeter.ProbeAsync(target.Node.Address, token)));
            foreach ((Target target, GreetReply? reply) in due.Zip(replies))
            {
                target.Problem = FindUnresolvedName(target.Node, reply)
                    ?? FindProblem(target.Node, voters.Contains(VoterName.Of(target.Node)), reply);
                target.Failures = target.Problem is null ? 0 : target.Failures + 1;
                target.Due = round + (target.Problem is null ? RoundsToRecheck : 1);
            }

            monitor.AddressProblems = targets.Values.Where(target => target.Failures >= FailuresToReport)
                .ToImmutableDictionary(target => target.Key, target => target.Problem!);
        }
    }

    /// <summary>Returns what is wrong with a node's address, given the reply from there; null if nothing is.</summary>
    internal static string? FindProblem(Member node, bool isVoter, GreetReply? reply)
    {
        if (reply is not null)
        {
            // An answer from a different node is tolerated if the probed one is compute-only. It may be behind a NAT, as in a
            // virtual machine, and its private address may lead to another machine in the leader's networks.
            bool mayBePrivate = node.ComputeOnly && reply.Address != node.Address;
            bool isRight = reply.Node == node.Id || mayBePrivate;
            return isRight ? null : $"{AdvertiseConflict.Describe(node.Address, reply)} {Remedies.KeepPortsOpen}";
        }

        // The LivenessTracker reports a voter that is out of reach. A node that never votes may be behind a NAT.
        if (isVoter || node.ComputeOnly)
        {
            return null;
        }

        return $"The leader cannot reach this worker at {node.Address}, so it cannot become a voter. Open that address to "
            + $"the other nodes, correct --advertise, or start it with --compute-only. {Remedies.KeepPortsOpen}";
    }

    private string? FindUnresolvedName(Member node, GreetReply? reply) =>
        reply is null && !node.ComputeOnly && names.FindProblem(node.Address) is { } problem
            ? $"The leader cannot reach this node. On the leader, {problem}"
            : null;

    /// <summary>Whether to probe a node: a connected worker, or a connected voter that has stopped storing entries.</summary>
    private bool NeedsCheck(NodeInfo node) => node is { IsConnected: true, Member.Draining: false }
        && (!voters.Contains(VoterName.Of(node.Member)) || node.Stall >= VoterProgress.Timeout);

    private sealed class Target(Member node)
    {
        public Member Node => node;

        public (string Id, string Address) Key => (node.Id, node.Address);

        /// <summary>The round of the next probe.</summary>
        public long Due { get; set; }

        /// <summary>The number of consecutive probes that have found a problem.</summary>
        public int Failures { get; set; }

        public string? Problem { get; set; }
    }
}
