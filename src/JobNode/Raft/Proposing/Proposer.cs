using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Protocol;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Legacy;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Raft.Proposing;

/// <summary>Appends commands to the leader's log with group commit. One entry is in flight at a time, and commands that arrive
/// meanwhile share the next one, so a hundred callers cost one message and one sync.</summary>
internal sealed class Proposer(
    RaftNode raft,
    RaftLog log,
    LogApplier applier,
    Replicator replicator,
    ReplicatedJobs jobs,
    VoterSet voters,
    ProtocolFloor floor,
    EntryClock clock,
    AdmissionControl admission,
    EvictionNotices notices,
    DataMigrations migrations,
    ObserverLoop observers,
    TimeProvider time)
{
    private const int MaxCommandsPerEntry = 4_096;

    /// <summary>
    /// The usual limit on the scheduler's commands in one entry. It bounds the latency that they add for a client, whose command
    /// waits for at most two such entries: the one in flight, and its own.
    /// </summary>
    public const int BackgroundCommandsPerEntry = 1_024;

    /// <summary>An entry with this many of the scheduler's commands is part of a flood.</summary>
    private const int MinFloodWeight = BackgroundCommandsPerEntry / 4;

    /// <summary>
    /// An entry costs the voters as much as ten commands. So while requests are queued on the thread pool, the proposer yields up
    /// to this many times to let their commands join the next entry. A fixed delay would also slow down an idle node.
    /// </summary>
    private const int MaxYields = 8;

    /// <summary>Guards the two queues and <see cref="_isBusy"/>.</summary>
    private readonly Lock _lock = new();
    private readonly Queue<Proposal> _queue = new();
    private readonly Queue<Proposal> _background = new();

    /// <summary>The proposals in the entry being replicated. Owned by the replication loop.</summary>
    private readonly List<Proposal> _inFlight = [];

    /// <summary>Their commands.</summary>
    private readonly List<Command> _commands = [];
    private bool _isBusy;

    /// <summary>Whether the last entry left background commands behind.</summary>
    private bool _hasBacklog;
    private int _lastBackgroundWeight;
    private int _lastForegroundWeight;

    /// <summary>The latest term in which this node, as leader, has applied all entries of earlier terms.</summary>
    private long _caughtUpTerm = -1;

    private Func<JobTables, NextEntry>? _createEntry;

    /// <summary>The number of proposals waiting for an entry.</summary>
    public int QueueLength => _queue.Count + _background.Count;

    /// <returns>The outcome of each command, once it is committed and applied locally.</returns>
    /// <exception cref="LeaderLostException">This node is not, or no longer, the leader.</exception>
    public Task<IReadOnlyList<Outcome>> ProposeAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
        HasPulls(commands) ? WriteUnlessIdleAsync(commands, token) : WriteAsync(commands, token);

    /// <summary>
    /// Like <see cref="ProposeAsync"/>, for the scheduler. Its commands keep their order, but those of clients overtake them,
    /// because an overloaded leader can be a hundred thousand results behind. They are enumerated only when their turn comes.
    /// </summary>
    public Task<IReadOnlyList<Outcome>> ProposeInBackgroundAsync(IEnumerable<Command> commands) =>
        AddAsync(_background, commands);

    /// <summary>Serves idle pulls, which would not change the state, as reads. Polling clients would otherwise fill the
    /// log.</summary>
    private async Task<IReadOnlyList<Outcome>> WriteUnlessIdleAsync(IReadOnlyList<Command> commands, CancellationToken token)
    {
        await CatchUpAsync(raft.Term).AsTask().WaitAsync(token);
        Outcome?[] idle = FindIdle(commands);
        int count = idle.Count(outcome => outcome is not null);
        if (count == 0)
        {
            return await WriteAsync(commands, token);
        }

        if (count == commands.Count)
        {
            return await ReadIdlePullsAsync(commands, token);
        }

        Command[] pulls = [.. commands.Where((_, i) => idle[i] is not null)];
        IReadOnlyList<Outcome>[] both = await Task.WhenAll(
            WriteRestAsync(commands, idle, token), ReadIdlePullsAsync(pulls, token));
        var pullOutcomes = new Queue<Outcome>(both[1]);
        Outcome[] outcomes = [.. both[0]];
        for (int i = 0; i < outcomes.Length; i++)
        {
            if (idle[i] is not null)
            {
                outcomes[i] = pullOutcomes.Dequeue();
            }
        }

        return outcomes;
    }

    private async Task<IReadOnlyList<Outcome>> ReadIdlePullsAsync(IReadOnlyList<Command> pulls, CancellationToken token)
    {
        // Only the check after the read barrier is linearizable: it sees every write acknowledged before the request.
        bool isLeader = await raft.ReadBarrierAsync(token);
        Outcome?[] idle = isLeader ? FindIdle(pulls) : new Outcome?[pulls.Count];
        if (idle.Contains(null))
        {
            return await WriteRestAsync(pulls, idle, token);
        }

        return idle!;
    }

    /// <summary>Writes the commands that have no outcome yet, and returns the outcomes of all. It needs at least one.</summary>
    private async Task<IReadOnlyList<Outcome>> WriteRestAsync(
        IReadOnlyList<Command> commands, Outcome?[] known, CancellationToken token)
    {
        Command[] rest = [.. commands.Where((_, i) => known[i] is null)];
        var written = new Queue<Outcome>(await WriteAsync(rest, token));
        var outcomes = new Outcome[known.Length];
        for (int i = 0; i < outcomes.Length; i++)
        {
            outcomes[i] = known[i] ?? written.Dequeue();
        }

        return outcomes;
    }

    /// <summary>Returns the outcome of each idle pull, and null for every other command.</summary>
    private Outcome?[] FindIdle(IReadOnlyList<Command> commands) => jobs.Read(tables =>
    {
        long now = clock.NowMs(tables);
        var outcomes = new Outcome?[commands.Count];
        for (int i = 0; i < outcomes.Length; i++)
        {
            outcomes[i] = new PullPreview(tables, now).ShortCircuit(commands[i]);
        }

        return outcomes;
    });

    private Task<IReadOnlyList<Outcome>> WriteAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
        AddAsync(_queue, commands).WaitAsync(token);

    private Task<IReadOnlyList<Outcome>> AddAsync(Queue<Proposal> queue, IEnumerable<Command> commands)
    {
        var proposal = new Proposal(commands);
        bool isFirst;
        lock (_lock)
        {
            queue.Enqueue(proposal);
            isFirst = !_isBusy;
            _isBusy = true;
        }

        if (isFirst)
        {
            _ = ReplicateQueuedAsync();
        }

        return proposal.Task;
    }

    /// <summary>The replication loop. It has no thread of its own: it starts on the first caller's, and continues on whichever
    /// applies the previous entry.</summary>
    private async Task ReplicateQueuedAsync()
    {
        while (TakeQueued())
        {
            await ReplicateAsync();
            for (int yields = 0; yields < MaxYields && IsWorthYielding(); yields++)
            {
                await Task.Yield();
            }
        }
    }

    private bool IsWorthYielding() => !_hasBacklog && QueueLength > 0 && ThreadPool.PendingWorkItemCount > 0;

    private bool TakeQueued()
    {
        _inFlight.Clear();
        _commands.Clear();
        lock (_lock)
        {
            // If the last entry held many of the scheduler's results and no client command, leave the results out of this one, so
            // that a waiting client commits sooner. This never happens twice in a row, so the results cannot starve.
            bool isFlood = _lastBackgroundWeight >= MinFloodWeight && _lastForegroundWeight == 0;
            bool isInterruption = isFlood && _queue.Count > 0;

            // Put the scheduler's results first, so that pulls in the same entry can return them. Their limit grows with the
            // clients' share of the last entry, so that completions keep up with bulk enqueues.
            int backgroundLimit = Math.Clamp(_lastForegroundWeight, BackgroundCommandsPerEntry, MaxCommandsPerEntry);
            _lastBackgroundWeight = isInterruption ? 0 : Take(_background, backgroundLimit);
            _lastForegroundWeight = Take(_queue, MaxCommandsPerEntry);
            _hasBacklog = _background.Count > 0;
            _isBusy = _inFlight.Count > 0;
            return _isBusy;
        }
    }

    /// <summary>Moves proposals into the next entry until their weight reaches a limit, and returns that weight.</summary>
    private int Take(Queue<Proposal> queue, int limit)
    {
        int weight = 0;
        while (weight < limit && queue.TryDequeue(out Proposal? next))
        {
            try
            {
                weight += Command.WeightOf(next.Commands);
                _commands.AddRange(next.Commands);
                _inFlight.Add(next);
            }
            catch (Exception error)
            {
                // Enumerating the commands runs the caller's code. If that ended the loop, nothing would start it again.
                next.TrySetException(ReportFailure(error, mayBeLogged: false));
            }
        }

        return weight;
    }

    private async ValueTask ReplicateAsync()
    {
        long startedAt = time.GetTimestamp();
        bool mayBeLogged = false;
        try
        {
            long term = raft.Term;
            CancellationToken leading = raft.LeadershipToken;
            await CatchUpAsync(term);

            // A leader that has just started would delete a chain, only because it does not know yet that it may continue it.
            if (!floor.IsReached || (!voters.Negotiated.IsCompleted && _commands.Exists(CancelledChains.MayContinue)))
            {
                await voters.Negotiated.WaitAsync(leading);
            }

            _createEntry ??= CreateEntry;
            NextEntry next = jobs.Read(_createEntry);
            while (next.Eviction is { } eviction)
            {
                leading.ThrowIfCancellationRequested();
                await CommitAsync(next.Entry, term, leading);
                notices.OnEvicted(eviction.Reason);
                next = jobs.Read(_createEntry);
            }

            leading.ThrowIfCancellationRequested();
            mayBeLogged = true;
            Outcome[] outcomes = await CommitAsync(next.Entry, term, leading);
            LogMetrics.Commit.Record(time.GetElapsedTime(startedAt).TotalSeconds);
            CompleteInFlight(next.Admitted?.Join(outcomes) ?? outcomes);
        }
        catch (Exception error)
        {
            LeaderLostException lost = ReportFailure(error, mayBeLogged);
            _inFlight.ForEach(proposal => proposal.TrySetException(lost));
        }
    }

    /// <summary>Whether an election, a shutdown or a failed disk explains the error. DotNext disposes of its queues on stepping
    /// down, and a failed log is reported when it restarts the node.</summary>
    public static bool IsExpected(Exception error) => RaftNode.IsRaftError(error)
        || error is LeaderLostException or OperationCanceledException or ObjectDisposedException or LogFailedException;

    /// <summary>Logs the error if it is a bug, and returns the exception that makes the callers retry.</summary>
    private LeaderLostException ReportFailure(Exception error, bool mayBeLogged)
    {
        if (!IsExpected(error))
        {
            observers.LogFailure("propose a log entry", error);
        }

        return error as LeaderLostException ?? new LeaderLostException(mayBeLogged, error);
    }

    private async ValueTask<Outcome[]> CommitAsync(Entry entry, long term, CancellationToken leading)
    {
        byte[] content = entry.ToByteArray();
        var proposed = new ProposedEntry { Commands = CanApplyUnparsed(entry) ? entry : null };
        using CancellationTokenRegistration onStepDown = leading.UnsafeRegister(
            static proposed => ((ProposedEntry)proposed!).TrySetException(new LeaderLostException(mayBeLogged: true)), proposed);
        if (replicator.StreamsToQuorum)
        {
            log.Append(term, content, proposed);
            replicator.Send();
        }
        else
        {
            await raft.ReplicateAsync(term, content, proposed, leading);
        }

        return await proposed.Task;
    }

    /// <summary>Gives each proposal its part of the entry's outcomes. Those of the leader's own commands come first.</summary>
    private void CompleteInFlight(Outcome[] outcomes)
    {
        int next = outcomes.Length;
        foreach (Proposal proposal in _inFlight)
        {
            next -= proposal.Commands.Count;
        }

        foreach (Proposal proposal in _inFlight)
        {
            proposal.TrySetResult(new ArraySegment<Outcome>(outcomes, next, proposal.Commands.Count));
            next += proposal.Commands.Count;
        }
    }

    /// <summary>Waits until the entries of earlier terms are applied. Until then, this node knows neither the current leases nor
    /// the log time.</summary>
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

    private NextEntry CreateEntry(JobTables tables)
    {
        var entry = new Entry();
        floor.StopOldVoters(entry);
        migrations.AddDue(entry, tables);

        AdmittedCommands? admitted = null;
        Eviction? eviction = null;
        if (admission.SurelyFit(tables, _commands))
        {
            entry.Commands.Add(_commands);
        }
        else if (admission.MakeRoom(tables, _commands) is { } needed)
        {
            eviction = needed;
            entry.Commands.Add(eviction.Command);
        }
        else
        {
            admitted = admission.Admit(tables, _commands);
            entry.Commands.Add(admitted.Logged);
        }

        CommandPreparer.Prepare(tables, entry, voters.Protocol);
        clock.Stamp(entry, tables);
        return new NextEntry(entry, eviction, admitted);
    }

    /// <summary>Whether applying the entry keeps no reference to its commands, so that they need no copy.</summary>
    private static bool CanApplyUnparsed(Entry entry)
    {
        for (int i = 0; i < entry.Commands.Count; i++)
        {
            if (entry.Commands[i] is { NewJob: null, EnqueueFiles: null, Complete: null, Checkpoint: null })
            {
                return false;
            }
        }

        return true;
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

    /// <param name="Entry">The entry to log.</param>
    /// <param name="Eviction">Set if the entry evicts old jobs to make room. The proposals then wait for a later entry.</param>
    /// <param name="Admitted">Which of the proposed commands were admitted or refused; null if they were not checked one by
    /// one.</param>
    private readonly record struct NextEntry(Entry Entry, Eviction? Eviction, AdmittedCommands? Admitted);

    /// <summary>One caller's commands. Completes with their outcomes.</summary>
    private sealed class Proposal(IEnumerable<Command> commands)
        : TaskCompletionSource<IReadOnlyList<Outcome>>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public IReadOnlyList<Command> Commands => field ??= commands as IReadOnlyList<Command> ?? [.. commands];
    }
}

/// <summary>The leader is unreachable, or the node that was addressed is no longer the leader.</summary>
internal sealed class LeaderLostException(bool mayBeLogged, Exception? cause = null)
    : Exception("the leader is gone", cause)
{
    /// <summary>Whether the commands may have been appended. If they were not, no later leader can commit them.</summary>
    public bool MayBeLogged => mayBeLogged;
}
