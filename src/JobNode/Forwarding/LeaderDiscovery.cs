using System.Collections.Concurrent;
using Grpc.Core;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Forwarding;

/// <summary>Finds the leader. Voters know it from raft, and other nodes ask them. It is never that of another
/// cluster.</summary>
internal sealed class LeaderDiscovery(
    RaftNode raft,
    RaftLog log,
    VoterSet voters,
    ReplicatedJobs jobs,
    ClusterNetwork network,
    AddressBook addresses,
    DataDirectory directory,
    NodeAddress self,
    NodeLifetime lifetime,
    ClusterIdentity identity,
    StallTracker stalls,
    PeerAuthFailures authFailures,
    TimeProvider time,
    IHostApplicationLifetime node)
{
    /// <summary>Raft reports a dead leader until the next election, so it is ignored for this long, while others are
    /// asked.</summary>
    private static readonly TimeSpan SuspicionTime = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromMilliseconds(200);

    private readonly GreetRequest _greeting = new() { Address = self.Cluster, VoterName = directory.VoterName!.ToString() };
    private readonly ConcurrentDictionary<string, bool> _unreachable = new();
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
            // While raft waits for a hung disk, it handles no messages, and would name the same leader for ever.
            string? leader = raft.Leader is { } known && (known == voters.Self ? raft.HasQuorum : !stalls.IsDiskHung)
                ? addresses.Find(known)
                : _discovered;
            return leader == _suspected && time.GetElapsedTime(Interlocked.Read(ref _suspectedAt)) < SuspicionTime ? null : leader;
        }
    }

    public bool IsSelf => Current == self.Cluster;

    /// <summary>Whether another node can be this one's leader. Not so for a sole voter, nor for a restored or recovered node,
    /// which is about to become one. While the log is loading, only the address book can tell.</summary>
    public bool MayFollow => !log.IsOpen ? addresses.IsVoter(voters.Self)
        : voters.IsEmpty ? jobs.Snapshot is not { Term: 0 }
        : !voters.IsSoleVoter;

    /// <summary>Whether this node may still join any cluster that its <c>--peers</c> lead to.</summary>
    private bool IsUnbound => log.IsOpen && identity.Id.Length == 0 && voters.IsEmpty && !_hasReport;

    /// <summary>Whether a node is known to belong to this cluster. Some are known neither to be that nor to be foreign.</summary>
    public bool IsOwn(GreetReply peer) => identity.Id.Length > 0 && ClusterIdentity.IdOf(peer) is { Length: > 0 } id
        ? id == identity.Id
        : addresses.IsVoter(VoterName.Of(peer.VoterName, peer.Address));

    /// <summary>Whether the node did not answer when it was last called.</summary>
    public bool IsUnreachable(string address) => _unreachable.ContainsKey(address);

    /// <summary>Call this with each report of the leader.</summary>
    public void OnReport(string leader)
    {
        _hasReport = true;
        _unreachable.TryRemove(leader, out _);
        if (stalls.IsDiskHung && leader != self.Cluster)
        {
            _discovered = leader;
        }
    }

    /// <summary>Call this if the leader does not answer or has lost leadership.</summary>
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
            _search = _search is { IsCompleted: false } ? _search : SearchAsync(node.ApplicationStopping);
            return new(_search.WaitAsync(token));
        }
    }

    private async Task<string> SearchAsync(CancellationToken token)
    {
        for (long? probedAt = null; ; await Task.Delay(PollInterval, time, token))
        {
            if (Current is { } leader)
            {
                return leader;
            }

            if ((probedAt is null || time.GetElapsedTime(probedAt.Value) > ProbeInterval) && MayFollow)
            {
                // Does not wait for the answers, because one may take a second, and raft may know the leader earlier.
                probedAt = time.GetTimestamp();
                _ = ProbeAsync(token);
            }
        }
    }

    /// <summary>Believes the nodes of this cluster. Only if none of them answers may a node without a cluster believe any of its
    /// peers.</summary>
    private async Task ProbeAsync(CancellationToken token)
    {
        var unverified = new List<GreetReply>();
        bool hasOwnReplied = false;
        bool knowsVoters = addresses.HasVoters;
        var replies = OtherAddresses().Select(async address => (address, await GreetAsync(address, token)));
        await foreach (Task<(string, GreetReply?)> answer in Task.WhenEach(replies).WithCancellation(token))
        {
            (string address, GreetReply? reply) = await answer;
            if (reply is null || identity.IsForeign(reply))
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
            else if (self.Peers.Contains(address))
            {
                unverified.Add(reply);
            }
        }

        foreach (GreetReply reply in unverified.Where(_ => !hasOwnReplied && IsUnbound))
        {
            await TryFollowAsync(reply, token);
        }
    }

    /// <summary>Takes the leader that a node names, if it is of this cluster: another one may have got its address.</summary>
    private async Task<bool> TryFollowAsync(GreetReply source, CancellationToken token)
    {
        if (source.Leader.Length == 0)
        {
            return false;
        }

        // A leader that does not answer is taken, too, so that this node can say that it is cut off from it. But a node that is
        // alone may name the leader of the cluster that it should join.
        GreetReply? leader = source.Leader == source.Address ? source : await GreetAsync(source.Leader, token);
        GreetReply? witness = leader ?? (source.IsAlone || Current is not null ? null : source);
        if (witness?.Leader != source.Leader || !MayFollow)
        {
            return false;
        }

        // Until the log is open, it may hold another cluster ID.
        if (log.IsOpen)
        {
            identity.Adopt(witness);
        }

        if (identity.IsForeign(witness))
        {
            return false;
        }

        _discovered = source.Leader;
        return true;
    }

    /// <summary>Greets all other voters and peers. Spares those that were removed, unless no voter answers.</summary>
    public IEnumerable<Task<GreetReply?>> GreetOthers(CancellationToken token) =>
        OtherAddresses().Select(address => GreetAsync(address, token));

    /// <returns>Null if the node does not answer within a second.</returns>
    public async Task<GreetReply?> GreetAsync(string address, CancellationToken token)
    {
        using TimeoutTokenSource timeout = network.CreateCallTimeout(token);
        try
        {
            GreetReply reply = await network.ClientOf(address).GreetAsync(_greeting, cancellationToken: timeout.Token);
            if (identity.IsForeign(reply))
            {
                _unreachable[address] = true;
                authFailures.Record(address, ClusterIdentity.ForeignReason);
            }
            else
            {
                _unreachable.TryRemove(address, out _);
                if (reply.Duplicate.Length > 0)
                {
                    lifetime.FailAsDuplicate(reply.Duplicate);
                }
            }

            addresses.Learn(VoterName.Of(reply.VoterName, reply.Address), reply.Address);
            return reply;
        }
        catch (RpcException) when (!token.IsCancellationRequested)
        {
            _unreachable[address] = true;
            return null;
        }
    }

    private IEnumerable<string> OtherAddresses()
    {
        string[] known = [.. addresses.VoterAddresses.Where(address => address != self.Cluster)];
        bool isCutOff = Current is null && known.All(IsUnreachable);
        return known.Union(self.Peers.Where(peer => peer != self.Cluster && (isCutOff || !addresses.IsRetired(peer))));
    }
}
