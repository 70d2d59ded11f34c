using System.Collections.Concurrent;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>
/// Detects that this cluster has taken the place of another one that is still running, as a node does that starts without
/// <c>--peers</c> on a new disk. Clients would lose track of their jobs between the two, so this one then accepts none.
/// </summary>
/// <remarks>
/// A new cluster knows nothing of the old one, but the old one's nodes keep calling the addresses that they know. So a voter
/// calls back every caller from another cluster, and asks whom that lists.
/// </remarks>
internal sealed class RivalClusters(
    VoterSet voters,
    RaftLog log,
    OwnHoldings holdings,
    LeaderDiscovery discovery,
    ClusterView view,
    VoterReconciler reconciler,
    AddressBook addresses,
    ClusterIdentity identity,
    OwnAddresses self,
    NodeLifetime lifetime,
    ObserverLoop loop,
    TimeProvider time) : BackgroundService, IFaultSource
{
    /// <summary>How many callers may await a callback. Hundreds of workers may call at once, and one that is dropped calls
    /// again.</summary>
    private const int MaxCallers = 16;

    private static readonly TimeSpan CallbackInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan PeerProbeInterval = TimeSpan.FromSeconds(1);

    /// <summary>How long a rival cluster that was never seen with a leader may be silent before it is forgotten. A rival that had
    /// a leader is expected back, so silence never ends that conflict.</summary>
    private static readonly TimeSpan RivalTtl = TimeSpan.FromSeconds(5);

    /// <summary>The callers that await a callback, each with the address under which it knows this node.</summary>
    private readonly ConcurrentDictionary<string, string> _callers = new();

    private volatile Rival? _rival;
    private long _peerProbes;

    /// <summary>The conflict that this node has found, with its remedy; null if none.</summary>
    public string? OwnConflict => _rival switch
    {
        { IsSilent: true } rival =>
            $"{rival.Conflict} That node no longer answers. If its cluster is gone for good or has moved, restart {self.Name}.",
        var rival => rival?.Conflict,
    };

    private bool IsWorkingVoter => log.IsOpen && voters.IsVoter && lifetime.HaltReason is null;

    /// <summary>Whether a reply shows that the sender's cluster still has its data: the sender has a log, or knows a leader. A
    /// worker without a leader shows nothing, since it stores no jobs.</summary>
    public static bool HoldsData(GreetReply other) => other.IsMember || other.Leader.Length > 0;

    public void DeclareFaults(NodeConditions conditions) =>
        conditions.Measure(ConditionKind.Conflict, () => OwnConflict ?? FindReportedConflict());

    /// <param name="request">A greeting that this node has received.</param>
    /// <param name="clusterId">The caller's cluster; empty if it has none.</param>
    /// <param name="calledAddress">The address that the caller used.</param>
    public void OnGreeted(GreetRequest request, string clusterId, string calledAddress)
    {
        bool knowsNewerVoters = voters.IsSoleVoter && request.ConfigurationVersion > voters.Configuration.Version;
        if (!request.SkipCallback && (identity.IsForeign(clusterId) || knowsNewerVoters) && _callers.Count < MaxCallers)
        {
            _callers[request.Address] = calledAddress;
        }
    }

    /// <summary>
    /// Whether a member of this cluster knows a newer list of voters than this sole voter. That proves that this node runs on an
    /// old copy of its data, because a sole voter logs every change of the voters before any other node learns of it.
    /// </summary>
    public bool KnowsNewerVoters(GreetReply member) =>
        !log.IsChangingVoters && voters.IsSoleVoter && member.ConfigurationVersion > voters.Configuration.Version;

    protected override Task ExecuteAsync(CancellationToken stoppingToken) => Task.WhenAll(
        loop.RunLaterAsync("look for other clusters", CallbackInterval, CallBackAsync, stoppingToken),
        loop.RunLaterAsync("greet its absent peers", PeerProbeInterval, ProbeAbsentPeerAsync, stoppingToken));

    private string? FindReportedConflict()
    {
        // A sole voter would only find its own conflict, which may be over.
        Report? report = voters.IsSoleVoter ? null : view.Report;
        for (int i = 0; i < report?.Members.Count; i++)
        {
            if (report.Members[i] is { IsUnreachable: false, Conflict.Length: > 0 } voter)
            {
                return voter.Conflict;
            }
        }

        return null;
    }

    /// <summary>Lets a node in the leader's <c>--peers</c> know of this cluster, unless an operator has removed it.</summary>
    private async Task ProbeAbsentPeerAsync(CancellationToken token)
    {
        if (!IsWorkingVoter || voters.IsSoleVoter || !discovery.IsSelf)
        {
            return;
        }

        IEnumerable<string> connected = view.Nodes.Where(node => node.IsConnected).Select(node => node.Member.Address);
        string[] absent =
        [
            .. self.Peers.Except(connected.Append(self.Cluster))
                .Where(peer => !addresses.IsRetired(peer) || reconciler.Replaced.Contains(peer)),
        ];
        if (absent.Length > 0)
        {
            await discovery.GreetAsync(absent[++_peerProbes % absent.Length], token);
        }
    }

    private async Task CallBackAsync(CancellationToken token)
    {
        Rival? known = _rival;
        if (!IsWorkingVoter || (known is null && _callers.IsEmpty))
        {
            return;
        }

        if (known is not null)
        {
            _callers[known.Address] = known.CalledAddress;
        }

        KeyValuePair<string, string>[] callers = _callers.ToArray();
        _callers.Clear();
        GreetReply?[] replies = await Task.WhenAll(callers.Select(caller => discovery.CallBackAsync(caller.Key, token)));
        var rivals = new List<Rival>();
        foreach (((string address, string calledAddress), GreetReply? reply) in callers.Zip(replies))
        {
            if (reply is not null && IsRival(reply, calledAddress, hasYielded: known?.IsOfSameCluster(reply) == true))
            {
                bool hadLeader = reply.Leader.Length > 0 || (address == known?.Address && known.HadLeader);
                string conflict = Describe(reply, calledAddress);
                rivals.Add(new Rival(address, calledAddress, reply, hadLeader, conflict, time.GetTimestamp()));
            }
            else if (address == known?.Address && (reply is null || known.IsRestarting(reply))
                && (known.HadLeader || time.GetElapsedTime(known.SeenAt) < RivalTtl))
            {
                rivals.Add(known with { IsSilent = true });
            }
        }

        Rival? rival = rivals.MaxBy(found => (found.HadLeader, found.Greeting.IsMember, found.Address == known?.Address));
        _rival = rival;
        if (rival is not null && voters.IsSoleVoter && HoldsData(rival.Greeting))
        {
            JoinIfNothingIsLost(rival);
        }
    }

    /// <summary>
    /// Gives up this sole voter's cluster and joins the rival, unless data would be lost. To join another cluster, it must hold
    /// nothing. If it runs on an old copy of the rival's own data, only jobs hold it back: the rival has the same tokens and
    /// settings, or newer ones, and this node's log is set aside.
    /// </summary>
    private void JoinIfNothingIsLost(Rival rival)
    {
        Holdings held = holdings.Current;
        bool mayJoin = identity.IsForeign(rival.Greeting) ? held == Holdings.None : !held.HasFlag(Holdings.Jobs);
        if (mayJoin)
        {
            string reason = $"this node has no jobs, and {rival.Address} belongs to a cluster that lists it";
            lifetime.Rejoin(new Rejoin(reason, AddressBook.LinesOf(rival.Greeting), KeepsLog: held != Holdings.None)
            {
                IsStillSafe = () => holdings.Current == held,
            });
        }
    }

    private bool IsRival(GreetReply other, string calledAddress, bool hasYielded)
    {
        if (!identity.IsForeign(other))
        {
            return KnowsNewerVoters(other);
        }

        // Two kinds of cluster are no rivals, despite their different ID. One that shares a voter with this cluster is the same
        // cluster, and one of the IDs is corrupt. One without a leader counts as given up if an operator has restored this one.
        bool hasLeader = other.Leader.Length > 0;
        if (other.Voters.Any(voter => voters.Contains(voter.Name)) || (identity.IsRestored && !hasLeader))
        {
            return false;
        }

        // A sole voter yields (refuses new jobs) if its address is in the --peers of a cluster with a leader and several voters.
        // It goes on yielding if that cluster later loses its leader or its other voters.
        bool hasSeveralVoters = other is { IsMember: true, IsAlone: false };
        bool isPeer = other.Peers.Contains(self.Cluster) || other.Peers.Contains(calledAddress);
        bool yieldsAsPeer = isPeer && (hasYielded || (hasLeader && hasSeveralVoters));
        if (voters.IsSoleVoter && yieldsAsPeer)
        {
            return true;
        }

        HashSet<string> listed = [.. other.Voters.Select(voter => voter.Address)];
        if (listed.Contains(calledAddress))
        {
            listed.Add(self.Cluster);
        }

        // The other cluster is a rival if it lists the addresses of most of this cluster's voters as its own. A smaller overlap
        // can be chance, since networks reuse addresses.
        return voters.Names.Count(name => listed.Contains(addresses.AddressOf(name))) > voters.Count / 2;
    }

    private string Describe(GreetReply other, string calledAddress)
    {
        bool isOnlyPeer = voters.IsSoleVoter && other.Voters.Count > 0
            && !other.Voters.Any(voter => voter.Address == self.Cluster || voter.Address == calledAddress);
        return identity.IsForeign(other)
            ? JoinAdvice.DescribeRival(other, isOnlyPeer, holdings.Current, holdings.JobCount)
            : JoinAdvice.DescribeOldCopy(other);
    }

    /// <param name="Address">The node of the other cluster.</param>
    /// <param name="CalledAddress">The address under which it knows this node.</param>
    /// <param name="Greeting">Its last reply.</param>
    /// <param name="HadLeader">Whether its cluster was ever seen working.</param>
    /// <param name="Conflict">The problem and its remedy.</param>
    /// <param name="SeenAt">The timestamp of that reply.</param>
    private sealed record Rival(
        string Address, string CalledAddress, GreetReply Greeting, bool HadLeader, string Conflict, long SeenAt)
    {
        /// <summary>Whether it has not answered the last callback.</summary>
        public bool IsSilent { get; init; }

        public bool IsOfSameCluster(GreetReply node) => ClusterIdentity.IdOf(node) == ClusterIdentity.IdOf(Greeting);

        /// <summary>Whether this rival, a voter, is loading its log or rejoining its cluster. Its reply then lacks the cluster's
        /// ID, as that of a wiped node does, but still names the other voters.</summary>
        public bool IsRestarting(GreetReply reply) =>
            Greeting.IsMember && ClusterIdentity.IdOf(reply).Length == 0 && reply.Voters.Intersect(Greeting.Voters).Any();
    }
}
