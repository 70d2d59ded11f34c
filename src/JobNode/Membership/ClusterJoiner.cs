using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership;

/// <summary>
/// Bootstraps or joins a cluster. The first nodes in <c>--peers</c> bootstrap a new one once all of them are reachable and empty.
/// Any other node joins as a worker, and the leader promotes it if it needs a voter. A node that has data stays in its cluster,
/// even if its own address or those of its peers change. One that has belonged to a cluster never bootstraps another.
/// </summary>
internal sealed partial class ClusterJoiner(
    VoterSet voters,
    VoterStorage voterStorage,
    FollowerEndpoint follower,
    RaftLog log,
    ReplicatedJobs jobs,
    LeaderDiscovery discovery,
    AddressBook addresses,
    MoveVerifier moves,
    Bootstrap bootstrap,
    QuorumWatch quorum,
    RivalClusters rivals,
    ClusterMonitor monitor,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    NodeLifetime lifetime,
    NodeConditions conditions,
    ClusterIdentity identity,
    TimeProvider time,
    IHostApplicationLifetime host,
    ILogger<ClusterJoiner> logger) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Only bootstrap members poll this often: after a power outage, hundreds of workers may poll one voter.</summary>
    private static readonly TimeSpan BootstrapPollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Whether a former single node has probed its peers. Until then it may still abandon its own cluster, so it must
    /// not advertise itself as a leader to workers.</summary>
    private volatile bool _hasProbedPeers = !self.HasPeers;

    /// <summary>The leader of another cluster, which this node cannot join while it holds jobs; otherwise null.</summary>
    private volatile string? _leaderToJoin;

    private volatile Condition? _blocker =
        new(ConditionKind.Loading, "This node is still reading its jobs from disk, which takes a minute for ten million.");

    /// <summary>The kinds that <see cref="Blocker"/> can have.</summary>
    public static IReadOnlyList<ConditionKind> BlockerKinds { get; } =
    [
        ConditionKind.Loading, ConditionKind.HoldsOwnJobs, ConditionKind.PeersHoldJobs, ConditionKind.QuorumLost,
        ConditionKind.EntriesMissing, ConditionKind.ClusterDown, ConditionKind.Joining, ConditionKind.NoQuorum,
    ];

    /// <summary>Why this node is not part of a cluster that can elect a leader, or null.</summary>
    public Condition? Blocker => _blocker ?? quorum.Blocker;

    /// <summary>Cluster addresses of the voters, according to this node's log; empty on a node without a log.</summary>
    public IReadOnlyList<string> VoterAddresses => [.. voters.Names.Select(addresses.AddressOf).Order()];

    /// <summary>Whether a node that is no voter now responds at this voter's address.</summary>
    public bool IsReplaced(string voter) =>
        voters.Names.Any(name => addresses.AddressOf(name) == voter)
        && !voters.Names.Any(name => addresses.Find(name) == voter);

    /// <summary>
    /// Starts raft on this node ahead of its promotion, and seeds its voter set. Its log may not list the voters yet, and DotNext
    /// grants no votes to unknown candidates. If the leader steps down right after the promotion, the others may need this node's
    /// vote for a quorum.
    /// </summary>
    /// <returns>Null if this node now accepts the leader's raft messages; otherwise the reason why it does not.</returns>
    public async Task<string?> PrepareForPromotionAsync(AdmitRequest request)
    {
        if (!log.IsOpen)
        {
            return "it is still reading its data";
        }

        try
        {
            log.RequireOpen();
            if (voters.IsEmpty && !identity.IsForeign(request.ClusterId))
            {
                await SeedAsync(request.ClusterId, new(request.Version, request.Voters.Select(name => new Uri(name))));
            }
        }
        catch (LogFailedException error)
        {
            return $"its log has failed: {error.Message}";
        }

        return follower.Accepts(voters.Self, request.ClusterId) ? null : "it belongs to another cluster";
    }

    public async Task<GreetReply> HandleGreetAsync(GreetRequest request)
    {
        string name = VoterName.Of(request.VoterName, request.Address);
        string? duplicate = name == voters.Self ? ResolveOwnDuplicate(request) : await FindDuplicateAsync(name, request.Address);
        if (duplicate is null)
        {
            // Its address may have changed.
            moves.Add(name, request.Address);
        }

        bool isAlone = voters.IsSoleVoter;
        string? leader = null;
        if (!isAlone || (_hasProbedPeers && rivals.OwnConflict is null))
        {
            leader = _leaderToJoin ?? discovery.Current;
        }

        Condition condition = conditions.Current;
        (long lastIndex, long lastTerm) = quorum.EndOfLog;
        return new GreetReply
        {
            Node = directory.NodeId,
            Address = self.Cluster,
            VoterName = directory.VoterName!.ToString(),
            Peers = { self.Peers },
            BootstrapPeers = { bootstrap.Peers },
            BootstrapIds = { directory.BootstrapIds },
            IsMember = !voters.IsEmpty || !log.IsOpen,
            IsAlone = isAlone,
            ClusterId = identity.Id,
            Leader = leader is null || leader == request.Address ? "" : leader,
            Condition = condition.Name,
            NotReadyReason = condition.Traits.IsReady ? "" : condition.Reason,
            Duplicate = duplicate ?? "",
            Protocol = LogProtocol.Current,
            Voters = { addresses.KnownVoters },
            ConfigurationVersion = voters.Configuration.Version,
            CommitIndex = log.CommitIndex,
            LastIndex = lastIndex,
            LastTerm = lastTerm,
            IsHalted = condition.Traits.IsHalted,
            HasNoJobs = monitor.Report is { Pending: 0, Running: 0, Completed: 0, Pulled: 0 },
        };
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await Task.Delay(Timeout.InfiniteTimeSpan, time, host.ApplicationStarted).WaitAsync(stoppingToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        stoppingToken.ThrowIfCancellationRequested();
        if (!log.IsOpen)
        {
            // The data is corrupt, so the Rejoiner takes over.
            _blocker = null;
            return;
        }

        if (addresses.MovedFrom is { } previous)
        {
            // If this is a copy of a node that still runs there, one of them exits now.
            await discovery.GreetAsync(previous, stoppingToken);
        }

        _blocker = null;
        await JoinAsync(stoppingToken);
        _hasProbedPeers = true;
        await quorum.WatchAsync(stoppingToken);
    }

    private async Task JoinAsync(CancellationToken token)
    {
        if (voters.Count > 1 || (voters.IsVoter && !self.HasPeers))
        {
            return;
        }

        string[] others = [.. self.Peers.Where(peer => peer != self.Cluster)];
        if (voters.IsVoter)
        {
            await JoinFromSingleNodeAsync(others, token);
        }
        else if (directory.BootstrapIds.Contains(directory.NodeId))
        {
            await BootstrapAsync(directory.BootstrapIds);
        }
        else
        {
            await JoinOrBootstrapAsync([.. others.Union(addresses.LastVoterAddresses).Except([self.Cluster])], token);
        }
    }

    /// <summary>Handles a caller with this node's name. Whichever of the two has started later must exit.</summary>
    /// <returns>This node's address if that is the caller; otherwise null.</returns>
    private string? ResolveOwnDuplicate(GreetRequest request)
    {
        if (request.Address == self.Cluster)
        {
            return null;
        }

        if (request.UptimeMs <= discovery.UptimeMs)
        {
            return self.Cluster;
        }

        lifetime.FailAsDuplicate(request.Address);
        return null;
    }

    /// <summary>Returns the address of another live node with this name, or null. That happens when a data directory is copied to
    /// a new machine and the old machine is started again.</summary>
    private async Task<string?> FindDuplicateAsync(string name, string address)
    {
        string? known = addresses.Find(name);
        if (known is null || known == address || moves.IsUnderTest(name, address))
        {
            return null;
        }

        GreetReply? reply = await discovery.GreetAsync(known, host.ApplicationStopping);
        bool isStillThere = reply is not null && reply.Address == known && VoterName.Of(reply.VoterName, reply.Address) == name;
        return isStillThere ? known : null;
    }

    /// <summary>Handles a node that used to run alone but now has <c>--peers</c>.</summary>
    private async Task JoinFromSingleNodeAsync(string[] others, CancellationToken token)
    {
        if (!jobs.Read(tables => tables.UsedQueues.Any()))
        {
            if ((await GreetAsync(others, token)).All(reply => reply?.Address == self.Cluster))
            {
                // --peers has only other names of this node. A new cluster ID would only strand its workers.
                return;
            }

            lifetime.Rejoin(
                new Rejoin("this node has never had a job, so it can join the nodes in --peers", KnownVoters: [], IsEmpty: true));
            return;
        }

        // Empty nodes can join this one. If they hold jobs too, the operator must decide whose jobs to keep.
        while (voters.Count == 1)
        {
            GreetReply[] replies = [.. (await GreetAsync(others, token)).OfType<GreetReply>()];
            GreetReply? other = replies.FirstOrDefault(reply => reply.Leader.Length > 0 && !ShouldJoinThis(reply));
            _leaderToJoin = other?.Leader;
            _hasProbedPeers = true;
            _blocker = DescribeOtherClusters(other, [.. replies.Where(ShouldJoinThis).Select(reply => reply.Address)]);
            await Task.Delay(PollInterval, time, token);
        }

        _blocker = null;
        _leaderToJoin = null;

        // Among former single nodes, the one with the lowest address keeps its cluster. Otherwise they would deadlock.
        bool ShouldJoinThis(GreetReply other) => other.IsAlone
            && other.Peers.Contains(self.Cluster)
            && string.CompareOrdinal(other.Address, self.Cluster) > 0;
    }

    /// <param name="other">A node of a cluster that this one should join, or null.</param>
    /// <param name="alone">The nodes that run alone, and should join this one.</param>
    private Condition? DescribeOtherClusters(GreetReply? other, string[] alone)
    {
        string startAfresh = Remedies.Of(options).StartAfresh;
        if (other is not null)
        {
            string remedy = other.HasNoJobs
                ? $"That one has no jobs. To let each of its nodes join this one, {startAfresh}."
                : $"To join it, first pull this node's results, and then {startAfresh}.";
            return new(
                ConditionKind.HoldsOwnJobs,
                "This node ran alone and holds jobs, but the nodes in --peers already have another cluster, led by "
                + $"{other.Leader}. {remedy} To keep this node separate, restart it without --peers.");
        }

        if (alone.Length > 0)
        {
            return new(
                ConditionKind.PeersHoldJobs,
                $"This node ran alone and holds jobs, and so did {HumanFormat.List(alone)}. To let them join this node, "
                + $"first pull the results of each, and then {startAfresh}.");
        }

        return null;
    }

    /// <summary>Bootstraps a cluster with other empty nodes, or returns once an existing cluster has a leader, which takes care
    /// of promoting this node.</summary>
    private async Task JoinOrBootstrapAsync(string[] others, CancellationToken token)
    {
        bool isInList = !options.ComputeOnly && self.Peers.Take(RaftSettings.BootstrapVoters).Contains(self.Cluster);
        while (!await TryJoinOrBootstrapAsync(others, token))
        {
            bool isBootstrapMember = !addresses.HasVoters && (isInList || bootstrap.Peers.Contains(self.Cluster));
            await Task.Delay(isBootstrapMember ? BootstrapPollInterval : PollInterval, time, token);
        }
    }

    private async Task<bool> TryJoinOrBootstrapAsync(string[] others, CancellationToken token)
    {
        GreetReply?[] replies = await GreetAsync(others, token);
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
            // The peers may have bootstrapped since they replied, in which case the leader is waiting for this member.
            _blocker = null;
            if (await discovery.GreetAsync(leader, token) is not { } reply)
            {
                return false;
            }

            if (reply.BootstrapIds.Contains(directory.NodeId))
            {
                await BootstrapAsync(reply.BootstrapIds);
            }

            return true;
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
    /// Takes the protocols of a new cluster's voters from their greetings. Its leader would otherwise learn them only after its
    /// first entries, and log those under the rules of the oldest version.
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
        await SeedAsync(ids[0], new(version: 0, ids.Select(VoterName.Of)));
        _blocker = null;
        LogFormed(logger, string.Join(", ", VoterAddresses));
    }

    /// <summary>Gives an empty node its cluster ID and then its first configuration, with which it starts to accept raft
    /// messages. Either step can be repeated.</summary>
    private async Task SeedAsync(string clusterId, VoterConfiguration configuration)
    {
        await DedicatedThread.RunAsync(() => log.SetClusterId(clusterId));
        await voterStorage.SaveAsync(configuration);
    }

    private Task<GreetReply?[]> GreetAsync(string[] others, CancellationToken token) =>
        Task.WhenAll(others.Select(other => discovery.GreetAsync(other, token)));

    [LoggerMessage(1, LogLevel.Information, "Formed a cluster of {Voters}", EventName = "LogFormed")]
    private static partial void LogFormed(ILogger logger, string voters);
}
