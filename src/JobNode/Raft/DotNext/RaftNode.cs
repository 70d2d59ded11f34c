using System.Diagnostics;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Extensions;
using DotNext.Net.Cluster.Consensus.Raft.Http;
using JobNode.Raft.Applying;
using JobNode.Raft.Replication;
using JobNode.Storage;
using AsyncLock = DotNext.Threading.AsyncLock;

namespace JobNode.Raft.DotNext;

/// <summary>The facade over DotNext's raft: elections, leadership and membership changes. No code outside this folder calls the
/// library's cluster.</summary>
/// <remarks>
/// Works around: DotNext runs cancellation callbacks under its lock (<see cref="LeadershipToken"/>), spins in its read barrier
/// (<see cref="ReadBarrierAsync"/>), keeps reporting a leader that has lost its quorum or is on standby (<see cref="HasQuorum"/>,
/// <see cref="EnterStandbyAsync"/>), and adopts a configuration some time after it is applied (<see cref="HasAdoptedVoters"/>).
/// </remarks>
internal sealed class RaftNode
{
    private readonly IRaftHttpCluster _cluster;
    private readonly IStandbyModeSupport _standby;
    private readonly RaftLog _log;
    private readonly VoterSet _voters;
    private readonly RaftHttpTransport _transport;
    private readonly AdaptiveElectionTimeout _electionTimeout;
    private readonly ReplicationRounds _rounds;

    /// <summary>This lock is held while standby is entered or left.</summary>
    private readonly AsyncLock _changingStandby = AsyncLock.Semaphore(1, 1);

    /// <summary>Guards the three fields below.</summary>
    private readonly Lock _lock = new();
    private CancellationToken _libraryToken;
    private CancellationToken _token;
    private Action _cancel = () => { };

    public RaftNode(
        IRaftHttpCluster cluster,
        IStandbyModeSupport standby,
        RaftLog log,
        VoterSet voters,
        ReplicatedJobs jobs,
        RaftHttpTransport transport,
        AdaptiveElectionTimeout electionTimeout,
        TimeProvider time)
    {
        _cluster = cluster;
        _standby = standby;
        _log = log;
        _voters = voters;
        _transport = transport;
        _electionTimeout = electionTimeout;
        _rounds = new ReplicationRounds(cluster, log, voters, jobs, electionTimeout, time);

        // DotNext's cluster is constructed from its log, so the log cannot inject the cluster.
        ((LogAdapter)cluster.AuditTrail).Rounds = _rounds;
        cluster.LeaderChanged += (_, leader) =>
        {
            if (leader is not null)
            {
                LeaderElected?.Invoke();
            }
        };
    }

    /// <summary>Raised when this node learns of a new leader. Handlers run under DotNext's lock and must not block.</summary>
    public event Action? LeaderElected;

    public long Term => _cluster.Term;

    /// <summary>The leader's <see cref="VoterName"/>, or null. A dead or deposed leader is reported until the next election.
    /// </summary>
    public string? Leader => _cluster.Leader is { } leader ? MemberNames.NameOf(leader) : null;

    /// <summary>Whether this node leads and is in contact with a quorum. DotNext does not check the latter while it sends a
    /// snapshot.</summary>
    public bool HasQuorum => !LeadershipToken.IsCancellationRequested && _transport.HasQuorumContact;

    /// <summary>Whether DotNext's members are the voters of the current configuration.</summary>
    public bool HasAdoptedVoters => Members.Select(MemberNames.NameOf).ToHashSet().SetEquals(_voters.Names);

    /// <summary>Whether any node has replied with a higher term. DotNext ignores that in a learner's reply.</summary>
    public bool IsTermBehind => _rounds.HighestTerm > _log.Term;

    /// <summary>
    /// This token is canceled when the node stops leading. DotNext runs the callbacks of its own token under its lock, where they
    /// could keep this voter out of every election. Those of this token run on the thread pool.
    /// </summary>
    public CancellationToken LeadershipToken
    {
        get
        {
            CancellationToken libraryToken = ReadLeadershipToken();
            lock (_lock)
            {
                if (libraryToken != _libraryToken)
                {
                    // DotNext may not have reached the previous token's callback yet.
                    _cancel();
                    var source = new CancellationTokenSource();
                    Action cancel = () => _ = source.CancelAsync();
                    _libraryToken = libraryToken;
                    _token = source.Token;
                    _cancel = cancel;
                    libraryToken.UnsafeRegister(_ => cancel(), null);
                }

                return _token;
            }
        }
    }

    private IReadOnlyCollection<IRaftClusterMember> Members => ((IRaftCluster)_cluster).Members;

    /// <summary>Whether a write or a membership change can fail with this exception because of the cluster's state.</summary>
    public static bool IsRaftError(Exception error) => error is RaftProtocolException or NotLeaderException;

    /// <summary>On the leader: whether the last raft message to this voter failed.</summary>
    public bool IsUnavailable(string voter) =>
        Members.Any(member => member.Status == ClusterMemberStatus.Unavailable && MemberNames.NameOf(member) == voter);

