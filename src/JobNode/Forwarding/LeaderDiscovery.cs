using System.Collections.Concurrent;
using Grpc.Core;
using JobNode.Client.Runtime;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Forwarding;

/// <summary>Finds the leader: voters learn it from raft, and other nodes probe their peers. Never returns the leader of another
/// cluster.</summary>
internal sealed class LeaderDiscovery(
    RaftNode raft,
    RaftLog log,
    VoterSet voters,
    ClusterNetwork network,
    Greeter greeter,
    AddressBook addresses,
    MoveVerifier moves,
    AddressLearner learner,
    DataDirectory directory,
    OwnAddresses self,
    NodeLifetime lifetime,
    ClusterIdentity identity,
    StallTracker stalls,
    PeerAuthFailures authFailures,
    TimeProvider time,
    IHostApplicationLifetime host) : IFaultSource
{
    public const int MaxUnreachable = 256;

    private const string NoLeader = "There is no leader: a majority of the voters must be running. GET /status lists them.";

    /// <summary>How long a suspected leader is ignored while peers are probed. Raft keeps reporting a dead leader until the next
    /// election.</summary>
    private static readonly TimeSpan SuspicionPeriod = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromMilliseconds(200);

    private readonly long _startedAt = time.GetTimestamp();
    private readonly ConcurrentDictionary<string, bool> _unreachable = new();

    /// <summary>Guards <see cref="_search"/>.</summary>
    private readonly Lock _lock = new();
    private volatile string? _discovered;
    private volatile string? _suspected;
    private volatile bool _hasReport;
    private long _suspectedAt;
    private Task<string>? _search;

    /// <summary>The leader's cluster address, or null if unknown.</summary>
    public string? Current
    {
        get
        {
            string? leader = TrustedRaftLeader is { } name ? addresses.Find(name) : _discovered;
            bool isSuspected = leader == _suspected && time.GetElapsedTime(Interlocked.Read(ref _suspectedAt)) < SuspicionPeriod;
            return isSuspected ? null : leader;
        }
    }

    /// <summary>The address of the leader that raft follows, even while this node's calls to it fail; null if there is none.
    /// </summary>
    public string? RaftLeaderAddress => TrustedRaftLeader is { } name ? addresses.Find(name) : null;

    /// <summary>See <see cref="GreetRequest.UptimeMs"/>.</summary>
    public long UptimeMs => (long)time.GetElapsedTime(_startedAt).TotalMilliseconds;

    public bool IsSelf => Current == self.Cluster;

    /// <summary>Whether another node can be this one's leader. A sole voter follows nobody. While the log is loading, only the
    /// address book can tell.</summary>
    public bool MayFollow => log.IsOpen ? !voters.IsSoleVoter : addresses.IsVoter(voters.Self);

    /// <summary>The voter that raft reports as the leader; null if there is none, or the report may be stale.</summary>
    private string? TrustedRaftLeader
    {
        get
        {
            if (raft.Leader is not { } leader || lifetime.HaltReason is not null)
            {
                return null;
            }

            // On a hung disk, raft processes no messages, and would report the same leader forever.
            bool isFresh = leader == voters.Self ? raft.HasQuorum : !stalls.IsDiskHung;
            return isFresh ? leader : null;
        }
    }

    /// <summary>Whether this node may still join any cluster that its <c>--peers</c> lead to.</summary>
    private bool IsUnbound => log.IsOpen && identity.Id.Length == 0 && voters.IsEmpty && !_hasReport;

    public void DeclareFaults(NodeConditions conditions) =>
        conditions.Measure(ConditionKind.NoLeader, () => Current is null ? NoLeader : null);

    /// <summary>Whether a node is known to belong to this cluster. False does not imply that it is foreign.</summary>
    public bool IsOwn(GreetReply peer)
    {
        if (identity.Id.Length > 0 && ClusterIdentity.IdOf(peer) is { Length: > 0 } id)
        {
            return id == identity.Id;
        }

        return addresses.IsVoter(VoterName.Of(peer.VoterName, peer.Address));
    }

    /// <summary>Whether a node of this cluster has missed a change of the voters that this one knows.</summary>
    public bool HasOlderVoters(GreetReply peer) =>
        peer.HasConfigurationVersion && peer.ConfigurationVersion < voters.Configuration.Version;

    /// <summary>Whether the last probe of this address failed, or found a node that is halted or of another cluster.</summary>
    public bool IsUnreachable(string address) => address != self.Cluster && _unreachable.ContainsKey(address);

    /// <summary>Call this for each report received from the leader.</summary>
    public void OnReport(string leader)
    {
        _hasReport = true;
        _unreachable.TryRemove(leader, out _);
        if (stalls.IsDiskHung && leader != self.Cluster)
        {
            _discovered = leader;
        }
    }

    /// <summary>Call this when the leader is unreachable or has stepped down.</summary>
    public void Suspect(string leader)
    {
        if (_discovered == leader)
        {
            _discovered = null;
        }

        Interlocked.Exchange(ref _suspectedAt, time.GetTimestamp());
        _suspected = leader;
    }

    /// <summary>Waits until the leader is known. All callers share one search.</summary>
    public ValueTask<string> FindAsync(CancellationToken token)
    {
        if (Current is { } known)
        {
            return new(known);
        }

        lock (_lock)
        {
            if (_search is null || _search.IsCompleted)
            {
                _search = SearchAsync(host.ApplicationStopping);
            }

            return new(_search.WaitAsync(token));
        }
    }

    private async Task<string> SearchAsync(CancellationToken token)
    {
        long? probedAt = null;
        while (true)
        {
            if (Current is { } leader)
            {
                return leader;
            }

            bool isProbeDue = probedAt is null || time.GetElapsedTime(probedAt.Value) > ProbeInterval;
            if (isProbeDue && MayFollow)
            {
                // The probe is not awaited: it can take a second, and raft may learn the leader sooner.
                probedAt = time.GetTimestamp();
                _ = ProbeAsync(except: null, token);
            }

            await Task.Delay(PollInterval, time, token);
        }
    }

    /// <summary>Asks all known nodes for the leader, and trusts those of this cluster. A node that belongs to no cluster yet
    /// falls back to its other <c>--peers</c>, but only if none of the trusted nodes replies.</summary>
    /// <param name="except">A leader that is neither asked nor followed, or null.</param>
    /// <param name="token">Aborts the probe.</param>
    public async Task ProbeAsync(string? except, CancellationToken token)
    {
        var unverified = new List<GreetReply>();
        bool hasOwnReplied = false;
        bool knowsVoters = addresses.HasVoters;
        var replies = OtherAddresses()
            .Where(address => address != except)
            .Select(async address => (address, await GreetAsync(address, token)));
        await foreach (Task<(string, GreetReply?)> completed in Task.WhenEach(replies).WithCancellation(token))
        {
            (string address, GreetReply? reply) = await completed;
            if (reply is null || identity.IsForeign(reply) || reply.LeaderOrHint == except)
            {
                continue;
            }

            hasOwnReplied |= IsOwn(reply);
            if (IsOwn(reply) || !knowsVoters)
            {
                if (await TryFollowAsync(reply, token))
                {
                    return;
                }
            }
            else if (self.Peers.Contains(address) || !self.HasPeers)
            {
                unverified.Add(reply);
            }
        }

        foreach (GreetReply reply in unverified)
        {
            // Following one reply may bind this node to a cluster.
            if (!hasOwnReplied && IsUnbound)
            {
                await TryFollowAsync(reply, token);
            }
        }
    }

    /// <summary>Adopts the leader that a peer reports, after verifying its cluster: a foreign node may have taken over the
    /// address.</summary>
    private async Task<bool> TryFollowAsync(GreetReply source, CancellationToken token)
    {
        string leader = source.LeaderOrHint;
        if (leader.Length == 0)
        {
            return false;
        }

        GreetReply? witness = source;
        if (leader != source.Address)
        {
            witness = await GreetAsync(leader, token);
        }

        // An unreachable leader is adopted too, so that this node can report being partitioned from it. The word of a standalone
        // node is not enough for that: it may be naming the leader of a cluster that it has yet to join.
        if (witness is null && !source.IsAlone && Current is null)
        {
            witness = source;
        }

        // The witness, whose reply vouches for the leader, must name that leader or be the leader itself. A compute-only node
        // never qualifies, because the leader in its reply is kept only as a hint.
        if (witness is null || (witness.Leader != leader && witness.Leader != witness.Address) || !MayFollow)
        {
            return false;
        }

        if (witness.IsAlone && HasOlderVoters(witness))
        {
            // Do not follow a standalone node whose configuration is older than this node's. It is running on a copy of its data
            // from before the cluster grew.
            return false;
        }

        // Adopt the witness's cluster ID if this node has none. Wait until the log is open, which may hold another ID.
        if (log.IsOpen)
        {
            identity.Adopt(witness);
        }

        if (identity.IsForeign(witness))
        {
            return false;
        }

        // Prefer the address book's entry for the leader, which may be unreachable at the address that it advertises.
        bool isLeader = witness.Leader == witness.Address;
        string? known = isLeader ? addresses.Find(VoterName.Of(witness.VoterName, witness.Address)) : null;
        _discovered = known ?? leader;
        return true;
    }

    /// <summary>Probes all other voters and peers. Removed nodes are skipped unless no voter is reachable.</summary>
    public Task<GreetReply?[]> GreetOthersAsync(CancellationToken token) => GreetAllAsync(OtherAddresses(), token);

    public Task<GreetReply?[]> GreetAllAsync(IEnumerable<string> nodes, CancellationToken token) =>
        Task.WhenAll(nodes.Select(address => GreetAsync(address, token)));

    /// <returns>Null if the node does not reply within a second.</returns>
    public Task<GreetReply?> GreetAsync(string address, CancellationToken token) =>
        GreetAsync(address, skipCallback: false, token);

    /// <summary>Greets a node without making it greet this one, should it belong to another cluster.</summary>
    /// <inheritdoc cref="GreetAsync(string, CancellationToken)"/>
    public Task<GreetReply?> CallBackAsync(string address, CancellationToken token) =>
        GreetAsync(address, skipCallback: true, token);

    private async Task<GreetReply?> GreetAsync(string address, bool skipCallback, CancellationToken token)
    {
        if (!self.IsUsable && !await learner.TryDialAsync(address, token))
        {
            MarkUnreachable(address);
            return null;
        }

        var request = new GreetRequest
        {
            Address = self.Cluster,
            VoterName = directory.VoterName!.ToString(),
            ConfigurationVersion = voters.Configuration.Version,
            SkipCallback = skipCallback,
            UptimeMs = UptimeMs,
        };
        using TimeoutTokenSource timeout = network.CreateCallTimeout(token);
        try
        {
            GreetReply reply =
                await network.CallAsync(address, rpc => greeter.GreetAsync(rpc, network.UriOf(address), request, timeout.Token));
            if (identity.IsForeign(reply))
            {
                MarkUnreachable(address);
                authFailures.Record(address, ClusterIdentity.ForeignReason);
            }
            else if (reply.IsHalted)
            {
                MarkUnreachable(address);
                authFailures.Record(address, $"it has halted. {reply.NotReadyReason}");
            }
            else if (address != self.Cluster && reply.Address == self.Cluster && reply.Node == directory.NodeId)
            {
                // Whichever node was expected there, the address leads back to this one.
                MarkUnreachable(address);
            }
            else
            {
                _unreachable.TryRemove(address, out _);

                // Exit if the peer reports a duplicate of this node that takes precedence. Skip that if this node's address has
                // changed during the call, because the supposed duplicate may then be this node itself.
                if (reply.Duplicate.Length > 0 && await MustYieldAsync(reply, token) && request.Address == self.Cluster)
                {
                    lifetime.FailAsDuplicate(reply.Duplicate);
                }
            }

            Learn(address, reply);
            return reply;
        }
        catch (RpcException) when (!token.IsCancellationRequested)
        {
            MarkUnreachable(address);
            return null;
        }
    }

    /// <summary>
    /// Records a failed probe. Other nodes can name any number of addresses, so the set is bounded: on overflow, it keeps only
    /// this address and those of voters and peers, which are probed again.
    /// </summary>
    private void MarkUnreachable(string address)
    {
        if (_unreachable.TryAdd(address, true) && _unreachable.Count > MaxUnreachable)
        {
            foreach (string other in _unreachable.Keys.Except([address, .. addresses.LastVoterAddresses, .. self.Peers]))
            {
                _unreachable.TryRemove(other, out _);
            }
        }
    }

    private void Learn(string called, GreetReply reply)
    {
        string name = VoterName.Of(reply.VoterName, reply.Address);
        if (reply.Address == called)
        {
            addresses.Learn(name, called);
        }
        else
        {
            moves.Add(name, reply.Address);
        }
    }

    /// <summary>Whether this node must exit for the duplicate that a reply names. If they can reach each other, the duplicate
    /// decides when it is greeted. Otherwise, a node exits unless it is already working in the cluster.</summary>
    private async Task<bool> MustYieldAsync(GreetReply reply, CancellationToken token) =>
        reply.Duplicate == reply.Address || (await GreetAsync(reply.Duplicate, token) is null && !_hasReport);

    private IEnumerable<string> OtherAddresses()
    {
        bool isCutOff = Current is null && addresses.VoterAddresses.Where(address => address != self.Cluster).All(IsUnreachable);
        return addresses.LastVoterAddresses.Union(self.Peers.Where(peer => isCutOff || !addresses.IsRetired(peer)))
            .Where(address => address != self.Cluster);
    }
}
