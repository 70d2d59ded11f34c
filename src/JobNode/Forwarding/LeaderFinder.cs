using System.Collections.Concurrent;
using DotNext.Net.Cluster.Consensus.Raft;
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
internal sealed class LeaderFinder(
    IRaftCluster raft,
    Leadership leadership,
    ClusterNetwork network,
    AddressBook book,
    DataFolder folder,
    NodeAddress self,
    NodeLife life,
    ClusterIdentity identity,
    NodeProgress progress,
    Refusals refusals,
    TimeProvider time,
    IHostApplicationLifetime node)
{
    /// <summary>Raft sends messages all the time, and waits for an answer as long as two elections take.</summary>
    private const int SilentElections = 4;

    /// <summary>Raft reports a dead leader until the next election, so it is ignored for this long, while others are
    /// asked.</summary>
    private static readonly TimeSpan LostTime = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan PauseBetweenLooks = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan PauseBetweenQuestions = TimeSpan.FromMilliseconds(200);

    private readonly Greeting _greeting = new() { Address = self.Cluster, VoterName = folder.VoterName!.ToString() };
    private readonly ConcurrentDictionary<string, bool> _silent = new();
    private readonly Lock _gate = new();
    private volatile string? _heard;
    private volatile string? _lost;
    private long _lostAt;
    private Task<string>? _search;

    /// <summary>The leader's cluster address, or null if unknown.</summary>
    public string? Current
    {
        get
        {
            // While raft waits for a hung disk, it handles no messages, and would name the same leader for ever.
            string? leader = raft.Leader is { } known && (known.IsRemote ? !progress.IsDiskHung : HasMajority)
                ? book.Find(VoterName.Of(known))
                : _heard;
            return leader == _lost && time.GetElapsedTime(Interlocked.Read(ref _lostAt)) < LostTime ? null : leader;
        }
    }

    public bool IsSelf => Current == self.Cluster;

    /// <summary>Whether this node can still lead if raft names it as the leader. Raft does so until the next election, and does
    /// not look for a majority while it sends a snapshot.</summary>
    private bool HasMajority => !leadership.Token.IsCancellationRequested
        && network.HearsMajority(TimeSpan.FromMilliseconds(SilentElections * network.ElectionMsMax));

    /// <summary>Whether the node did not answer when it was last called.</summary>
    public bool IsSilent(string address) => _silent.ContainsKey(address);

    /// <summary>Call this with each report of the leader.</summary>
    public void Hear(string leader)
    {
        _silent.TryRemove(leader, out _);
        if (progress.IsDiskHung && leader != self.Cluster)
        {
            _heard = leader;
        }
    }

    /// <summary>Call this if the leader does not answer or has lost leadership.</summary>
    public void Forget(string leader)
    {
        if (_heard == leader)
        {
            _heard = null;
        }

        Interlocked.Exchange(ref _lostAt, time.GetTimestamp());
        _lost = leader;
    }

    /// <summary>Waits until the leader is known. All callers share one search.</summary>
    public ValueTask<string> FindAsync(CancellationToken token)
    {
        if (Current is { } known)
        {
            return new(known);
        }

        lock (_gate)
        {
            _search = _search is { IsCompleted: false } ? _search : SearchAsync(node.ApplicationStopping);
            return new(_search.WaitAsync(token));
        }
    }

    private async Task<string> SearchAsync(CancellationToken token)
    {
        for (long? asked = null; ; await Task.Delay(PauseBetweenLooks, time, token))
        {
            if (Current is { } leader)
            {
                return leader;
            }

            if ((asked is null || time.GetElapsedTime(asked.Value) > PauseBetweenQuestions) && identity.MayFollow)
            {
                // Does not wait for the answers, because one may take a second, and raft may know the leader earlier.
                asked = time.GetTimestamp();
                _ = AskAsync(token);
            }
        }
    }

    /// <summary>Believes the nodes of this cluster. Only if none of them answers may a node without a cluster believe any of its
    /// peers.</summary>
    private async Task AskAsync(CancellationToken token)
    {
        var strangers = new List<GreetingReply>();
        bool isOwnHeard = false;
        bool knowsVoters = book.HasVoters;
        var answers = OtherAddresses().Select(async address => (address, await GreetAsync(address, token)));
        await foreach (Task<(string, GreetingReply?)> answer in Task.WhenEach(answers).WithCancellation(token))
        {
            (string address, GreetingReply? reply) = await answer;
            if (reply is null || identity.IsForeign(reply))
            {
                continue;
            }

            isOwnHeard |= identity.IsOwn(reply);
            if (identity.IsOwn(reply) || !knowsVoters)
            {
                if (await TryFollowAsync(reply, token))
                {
                    return;
                }
            }
            else if (self.Peers.Contains(address))
            {
                strangers.Add(reply);
            }
        }

        foreach (GreetingReply reply in strangers.Where(_ => !isOwnHeard && identity.IsFree))
        {
            await TryFollowAsync(reply, token);
        }
    }

    /// <summary>Takes the leader that a node names, if it is of this cluster: another one may have got its address.</summary>
    private async Task<bool> TryFollowAsync(GreetingReply informant, CancellationToken token)
    {
        if (informant.Leader.Length == 0)
        {
            return false;
        }

        // A leader that does not answer is taken, too, so that this node can say that it is cut off from it. But a node that is
        // alone may name the leader of the cluster that it should join.
        GreetingReply? leader = informant.Leader == informant.Address ? informant : await GreetAsync(informant.Leader, token);
        GreetingReply? witness = leader ?? (informant.IsAlone || Current is not null ? null : informant);
        if (witness?.Leader != informant.Leader || !identity.MayFollow || !identity.Adopt(witness))
        {
            return false;
        }

        _heard = informant.Leader;
        return true;
    }

    /// <summary>Greets all other voters and peers. Spares those that were removed, unless no voter answers.</summary>
    public IEnumerable<Task<GreetingReply?>> GreetOthers(CancellationToken token) =>
        OtherAddresses().Select(address => GreetAsync(address, token));

    /// <returns>Null if the node does not answer within a second.</returns>
    public async Task<GreetingReply?> GreetAsync(string address, CancellationToken token)
    {
        using TimeLimit limit = network.LimitCall(token);
        try
        {
            GreetingReply reply = await network.ClientOf(address).GreetAsync(_greeting, cancellationToken: limit.Token);
            if (identity.IsForeign(reply))
            {
                _silent[address] = true;
                refusals.Note(address, ClusterIdentity.Foreign);
            }
            else
            {
                _silent.TryRemove(address, out _);
                if (reply.Twin.Length > 0)
                {
                    life.YieldTo(reply.Twin);
                }
            }

            book.Learn(VoterName.Of(reply.VoterName, reply.Address), reply.Address);
            return reply;
        }
        catch (RpcException) when (!token.IsCancellationRequested)
        {
            _silent[address] = true;
            return null;
        }
    }

    private IEnumerable<string> OtherAddresses()
    {
        string[] voters = [.. book.OfVoters.Where(address => address != self.Cluster)];
        bool isCutOff = Current is null && voters.All(IsSilent);
        return voters.Union(self.Peers.Where(peer => peer != self.Cluster && (isCutOff || !book.IsRetired(peer))));
    }
}
