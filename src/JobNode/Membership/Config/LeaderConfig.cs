using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Membership.Config;

/// <summary>On the leader: reads and changes the config in the log, which holds the cluster's tokens, settings, invitations and
/// enrolled nodes. It also records there the CA and the invitations that <c>jobnode init</c> has created.</summary>
internal sealed class LeaderConfig(
    RaftNode raft,
    Proposer proposer,
    ReplicatedJobs jobs,
    KnownConfig known,
    NodeOptions options,
    TimeProvider time)
    : ILeaderService
{
    private readonly NodeCredentials? _credentials = NodeCredentials.Of(options);

    /// <summary>Guards <see cref="_adopted"/>, so that the config is adopted in the order of the log.</summary>
    private readonly Lock _lock = new();
    private (ClusterConfig Stored, ConfigView View)? _adopted;

    /// <summary>The term in which this node leads, once it has applied the entries of earlier terms; otherwise -1.</summary>
    private long _caughtUpTerm = -1;

    /// <summary>Whether this node leads, and goes by the config in the log.</summary>
    public bool IsLeading => Volatile.Read(ref _caughtUpTerm) == raft.Term;

    private ClusterConfig Stored => jobs.Read(tables => tables.Config.Current);

    /// <summary>Makes this node use the config in its state.</summary>
    /// <returns>Null unless this node leads and has caught up.</returns>
    public ConfigView? AdoptIfCaughtUp() => IsLeading ? Adopt() : null;

    /// <summary>Returns the part of the config that every node keeps a copy of. A read barrier ensures that it is
    /// current.</summary>
    /// <exception cref="LeaderLostException">This node does not lead.</exception>
    public async Task<ConfigView> ReadViewAsync(CancellationToken token)
    {
        bool isLeader = await raft.ReadBarrierAsync(token);
        return isLeader ? Adopt() : throw new LeaderLostException(mayBeLogged: false);
    }

    /// <summary>Returns the whole config. The caller must have passed a read barrier.</summary>
    public async Task<ClusterConfig> ReadAsync(CancellationToken token)
    {
        await RecordCaIfNewAsync(token);
        return Stored;
    }

    /// <returns>The outcome of the first change. This node already goes by the new config.</returns>
    /// <exception cref="LeaderLostException">This node does not lead.</exception>
    public async Task<Code> ChangeAsync(IEnumerable<ConfigChange> changes, CancellationToken token)
    {
        IReadOnlyList<Outcome> outcomes =
            await proposer.ProposeAsync([.. changes.Select(change => new Command { ChangeRules = change })], token);
        Adopt();
        return outcomes[0].Code;
    }

    public async Task RunAsync(CancellationToken leading)
    {
        try
        {
            long term = raft.Term;
            await ReadViewAsync(leading);
            Volatile.Write(ref _caughtUpTerm, term);
            await RecordCaIfNewAsync(leading);
            await Task.Delay(Timeout.InfiniteTimeSpan, time, leading);
        }
        finally
        {
            Volatile.Write(ref _caughtUpTerm, -1);
        }
    }

    private ConfigView Adopt()
    {
        using Lock.Scope scope = _lock.EnterScope();
        ClusterConfig stored = Stored;
        if (_adopted is not { } last || !ReferenceEquals(last.Stored, stored) || last.View != known.Current)
        {
            known.Adopt(KnownConfig.ForNodes(stored));
            _adopted = (stored, known.Current);
        }

        return known.Current;
    }

    /// <summary>
    /// Records the fingerprint of this node's CA in the log, with the invitations that <c>jobnode init</c> has printed, if the
    /// log names another CA or none. That is the case after <c>jobnode init</c>, and after a restore of an older backup.
    /// </summary>
    private async Task RecordCaIfNewAsync(CancellationToken token)
    {
        if (_credentials is null)
        {
            return;
        }

        ClusterConfig founding = _credentials.ReadFounding();
        founding.Authority = NodeCredentials.FingerprintOf(_credentials.ReadCa());
        if (Stored.Authority != founding.Authority)
        {
            await ChangeAsync([new ConfigChange { Found = founding }], token);
        }

        if (_credentials.IsFounding)
        {
            await DedicatedThread.RunAsync(_credentials.EndFounding);
        }
    }
}
