using System.Collections.Concurrent;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Runtime;

namespace JobNode.Forwarding;

/// <summary>Sends commands to the leader. Commands are idempotent, so if a leader dies, those in flight are resent to the next
/// one, and clients do not notice.</summary>
/// <remarks>
/// Unlike log entries, commands travel over gRPC. A second, framed path would gain only about 12% for a single client, and 3 to
/// 5% under load.
/// </remarks>
internal sealed class CommandRouter : IDisposable
{
    /// <summary>This leaves time for two elections in a row.</summary>
    private static readonly TimeSpan CommandTimeout = TimeSpan.FromSeconds(10);

    private readonly LeaderClient _leader;
    private readonly Proposer _proposer;
    private readonly StallTracker _stalls;
    private readonly ObserverLoop _observers;
    private readonly SharedTimeout _timeout;
    private readonly TimeProvider _time;
    private readonly ConcurrentDictionary<string, CommandStreamClient> _streams = new();

    /// <summary>Guards the lookup and the opening of a stream, so that callers share it.</summary>
    private readonly Lock _lock = new();

    public CommandRouter(
        RaftNode raft,
        LeaderClient leader,
        Proposer proposer,
        StallTracker stalls,
        ObserverLoop observers,
        IHostApplicationLifetime host,
        TimeProvider time)
    {
        _leader = leader;
        _proposer = proposer;
        _stalls = stalls;
        _observers = observers;
        _time = time;
        _timeout = new SharedTimeout(CommandTimeout, time, host.ApplicationStopping);

        // A machine that vanishes does not close its connections. Closing them here resends pending commands at once.
        raft.LeaderElected += CloseStreams;
    }

    /// <exception cref="NoQuorumException">The command was not committed in time.</exception>
    public async ValueTask<Outcome> SendAsync(Command command, CancellationToken token) => (await SendAsync([command], token))[0];

    /// <summary>Sends commands of this node's own, which need no authorization.</summary>
    public ValueTask<IReadOnlyList<Outcome>> SendAsync(Command[] commands, CancellationToken token) =>
        SendAsync(commands, authorize: null, token);

    /// <summary>Sends commands that enter the log in this order. A pull must be sent by itself.</summary>
    /// <param name="commands">The commands.</param>
    /// <param name="authorize">Runs before each attempt. It throws to refuse, and returns false if the leader is lost.</param>
    /// <param name="token">The caller's cancellation.</param>
    /// <exception cref="NoQuorumException">They were not all committed in time.</exception>
    public async ValueTask<IReadOnlyList<Outcome>> SendAsync(
        Command[] commands, Func<CancellationToken, ValueTask<bool>>? authorize, CancellationToken token)
    {
        CancellationToken deadline = _timeout.TokenAt(_time.GetTimestamp());
        bool isPull = (commands[0].Pull ?? commands[0].Lease?.Pull) is not null;

        // Decide whether the caller's token cancels the wait. For a pull it must, or the pull could take results that nobody
        // receives. Other commands complete soon if there is a leader, so they avoid allocating a linked token source.
        bool followsCaller = isPull || _leader.Address is null;
        using CancellationTokenSource? linked =
            followsCaller ? CancellationTokenSource.CreateLinkedTokenSource(token, deadline) : null;
        int attempts = 0;
        int attemptsNotLogged = 0;
        _stalls.BeginCommand();
        try
        {
            IReadOnlyList<Outcome> outcomes = await _leader.CallAsync(AttemptAsync, linked?.Token ?? deadline);
            _stalls.OnReply();
            return outcomes;
        }
        catch (OperationCanceledException) when (!token.IsCancellationRequested)
        {
            throw new NoQuorumException(mayHaveCommitted: attempts > attemptsNotLogged);
        }
        finally
        {
            _stalls.EndCommand();
        }

        async ValueTask<IReadOnlyList<Outcome>> AttemptAsync(Leader leader, CancellationToken abort)
        {
            if (authorize is not null)
            {
                await RequireAsync(authorize(abort), leader);
            }

            token.ThrowIfCancellationRequested();
            Command[] sent = isPull ? [CopyPull(commands[0], isRetry: attempts > 0)] : commands;
            attempts++;
            try
            {
                if (leader.IsSelf)
                {
                    return await _proposer.ProposeAsync(sent, abort);
                }

                return await StreamTo(leader).SendAsync(sent, abort);
            }
            catch (LeaderLostException lost) when (!lost.MayBeLogged)
            {
                attemptsNotLogged++;
                throw;
            }
        }
    }

    public void Dispose() => CloseStreams();

    /// <summary>The leader rewrites the keys of a pull, so each attempt gets a copy.</summary>
    private static Command CopyPull(Command command, bool isRetry)
    {
        command = command.Clone();

        // Make the leader log a retried pull even if it finds no results. If the earlier attempt is applied late, it then finds
        // this outcome, instead of taking results that nobody receives. A leased pull needs no such care, because its results
        // become available again when the lease expires.
        if (isRetry && command.Pull is { } pull)
        {
            pull.MayForget = false;
        }

        return command;
    }

    /// <summary>
    /// Awaits an attempt's authorization, and fails the attempt if the leader was lost or changed meanwhile, so that it is
    /// retried against the current leader.
    /// </summary>
    private async ValueTask RequireAsync(ValueTask<bool> authorization, Leader leader)
    {
        bool hasWaited = !authorization.IsCompleted;
        if (!await authorization || (hasWaited && _leader.Address != leader.Address))
        {
            throw new LeaderLostException(mayBeLogged: false);
        }
    }

    private void CloseStreams()
    {
        foreach (CommandStreamClient stream in _streams.Values)
        {
            stream.Dispose();
        }
    }

    private CommandStreamClient StreamTo(Leader leader)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (!_streams.TryGetValue(leader.Address, out CommandStreamClient? stream) || stream.IsClosed)
        {
            stream = new CommandStreamClient(leader.Rpc, bug => _observers.LogFailure("forward commands to the leader", bug));
            _streams[leader.Address] = stream;
        }

        return stream;
    }
}

/// <summary>A command was not committed in time.</summary>
/// <param name="mayHaveCommitted">False if it is certainly in no log, so that it is safe to repeat.</param>
internal sealed class NoQuorumException(bool mayHaveCommitted) : Exception("the command was not committed in time")
{
    public bool MayHaveCommitted => mayHaveCommitted;
}