    /// <inheritdoc cref="ReplicationRounds.CountsOf"/>
    public ReplicationCounts CountsOf(string voter) => _rounds.CountsOf(voter);

    /// <summary>Tells DotNext's replication which entries are already being streamed, so that none is sent twice.</summary>
    /// <param name="findStream">Returns the stream to a voter in a term, or null.</param>
    public void CoordinateWith(Func<string, long, PeerReplicator?> findStream) => _rounds.FindStream = findStream;

    /// <inheritdoc cref="AdaptiveElectionTimeout.Adapt"/>
    public void AdaptElectionTimeout(TimeSpan writeLatency) => _electionTimeout.Adapt(_cluster, writeLatency);

    /// <summary>Waits until this node leads and has applied the entries of all earlier terms.</summary>
    /// <returns>The <see cref="LeadershipToken"/>.</returns>
    public async Task<CancellationToken> WaitForLeadershipAsync(CancellationToken token)
    {
        await _cluster.WaitForLeadershipAsync(token);
        return LeadershipToken;
    }

    /// <summary>Makes the next read linearizable: confirms leadership with a quorum, and waits until all acknowledged entries are
    /// applied.</summary>
    /// <remarks>DotNext's own read barrier spins from the loss of leadership until the next election.</remarks>
    /// <returns>False if this node has lost leadership, or its log has failed.</returns>
    public async Task<bool> ReadBarrierAsync(CancellationToken token)
    {
        CancellationToken leading = LeadershipToken;
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(leading, token);
        try
        {
            long last = _log.LastIndex;
            await _cluster.ForceReplicationAsync(linked.Token);
            await _cluster.AuditTrail.WaitForApplyAsync(last, linked.Token);
            return !leading.IsCancellationRequested;
        }
        catch (Exception error) when (
            error is NotLeaderException or LogFailedException or ObjectDisposedException
                || (error is OperationCanceledException && leading.IsCancellationRequested && !token.IsCancellationRequested))
        {
            // Report these as a loss of leadership. That includes ObjectDisposedException: on stepping down, DotNext disposes of
            // the queue in which this call waits.
            return false;
        }
    }

    /// <summary>Appends an entry and replicates it through DotNext: the slow path, while no quorum is streaming.</summary>
    public async Task ReplicateAsync(long term, byte[] content, ProposedEntry proposed, CancellationToken token) =>
        await _cluster.ReplicateAsync<BinaryLogEntry>(new() { Content = content, Term = term, Context = proposed }, token);

    /// <summary>Catches up a learner, and commits its promotion.</summary>
    /// <returns>False if it has not caught up.</returns>
    public Task<bool> AddVoterAsync(Uri name, CancellationToken token) => _cluster.AddMemberAsync(name, token);

    /// <summary>Commits the removal of a voter. Does nothing if there is no such voter.</summary>
    public async Task RemoveVoterAsync(string name, CancellationToken token)
    {
        if (_voters.Configuration.Uris.FirstOrDefault(voter => voter.Authority == name) is { } uri)
        {
            await _cluster.RemoveMemberAsync(uri, token);
        }
    }

    /// <summary>Does nothing unless this node leads: <see cref="RaftHttpTransport"/> does not forward the request.</summary>
    public async Task ResignAsync(CancellationToken token) => await _cluster.ResignAsync(token);

    /// <summary>A node on standby follows and votes, but does not stand for election.</summary>
    public async Task EnterStandbyAsync(CancellationToken token)
    {
        using AsyncLock.Scope changing = await _changingStandby.AcquireAsync(token);
        if (Leader == _voters.Self)
        {
            // Otherwise, DotNext reports this node as the leader until there is another one.
            await _cluster.ResignAsync(token);
        }

        await _standby.EnableStandbyModeAsync(token);
    }

    public async Task LeaveStandbyAsync(CancellationToken token)
    {
        using AsyncLock.Scope changing = await _changingStandby.AcquireAsync(token);
        await _standby.RevertToNormalModeAsync(token);
    }

    /// <summary>
    /// Restarts a follower's election timer once the timeout has fallen. DotNext keeps the timeout with which a node became a
    /// follower, so disks that were slow days ago would delay the next failover. A pass through standby makes a new follower.
    /// </summary>
    public async Task RenewElectionTimerAsync(CancellationToken token)
    {
        using AsyncLock.Scope changing = await _changingStandby.AcquireAsync(token);
        bool isFollower = _voters.IsVoter && Leader is { } leader && leader != _voters.Self && !_standby.Standby;
        if (!isFollower || !_electionTimeout.HasFallen)
        {
            return;
        }

        if (await _standby.EnableStandbyModeAsync(token))
        {
            _electionTimeout.OnTimerRenewed();
            await _standby.RevertToNormalModeAsync(token);
        }
    }

    /// <summary>If DotNext cannot store a new term, it ends in a state whose token throws. The node then restarts.</summary>
    private CancellationToken ReadLeadershipToken()
    {
        try
        {
            return _cluster.LeadershipToken;
        }
        catch (UnreachableException error) when (error.InnerException is LogFailedException)
        {
            return new CancellationToken(canceled: true);
        }
    }
}
