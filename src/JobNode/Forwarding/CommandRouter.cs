using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Transport;

namespace JobNode.Forwarding;

/// <summary>
/// Sends commands to the leader, which may be this node. Every command may be proposed twice, so if a leader dies, its pending
/// commands are simply sent to the next one.
/// </summary>
internal sealed class CommandRouter : IDisposable
{
    /// <summary>Long enough for two elections in a row.</summary>
    private static readonly TimeSpan CommandTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan PauseBetweenTries = TimeSpan.FromMilliseconds(20);

    private readonly IRaftCluster _raft;
    private readonly LeaderDiscovery _discovery;
    private readonly Proposer _proposer;
    private readonly ClusterNetwork _network;
    private readonly NodeAddress _self;
    private readonly StallTracker _stalls;
    private readonly SharedTimeout _deadlines;
    private readonly TimeProvider _time;
    private readonly ConcurrentDictionary<string, CommandStreamClient> _streams = new();

    /// <summary>Held while a stream is looked up or opened, so that callers share it.</summary>
    private readonly Lock _lock = new();

    public CommandRouter(
        IRaftCluster raft,
        LeaderDiscovery discovery,
        Proposer proposer,
        ClusterNetwork network,
        NodeAddress self,
        StallTracker stalls,
        IHostApplicationLifetime node,
        TimeProvider time)
    {
        (_raft, _discovery, _proposer, _network, _self, _time) = (raft, discovery, proposer, network, self, time);
        _stalls = stalls;
        _deadlines = new SharedTimeout(CommandTimeout, time, node.ApplicationStopping);

        // A machine that vanishes does not close its connections. So when there is a new leader, close them here, to send pending
        // commands there at once.
        raft.LeaderChanged += (_, leader) =>
        {
            if (leader is not null)
            {
                Dispose();
            }
        };
    }

    /// <exception cref="NoQuorumException">No majority answered in time.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<Outcome> SendAsync(Command command, CancellationToken token)
    {
        CancellationToken deadline = _deadlines.TokenAt(_time.GetTimestamp());
        string? leader = _discovery.Current;
        bool isPull = (command.Pull ?? command.Lease?.Pull) is not null;

        // A pull must end with its client, or it may take results. Other commands end soon anyway, if there is a leader.
        using CancellationTokenSource? either = isPull || leader is null
            ? CancellationTokenSource.CreateLinkedTokenSource(token, deadline)
            : null;
        CancellationToken end = either?.Token ?? deadline;
        bool mayBeLogged = false;
        bool isUnderWay = false;
        _stalls.BeginCommand();
        try
        {
            for (bool isRetry = false; ; (leader, isRetry) = (null, true))
            {
                leader ??= await _discovery.FindAsync(end);
                token.ThrowIfCancellationRequested();
                Command sent = isPull ? CopyPull(command, isRetry) : command;
                try
                {
                    isUnderWay = true;
                    Outcome outcome = leader == _self.Cluster
                        ? (await _proposer.ProposeAsync([sent], end))[0]
                        : await StreamTo(leader).SendAsync(sent, end);
                    _stalls.OnReply();
                    return outcome;
                }
                catch (LeaderLostException lost)
                {
                    isUnderWay = false;
                    mayBeLogged |= lost.MayBeLogged;
                    _discovery.Suspect(leader);
                    await Task.Delay(PauseBetweenTries, _time, end);
                }
            }
        }
        catch (OperationCanceledException) when (!token.IsCancellationRequested)
        {
            throw new NoQuorumException(mayBeLogged || isUnderWay);
        }
        finally
        {
            _stalls.EndCommand();
        }
    }

    public void Dispose()
    {
        foreach (CommandStreamClient stream in _streams.Values)
        {
            stream.Dispose();
        }
    }

    /// <summary>The leader changes the keys of a pull, so each attempt gets a copy.</summary>
    private static Command CopyPull(Command command, bool isRetry)
    {
        command = command.Clone();

        // If the earlier attempt is executed later, it must find the answer to this one. A lease ends by itself.
        if (isRetry && command.Pull is { } pull)
        {
            pull.MayForget = false;
        }

        return command;
    }

    private CommandStreamClient StreamTo(string leader)
    {
        using Lock.Scope scope = _lock.EnterScope();
        return _streams.TryGetValue(leader, out CommandStreamClient? known) && !known.IsClosed ? known : _streams[leader] = new(_network.ClientOf(leader));
    }
}

/// <summary>No majority of the cluster answered in time.</summary>
/// <param name="mayHaveCommitted">False if the command was certainly not executed, so that it is safe to repeat.</param>
internal sealed class NoQuorumException(bool mayHaveCommitted) : Exception("the cluster did not decide in time")
{
    public bool MayHaveCommitted => mayHaveCommitted;
}
