using JobNode.Forwarding;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>
/// Bootstraps or joins a cluster. The first nodes in <c>--peers</c> bootstrap a new one once all of them are reachable and empty.
/// Any other node joins as a worker, and the leader promotes it if it needs a voter. A node that has data stays in its cluster,
/// even if its own address or those of its peers change. One that has belonged to a cluster never bootstraps another.
/// </summary>
internal sealed partial class ClusterJoiner(
    VoterSet voters,
    VoterSeeder seeder,
    RaftLog log,
    LeaderDiscovery discovery,
    AddressBook addresses,
    Bootstrap bootstrap,
    SingleNodeJoiner singleNode,
    QuorumWatch quorum,
    DataDirectory directory,
    OwnAddresses self,
    NodeLifetime lifetime,
    TimeProvider time,
    ILogger<ClusterJoiner> logger) : BackgroundService, IFaultSource
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Only bootstrap members poll this often: after a power outage, hundreds of workers may poll one voter.</summary>
    private static readonly TimeSpan BootstrapPollInterval = TimeSpan.FromMilliseconds(100);

    private static readonly ConditionKind[] BlockerKinds =
    [
        ConditionKind.Loading, ConditionKind.HoldsOwnJobs, ConditionKind.PeersHoldJobs, ConditionKind.QuorumLost,
        ConditionKind.EntriesMissing, ConditionKind.ClusterDown, ConditionKind.Joining, ConditionKind.NoQuorum,
    ];

    private readonly TaskCompletionSource _begun = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private volatile Condition? _blocker =
        new(ConditionKind.Loading, "This node is still reading its jobs from disk, which takes a minute for ten million.");

    /// <summary>Why this node is not part of a cluster that can elect a leader, or null.</summary>
    private Condition? Blocker => _blocker ?? singleNode.Blocker ?? quorum.Blocker;

    public void DeclareFaults(NodeConditions conditions)
    {
        foreach (ConditionKind kind in BlockerKinds)
        {
            conditions.Measure(kind, () => Blocker is { } blocker && blocker.Kind == kind ? blocker.Reason : null);
        }

        conditions.Measure(
            ConditionKind.AwaitsPeers,
            () => singleNode.AwaitsPeers ? "This node is asking its peers whether they have another cluster." : null);
    }

    /// <summary>Call this once the node listens, and has read its data.</summary>
    public void Begin() => _begun.SetResult();

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await _begun.Task.WaitAsync(stoppingToken);
        if (!log.IsOpen)
        {
            // The data is corrupt, so the Rejoiner takes over.
            _blocker = null;
            singleNode.Stay();
            return;
        }

        if (addresses.MovedFrom is { } previous)
        {
            // If this is a copy of a node that still runs there, one of them exits now.
            await discovery.GreetAsync(previous, stoppingToken);
        }

        _blocker = null;
        if (await JoinAsync(stoppingToken) is { } rejoin)
        {
            // This node must not announce the cluster that it abandons: a peer would adopt its ID, and wait for it for ever.
            lifetime.Rejoin(rejoin);
            return;
        }

        singleNode.Stay();

        // Both loops run until the node stops, so WhenAll would hide the failure of one.
        await await Task.WhenAny(quorum.WatchAsync(stoppingToken), singleNode.WatchPartnerAsync(stoppingToken));
    }

    /// <returns>The restart with which this node gives up its own cluster; null if it stays.</returns>
    private async Task<Rejoin?> JoinAsync(CancellationToken token)
    {
        if (voters.Count > 1 || (voters.IsVoter && singleNode.Peers.Length == 0))
        {
            return null;
        }

        if (voters.IsVoter)
        {
            return await singleNode.JoinAsync(token);
        }

        if (directory.BootstrapIds.Contains(directory.NodeId))
        {
            await BootstrapAsync(directory.BootstrapIds);
        }
        else
        {
            await JoinOrBootstrapAsync([.. self.Peers.Union(addresses.LastVoterAddresses).Except([self.Cluster])], token);
        }

        return null;
    }

    /// <summary>Bootstraps a cluster with other empty nodes, or returns once this node has heard from an existing
    /// cluster's leader, which takes care of promoting it.</summary>
    private async Task JoinOrBootstrapAsync(string[] others, CancellationToken token)
    {
        while (!await TryJoinOrBootstrapAsync(others, token))
        {
            await Task.Delay(bootstrap.IncludesSelf ? BootstrapPollInterval : PollInterval, time, token);
        }
    }

    private async Task<bool> TryJoinOrBootstrapAsync(string[] others, CancellationToken token)
    {
        GreetReply?[] replies = await discovery.GreetAllAsync(others, token);
        if (replies.FirstOrDefault(reply => reply?.BootstrapIds.Contains(directory.NodeId) == true) is { } member)
        {
            NegotiateProtocol(member.BootstrapIds, replies);
            await BootstrapAsync(member.BootstrapIds);
            return true;
        }

        string? leader = discovery.Current
            ?? replies.OfType<GreetReply>().Select(reply => reply.Leader).FirstOrDefault(leader => leader.Length > 0);
        if (leader is not null)
        {
            // Before joining as a worker, ask the leader whether this node is a bootstrap member. The peers may have bootstrapped
            // with it since they replied, and the leader then already counts it as a voter.
            _blocker = null;
            if (await discovery.GreetAsync(leader, token) is not { } reply)
            {
                return false;
            }

            if (reply.BootstrapIds.Contains(directory.NodeId))
            {
                await BootstrapAsync(reply.BootstrapIds);
                return true;
            }

            // The leader may be lost before its first report names the voters, and QuorumWatch needs those to diagnose that.
            if (!addresses.HasVoters)
            {
                await Task.Delay(PollInterval, time, token);
            }

            return addresses.HasVoters;
        }

        _blocker = await bootstrap.FindBlockerAsync(others, replies, token);
        if (_blocker is not null)
        {
            return false;
        }

        IReadOnlyList<string> ids = bootstrap.IdsOf(replies);
        NegotiateProtocol(ids, replies);
        await BootstrapAsync(ids);
        return true;
    }

    /// <summary>
    /// Takes the protocols of a new cluster's voters from their greetings. Its first entry would otherwise wait for the leader's
    /// first report.
    /// </summary>
    private void NegotiateProtocol(IReadOnlyList<string> ids, GreetReply?[] replies)
    {
        addresses.LearnProtocols(ids.Select(id => new Member
        {
            VoterName = VoterName.Of(id).ToString(),
            Protocol = id == directory.NodeId ? LogProtocol.Current : GreetedProtocolOf(id),
        }));
        voters.SetProtocol(ids.Min(id => addresses.ProtocolOf(VoterName.Of(id).Authority)));

        uint GreetedProtocolOf(string id) => Array.Find(replies, peer => peer?.Node == id)?.Protocol ?? 0;
    }

    /// <summary>Bootstraps a cluster from these node IDs. The first one becomes the cluster ID.</summary>
    private async Task BootstrapAsync(IReadOnlyList<string> ids)
    {
        // The setter calls fsync, which must not block a thread-pool thread.
        await DedicatedThread.RunAsync(() => directory.BootstrapIds = ids);
        await seeder.SeedAsync(ids[0], new(version: 0, ids.Select(VoterName.Of)));
        _blocker = null;
        LogFormed(logger, string.Join(", ", voters.Names.Select(addresses.AddressOf).Order()));
    }

    [LoggerMessage(1, LogLevel.Information, "Formed a cluster of {Voters}", EventName = "LogFormed")]
    private static partial void LogFormed(ILogger logger, string voters);
}
