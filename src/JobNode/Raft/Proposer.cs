using System.Runtime.CompilerServices;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;
using JobNode.Raft.DotNext;
using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>
/// Writes commands to the leader's log. Commands that arrive while an entry is being replicated share the next one, so a hundred
/// callers need only one message and one write.
/// </summary>
internal sealed class Proposer(
    RaftNode raft,
    RaftLog log,
    LogApplier applier,
    Replicator replicator,
    ReplicatedJobs jobs,
    VoterSet voters,
    EntryClock clock,
    TimeProvider time)
{
    private const int MaxCommandsPerEntry = 4_096;

    /// <summary>An entry costs the voters as much as ten commands. So while calls are waiting for a thread, the next entry goes
    /// to the end of that queue a few times, and their commands join it.</summary>
    private const int MaxYields = 8;

    private readonly Lock _lock = new();
    private readonly Queue<Proposal> _queue = new();

    /// <summary>Those that share the entry that is being replicated.</summary>
    private readonly List<Proposal> _inFlight = [];
    private bool _isBusy;

    /// <summary>The last term in which this node, as the leader, had applied the entries of all earlier leaders.</summary>
    private long _caughtUpTerm = -1;

    private Func<JobTables, Entry>? _createEntry;

    /// <summary>Number of calls that wait for their place in the log.</summary>
    public int QueueLength => _queue.Count;

    /// <returns>The outcome of each command, after a majority has it on disk and it was applied here.</returns>
    /// <exception cref="LeaderLostException">This node is not, or no longer, the leader.</exception>
    public Task<IReadOnlyList<Outcome>> ProposeAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
        HasPulls(commands) ? WriteUnlessIdleAsync(commands, token) : WriteAsync(commands, token);

    /// <summary>Keeps pulls that change nothing out of the log, because clients that wait for results would fill it.</summary>
    private async Task<IReadOnlyList<Outcome>> WriteUnlessIdleAsync(IReadOnlyList<Command> commands, CancellationToken token)
    {
        await CatchUpAsync(raft.Term).AsTask().WaitAsync(token);
        Outcome?[] idle = FindIdle(commands);
        int count = idle.Count(outcome => outcome is not null);
        if (count == 0 || count == commands.Count)
        {
            return await (count == 0 ? WriteAsync(commands, token) : ReadIdlePullsAsync(commands, token));
        }

        Command[] pulls = [.. commands.Where((_, i) => idle[i] is not null)];
        IReadOnlyList<Outcome>[] both = await Task.WhenAll(WriteRestAsync(commands, idle, token), ReadIdlePullsAsync(pulls, token));
        var answers = new Queue<Outcome>(both[1]);
        return [.. both[0].Select((outcome, i) => idle[i] is null ? outcome : answers.Dequeue())];
    }

    private async Task<IReadOnlyList<Outcome>> ReadIdlePullsAsync(IReadOnlyList<Command> pulls, CancellationToken token)
    {
        // The second look counts: it sees everything that was acknowledged before the call.
        long startedAt = time.GetTimestamp();
        bool isLeader = await raft.ReadBarrierAsync(token);
        for (int i = 0; i < pulls.Count; i++)
        {
            PullAge.AddDelay(pulls[i], time.GetElapsedTime(startedAt));
        }

        Outcome?[] idle = isLeader ? FindIdle(pulls) : new Outcome?[pulls.Count];
        return idle.Contains(null) ? await WriteRestAsync(pulls, idle, token) : idle!;
    }

    /// <summary>Writes the commands that have no outcome yet, and returns the outcomes of all.</summary>
    private async Task<IReadOnlyList<Outcome>> WriteRestAsync(
        IReadOnlyList<Command> commands, Outcome?[] known, CancellationToken token)
    {
        Command[] rest = [.. commands.Where((_, i) => known[i] is null)];
        var written = new Queue<Outcome>(rest.Length == 0 ? [] : await WriteAsync(rest, token));
        return [.. known.Select(outcome => outcome ?? written.Dequeue())];
    }

    /// <summary>Returns the outcomes of pulls that change nothing, and null for all other commands.</summary>
    private Outcome?[] FindIdle(IReadOnlyList<Command> commands) => jobs.Read(tables =>
    {
        long now = clock.NowMs(tables);
        var outcomes = new Outcome?[commands.Count];
        for (int i = 0; i < outcomes.Length; i++)
        {
            outcomes[i] = tables.ShortCircuit(commands[i], now);
        }

        return outcomes;
    });

    private Task<IReadOnlyList<Outcome>> WriteAsync(IReadOnlyList<Command> commands, CancellationToken token)
    {
        var proposal = new Proposal(commands);
        bool isFirst;
        lock (_lock)
        {
            _queue.Enqueue(proposal);
            isFirst = !_isBusy;
            _isBusy = true;
        }

        if (isFirst)
        {
            _ = ReplicateQueuedAsync();
        }

        return proposal.Task.WaitAsync(token);
    }

    /// <summary>Runs on whatever thread has something to do: that of the first caller, and later the one that applies the
    /// entries.</summary>
    private async Task ReplicateQueuedAsync()
    {
        while (TakeBatch())
        {
            await ReplicateAsync();
            for (int yields = 0; yields < MaxYields && QueueLength > 0 && ThreadPool.PendingWorkItemCount > 0; yields++)
            {
                await Task.Yield();
            }
        }
    }

    private bool TakeBatch()
    {
        _inFlight.Clear();
        int commands = 0;
        lock (_lock)
        {
            while (commands < MaxCommandsPerEntry && _queue.TryDequeue(out Proposal? next))
            {
                _inFlight.Add(next);
                commands += next.Commands.Count;
            }

            return _isBusy = _inFlight.Count > 0;
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReplicateAsync()
    {
        long startedAt = time.GetTimestamp();
        bool mayBeLogged = false;
        try
        {
            long term = raft.Term;
            CancellationToken leading = raft.LeadershipToken;
            await CatchUpAsync(term);
            Entry entry = jobs.Read(_createEntry ??= CreateEntry);
            byte[] content = entry.ToByteArray();
            leading.ThrowIfCancellationRequested();
            var proposed = new ProposedEntry();
            using CancellationTokenRegistration end = leading.UnsafeRegister(
                static proposed => ((ProposedEntry)proposed!).TrySetException(new LeaderLostException(mayBeLogged: true)),
                proposed);
            mayBeLogged = true;
            if (replicator.StreamsToQuorum)
            {
                log.Append(term, content, proposed);
                replicator.Send();
            }
            else
            {
                await raft.ReplicateAsync(term, content, proposed, leading);
            }

            Outcome[] outcomes = await proposed.Task;
            LogMetrics.Commit.Record(time.GetElapsedTime(startedAt).TotalSeconds);
            Invariant.That(outcomes.Length == entry.Commands.Count, "each command has one outcome");
            int next = entry.Commands is [{ HasJumpMs: true }, ..] ? 1 : 0;
            foreach (Proposal proposal in _inFlight)
            {
                proposal.TrySetResult(new ArraySegment<Outcome>(outcomes, next, proposal.Commands.Count));
                next += proposal.Commands.Count;
            }
        }
        catch (Exception error)
        {
            var lost = error as LeaderLostException ?? new LeaderLostException(mayBeLogged, error);
            _inFlight.ForEach(proposal => proposal.TrySetException(lost));
        }
    }

    /// <summary>Waits until the entries of earlier leaders are applied. Until then, this node does not know which leases exist,
    /// or what time it is.</summary>
    /// <exception cref="LeaderLostException">This node is not, or no longer, the leader.</exception>
    private async ValueTask CatchUpAsync(long term)
    {
        if (Volatile.Read(ref _caughtUpTerm) == term)
        {
            return;
        }

        CancellationToken leading = raft.LeadershipToken;
        try
        {
            leading.ThrowIfCancellationRequested();
            await applier.WaitAsync(log.LastIndex, leading);
            Volatile.Write(ref _caughtUpTerm, term);
        }
        catch (Exception error) when (error is OperationCanceledException or LogFailedException)
        {
            throw new LeaderLostException(mayBeLogged: false, error);
        }
    }

    private Entry CreateEntry(JobTables tables)
    {
        var entry = new Entry();
        foreach (Proposal proposal in _inFlight)
        {
            for (int i = 0; i < proposal.Commands.Count; i++)
            {
                entry.Commands.Add(proposal.Commands[i]);
                LegacyKeys.Resolve(tables, proposal.Commands[i]);
            }
        }

        clock.Stamp(entry, tables, mayMoveLeases: voters.Supports(LogProtocol.TimeJumps));
        return entry;
    }

    private static bool HasPulls(IReadOnlyList<Command> commands)
    {
        for (int i = 0; i < commands.Count; i++)
        {
            if (commands[i].KindCase is Command.KindOneofCase.Pull or Command.KindOneofCase.Lease)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Gets the outcomes of its commands.</summary>
    private sealed class Proposal(IReadOnlyList<Command> commands)
        : TaskCompletionSource<IReadOnlyList<Outcome>>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public IReadOnlyList<Command> Commands => commands;
    }
}

/// <summary>The leader is gone, or this node is not the leader.</summary>
internal sealed class LeaderLostException(bool mayBeLogged, Exception? cause = null)
    : Exception("the leader is gone", cause)
{
    /// <summary>False if the commands were certainly not written, so that no other leader can have them.</summary>
    public bool MayBeLogged => mayBeLogged;
}
