using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>Runs on a node that is the only voter of its cluster, but has peers. It greets them every second, and does
/// what <see cref="SoleVoter"/> decides.</summary>
internal sealed partial class SingleNodeJoiner(
    VoterSet voters,
    OwnHoldings holdings,
    LeaderDiscovery discovery,
    RivalClusters rivals,
    StoppedPartner partner,
    ClusterIdentity identity,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    PeerAuthFailures authFailures,
    ObserverLoop loop,
    TimeProvider time,
    ILogger<ClusterJoiner> logger)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Whether this is the first start after a restore or a recovery. The node becomes a voter once it has read its
    /// snapshot, but a job that arrives before that must not wait for it.</summary>
    private readonly bool _isRestored =
        voters.IsEmpty && Directory.Exists(directory.Snapshots) && SnapshotFile.FindNewest(directory.Snapshots) is not null;

    private readonly TaskCompletionSource _decided = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private volatile JoinDecision? _decision;
    private volatile Condition? _blocker;

    /// <summary>Whether the stopped partner's address has shown another CA. Each greeting would raise a warning there.</summary>
    private volatile bool _isPartnerReplaced;

    /// <summary>Completes when the first round of greetings has ended.</summary>
    public Task FirstRound => _decided.Task;

    /// <summary>Why this node and its peers cannot form one cluster, or null.</summary>
    public Condition? Blocker => _blocker;

    /// <summary>Why the workers must refuse new jobs too, or null.</summary>
    public string? Conflict => _blocker?.Kind == ConditionKind.HoldsOwnJobs ? JoinAdvice.DescribeYieldedVoter(self.Name) : null;

    /// <summary>The addresses in <c>--peers</c>, and that of a stopped partner, which may have been restored meanwhile.</summary>
    public string[] Peers => [.. self.Peers.Append(PartnerAddress).OfType<string>().Except([self.Cluster])];

    /// <summary>Whether this sole voter has yet to hear from its peers, or is about to start over. It accepts no job meanwhile,
    /// because its cluster may be the one to give up.</summary>
    public bool AwaitsPeers => Decision is null or { StartsOver: true } && (voters.IsSoleVoter || _isRestored);

    /// <summary>The decision after the last round of greetings. It is null until the first round ends, and this node announces no
    /// leader meanwhile, because it may still abandon its cluster.</summary>
    private JoinDecision? Decision => _decision ?? (Peers.Length == 0 ? JoinDecision.Stay : null);

    private string? PartnerAddress => _isPartnerReplaced ? null : partner.Address;

    /// <summary>Without <c>--peers</c>, a node that started over would have nobody to join, so it counts as used.</summary>
    private bool IsUnused => self.HasPeers && holdings.Current == Holdings.None && !holdings.HasEverHadJobs;

    /// <summary>Call this once it is certain that this node stays in its cluster.</summary>
    public void Stay()
    {
        _blocker = null;
        Adopt(JoinDecision.Stay);
    }

    /// <summary>Returns the leader that this node names in reply to a greeting while it is the sole voter, or null.</summary>
    public string? FindLeaderToAnnounce(string callerClusterId) =>
        rivals.OwnConflict is null ? Decision?.ChooseLeaderToAnnounce(discovery.Current, callerClusterId) : null;

    /// <summary>Waits until other nodes have joined this one, unless it should join them.</summary>
    /// <returns>The restart with which this node gives up its cluster; null if it stays.</returns>
    public async Task<Rejoin?> JoinAsync(CancellationToken token)
    {
        bool hasGrown = voters.Configuration.Version > 0;
        bool isUnused = IsUnused;
        JoinDecision? decision = null;
        while (voters.Count == 1)
        {
            GreetReply?[] replies = await Task.WhenAll(Peers.Select(GreetPeerAsync));

            // Once this node has held something, it counts as used until its next start, even if it is emptied. An operator who
            // removes the last setting may be about to store another, and the node must not start over in between.
            isUnused &= MayStartOver();
            GreetReply[] peers = [.. replies.OfType<GreetReply>()];
            bool isOldCopy = peers.Where(discovery.IsOwn).Any(rivals.KnowsNewerVoters);
            var voter = new SoleVoter(self.Cluster, identity.Id, hasGrown, isUnused, isOldCopy);
            decision = voter.Decide(replies, decision);
            if (decision.StartsOver)
            {
                Adopt(decision);
                const string Reason = "this node has stored nothing, so it can join the nodes in --peers";
                return new Rejoin(Reason, KnownVoters: [], KeepsLog: false) { IsStillSafe = MayStartOver };
            }

            Apply(decision, outranked: isUnused ? [] : [.. peers.Where(voter.Outranks).Select(peer => peer.Address)]);
            await Task.Delay(PollInterval, time, token);
        }

        return null;

        bool MayStartOver() => IsUnused && voters.IsSoleVoter;

        Task<GreetReply?> GreetPeerAsync(string address) =>
            self.Peers.Contains(address) ? discovery.GreetAsync(address, token) : GreetPartnerAsync(address, token);
    }

    /// <summary>Runs once this node has found its cluster, of which it may later become the last voter.</summary>
    public Task WatchPartnerAsync(CancellationToken token) =>
        loop.RunLaterAsync("greet its stopped partner", PollInterval, CheckPartnerAsync, token);

    /// <summary>
    /// Yields if the stopped partner has been restored or recovered: without <c>--peers</c>, that one knows nothing of this node.
    /// </summary>
    public async Task CheckPartnerAsync(CancellationToken token)
    {
        // A partner that has returned may be stopped and restored later.
        _isPartnerReplaced &= partner.Address is not null;
        if (PartnerAddress is not { } address)
        {
            Stay();
            return;
        }

        GreetReply? reply = await GreetPartnerAsync(address, token);
        bool isRestored = reply is not null && identity.IsForeign(reply);
        var voter = new SoleVoter(self.Cluster, identity.Id, HasGrown: true, IsUnused: false, IsOldCopy: false);
        Apply(voter.Decide(isRestored ? [reply] : [], _decision), outranked: []);
    }

    /// <summary>
    /// Returns the reply at the stopped partner's address if it is of this cluster, or of a restored one. Any other is ignored,
    /// because a wiped or reused machine must not stop a node that is serving.
    /// </summary>
    private async Task<GreetReply?> GreetPartnerAsync(string address, CancellationToken token)
    {
        GreetReply? reply = await discovery.GreetAsync(address, token);
        if (reply is null && authFailures.HasOtherCa(address) && !self.Peers.Contains(address))
        {
            _isPartnerReplaced = true;
            LogPartnerReplaced(logger, address);
        }

        return reply is not null && (discovery.IsOwn(reply) || ClusterIdentity.IsRestoredId(reply.ClusterId)) ? reply : null;
    }

    private void Adopt(JoinDecision decision)
    {
        _decision = decision;
        _decided.TrySetResult();
    }

    private void Apply(JoinDecision decision, string[] outranked)
    {
        // The blocker comes first, because the first decision ends the refusal of jobs.
        var setup = new PeerSetup(self.Cluster, self.HasPeers, partner.Address, Remedies.Of(options));
        _blocker = JoinAdvice.DescribePeers(decision, outranked, holdings.Current, IsUnused, setup);
        Adopt(decision);
    }

    [LoggerMessage(2, LogLevel.Warning,
        "A node with another CA answers at {Address}, where this node's partner was, so it is not greeted again until the next "
        + "start. If this cluster was restored there, stop this node. Otherwise, 'jobnode members remove ADDRESS' forgets the "
        + "partner",
        EventName = "LogPartnerReplaced")]
    private static partial void LogPartnerReplaced(ILogger logger, string address);
}
