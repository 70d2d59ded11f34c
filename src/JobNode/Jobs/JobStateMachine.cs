using Google.Protobuf;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// The replicated state machine: applies log entries and returns outcomes and events. It uses no clock, randomness, I/O or locks,
/// so the same log yields the same outcomes and the same <see cref="JobTables.Checksum"/> on every node. Rejections are ordinary
/// outcomes; an invariant violation fails the log, which restarts the node.
/// </summary>
/// <param name="maxJobs">Capacity, including finished jobs that are still retained. Must be the same on all nodes.</param>
internal sealed class JobStateMachine(int maxJobs = Limits.MaxJobs)
{
    /// <summary>The newest protocol whose commands and job fields these rules know.</summary>
    public const uint Protocol = 19;

    private const int CommandsPerPrefetch = 128;

    /// <summary>The version that introduced <see cref="Protocol"/>.</summary>
    public static readonly Version ProtocolVersion = new(0, 36);

    private static readonly Outcome _success = new();

    private readonly JobPrefetcher _prefetcher = new();

    /// <summary>Events emitted so far by the entry being applied.</summary>
    private List<JobEvent> _events = [];

    /// <summary>The enqueue rules of the entry being applied.</summary>
    private EnqueueRules _enqueues = null!;
    private Action<JobEventKind, UInt128>? _onEnqueued;

    /// <summary>The current state. Replaced when a snapshot is installed.</summary>
    public JobTables Tables { get; set; } = new();

    /// <summary>What the last entry has done. The next one overwrites it.</summary>
    public JobTally Tally { get; } = new();

    /// <summary>Grows by one with each result that is dequeued or leased, but not when a response is repeated.</summary>
    private ulong DeliverySequence => Tables.Queues.Pulled.Next + Tables.Deliveries.Leases.Active.Next;

    public ApplyResult Apply(Entry entry)
    {
        Tally.Clear();
        ulong cancelledBefore = Tables.Queues.Cancelled.Next;
        var outcomes = new Outcome[entry.Commands.Count];
        _events = new List<JobEvent>(outcomes.Length);
        _onEnqueued ??= OnEnqueued;
        _enqueues = new EnqueueRules(Tables, maxJobs, _onEnqueued);
        for (int i = 0; i < outcomes.Length; i++)
        {
            if (i % CommandsPerPrefetch == 0)
            {
                PrefetchJobs(entry, first: i);
            }

            outcomes[i] = Apply(Tables.LegacyRules.Restrict(entry.Commands[i]), entry.TimeMs);
        }

        Tally.Cancelled = (long)(Tables.Queues.Cancelled.Next - cancelledBefore);
        return new ApplyResult(outcomes, _events);
    }

    /// <summary>Prefetches the jobs that the scheduler's commands name, from this command on.</summary>
    private void PrefetchJobs(Entry entry, int first)
    {
        Span<UInt128> ids = stackalloc UInt128[Math.Min(CommandsPerPrefetch, entry.Commands.Count - first)];
        int count = 0;
        for (int i = first; i < first + ids.Length; i++)
        {
            if ((entry.Commands[i].Complete ?? entry.Commands[i].Checkpoint) is { } chain)
            {
                ids[count] = chain.Id.ToUInt128();
                count++;
            }
        }

        _prefetcher.Load(Tables, ids[..count]);
    }

    private Outcome Apply(Command command, long timeMs)
    {
        // A job field that this version does not know would be ignored, and this voter would silently diverge.
        if (command.Protocol > Protocol)
        {
            throw new NewerDataException();
        }

        Tables.LastTimeMs = Math.Max(Tables.LastTimeMs, timeMs);
        Tables.LegacyRules.RuleOutOldKeys();
        return command.KindCase switch
        {
            Command.KindOneofCase.Enqueue => _enqueues.Apply(command.Enqueue, hasProof: false, HashKind.Sha512),
            Command.KindOneofCase.EnqueueWithProof => _enqueues.Apply(command.EnqueueWithProof, hasProof: true, HashKind.Sha512),
            Command.KindOneofCase.EnqueueWithHash =>
                _enqueues.Apply(command.EnqueueWithHash, command.EnqueueWithHash.HasProof, command.EnqueueWithHash.Hash),
            Command.KindOneofCase.EnqueueFile => _enqueues.Apply(
                command.EnqueueFile, command.EnqueueFile.HasProof, command.EnqueueFile.Hash, command.EnqueueFile.SourceKey),
            Command.KindOneofCase.EnqueueFiles => _enqueues.Apply(command.EnqueueFiles),
            Command.KindOneofCase.AddSender => Result(Tables.SenderRules.Add(command.AddSender)),
            Command.KindOneofCase.RemoveSender => Result(Tables.SenderRules.Remove(command.RemoveSender)),
            Command.KindOneofCase.BeginRun => Result(Tables.SenderRules.BeginRun(command.BeginRun)),
            Command.KindOneofCase.FinishRun => Tables.SenderRules.FinishRun(command.FinishRun),
            Command.KindOneofCase.Supersede => Tables.SenderRules.Supersede(command.Supersede),
            Command.KindOneofCase.BeginSending => Result(Tables.SenderRules.BeginSending(command.BeginSending)),
            Command.KindOneofCase.Replace => Tables.SenderRules.Replace(command.Replace),
            Command.KindOneofCase.FinishSending => Tables.SenderRules.FinishSending(command.FinishSending),
            Command.KindOneofCase.Complete => SchedulerResult(Complete(command.Complete)),
            Command.KindOneofCase.Checkpoint => SchedulerResult(SetProgress(command.Checkpoint, isRecall: false)),
            Command.KindOneofCase.Recall => Result(SetProgress(command.Recall, isRecall: true)),
            Command.KindOneofCase.Pull => Deliver(command.Pull),
            Command.KindOneofCase.Lease => Deliver(command.Lease.Pull, command.Lease.DurationMs),
            Command.KindOneofCase.Acknowledgement => Acknowledge(command),
            Command.KindOneofCase.Nack => Nack(command.Nack, goesAhead: false),
            Command.KindOneofCase.NackAhead => Nack(command.NackAhead, goesAhead: true),
            Command.KindOneofCase.Cancel => Result(Cancel(JobId.From(command.Cancel), command)),
            Command.KindOneofCase.CancelBatch => CancelBatch(command.CancelBatch, command),
            Command.KindOneofCase.Change => Change(command),
            Command.KindOneofCase.Pause => Result(Tables.Pauses.Add(command.Pause)),
            Command.KindOneofCase.Resume => Result(Tables.Pauses.Remove(command.Resume)),
            Command.KindOneofCase.Expire => Tables.Expire(command.Expire),
            Command.KindOneofCase.ExpireShort => Tables.ExpireShort(command.ExpireShort, sparesChains: false),
            Command.KindOneofCase.ExpireSparingChains => Tables.ExpireShort(command.ExpireSparingChains, sparesChains: true),
            Command.KindOneofCase.EvictCancelled => Tables.EvictCancelled(command.EvictCancelled),
            Command.KindOneofCase.Bury => Tables.Bury(command.Bury, sparesChains: false),
            Command.KindOneofCase.BurySparingChains => Tables.Bury(command.BurySparingChains, sparesChains: true),
            Command.KindOneofCase.ExpireTombstones => Tables.ExpireTombstones(command.ExpireTombstones),
            Command.KindOneofCase.ChangeRules => Result(Tables.Config.Apply(command.ChangeRules, Tables.LastTimeMs)),
            Command.KindOneofCase.Quarantine => OnQuarantine(Tables.Quarantines.Add(command.Quarantine, Tables.LastTimeMs)),
            Command.KindOneofCase.Release => OnQuarantine(Tables.Quarantines.Release(command.Release)),
            Command.KindOneofCase.RewindClock => Tables.RewindClock(timeMs),
            Command.KindOneofCase.JumpMs => ApplyClockJump(command.JumpMs),
            Command.KindOneofCase.NameClients => Result(Tables.LegacyRules.NameClients(command.NameClients)),
            Command.KindOneofCase.UseFairLimits => Result(Tables.LegacyRules.UseFairLimits()),
            _ => throw new NewerDataException(),
        };
    }

    private static Outcome Result(Code code) => new() { Code = code };

    /// <summary>The scheduler gets an outcome for every job, and only reads its code, so the successes share one.</summary>
    private static Outcome SchedulerResult(Code code) => code == Code.Ok ? _success : Result(code);

    /// <summary>
    /// Completes a job. The first result wins: a second one yields Duplicate if it matches and DifferentResult otherwise.
    /// </summary>
    private Code Complete(ChainState command)
    {
        if (!Tables.Jobs.Records.TryFind(command.Id.ToUInt128(), out int slot))
        {
            return Code.UnknownJob;
        }

        JobRecord job = Tables.Jobs[slot];
        Digest512 result = Digest512.From(command.Digest.Span);
        switch (job.State)
        {
            case JobState.Cancelled:
                return Code.AlreadyFinished;
            case JobState.Completed or JobState.Pulled when job.Digest == result:
                return Code.Duplicate;
            case JobState.Completed or JobState.Pulled:
                Tables.DifferentResults++;
                return Code.DifferentResult;
        }

        Tables.Jobs.Transition(slot, job with
        {
            Digest = result,
            Done = job.Iterations,
            FinishedMs = Tables.LastTimeMs,
            State = JobState.Completed,
        });
        Tally.CompletedAfterMs.Add(Math.Max(0, Tables.LastTimeMs - job.EnqueuedMs));
        Emit(JobEventKind.Finished, job.Id);
        return Code.Ok;
    }

    /// <summary>Sets a pending job's progress. A checkpoint may only move it forward, and a recall only backward.</summary>
    private Code SetProgress(ChainState command, bool isRecall)
    {
        if (!Tables.Jobs.Records.TryFind(command.Id.ToUInt128(), out int slot))
        {
            return Code.UnknownJob;
        }

        ref readonly JobRecord job = ref Tables.Jobs[slot];
        if (job.State != JobState.Pending)
        {
            return Code.AlreadyFinished;
        }

        bool movesBackward = command.Done < job.Done;
        bool movesForward = command.Done > job.Done && command.Done < job.Iterations;
        bool isAllowed = isRecall ? movesBackward : movesForward;
        if (!isAllowed)
        {
            return Code.Stale;
        }

        Tables.Jobs.SetProgress(slot, Digest512.From(command.Digest.Span), command.Done);
        if (isRecall)
        {
            Emit(JobEventKind.Recalled, job.Id);
        }

        return Code.Ok;
    }

    /// <summary>Requeues the results of expired leases, then applies the pull.</summary>
    private Outcome Deliver(Pull pull, uint? leaseMs = null)
    {
        Invariant.That(pull.Top is >= 1 and <= Limits.MaxJobsPerCommand, "a pull is within its limit");
        Invariant.That(pull.Key.ToUInt128() != UInt128.Zero, "a pull has a key");
        Invariant.That(leaseMs is null or (>= 1 and <= Limits.MaxLeaseMs), "a lease is within its limit");
        Tables.Deliveries.Pulls.TrimEmpty(Tables.LastTimeMs);
        if (Tables.Deliveries.ExpireLeases(Tables.LastTimeMs))
        {
            Emit(JobEventKind.Requeued, default);
        }

        ulong before = DeliverySequence;
        Outcome outcome = Tables.Deliveries.Deliver(pull, leaseMs, Tables.LastTimeMs);
        Tally.Delivered += (long)(DeliverySequence - before);
        return outcome;
    }

    private Outcome Acknowledge(Command command)
    {
        HashSet<(UInt128, int)> parts = Tables.Lists.FindPartsToCollect(command.Acknowledgement);
        ulong before = DeliverySequence;
        int leasedBefore = Tables.Deliveries.Leases.Records.Count;
        Outcome outcome = Tables.Deliveries.Acknowledge(command, Tables.LastTimeMs);

        // A leased result has been counted. Any other is delivered now: 'results --pull' reads a list, and then acknowledges it.
        int leased = leasedBefore - Tables.Deliveries.Leases.Records.Count;
        Tally.Delivered += (long)(DeliverySequence - before) - leased;
        foreach ((UInt128 batch, int clientNumber) in parts)
        {
            Tables.Lists.MarkIfCollected(batch, clientNumber);
        }

        return outcome;
    }

    private Outcome Nack(Nack command, bool goesAhead)
    {
        Outcome outcome = Tables.Deliveries.Nack(command, goesAhead, Tables.LastTimeMs);
        if (outcome.Jobs.Count > 0 && command.DelayMs == 0)
        {
            Emit(JobEventKind.Requeued, default);
        }

        return outcome;
    }

    private Outcome ApplyClockJump(long jumpMs)
    {
        Invariant.That(jumpMs > 0, "time jumps forward");
        Tables.Deliveries.Pulls.ShiftLeases(Tables.LastTimeMs, jumpMs);
        Tables.Deliveries.Leases.ShiftRetries(jumpMs);
        return new Outcome();
    }

    /// <summary>Cancels up to <c>Max</c> pending jobs of a batch. A lower count in the outcome means that none remain.</summary>
    private Outcome CancelBatch(CancelBatch command, Command request)
    {
        Invariant.That(command.Max is >= 1 and <= Limits.MaxJobsPerCommand, "a cancellation is within its limit");
        if (Tables.Batches.Find(command.BatchKey.ToUInt128()) is not { } batch)
        {
            return Result(Code.UnknownBatch);
        }

        var outcome = new Outcome();
        ulong sequence = 0;
        while (outcome.Changed < command.Max && batch.Jobs.TryNext(sequence, out sequence, out int slot, JobState.Pending))
        {
            Cancel(new JobId(Tables.Jobs[slot].Id), request);
            outcome.Changed++;
        }

        return outcome;
    }

    /// <summary>Applies a bulk change, skipping jobs that are no longer pending.</summary>
    /// <returns>The number of jobs now in the requested state, not the number modified, so a retry has the same
    /// outcome.</returns>
    private Outcome Change(Command request)
    {
        Invariant.That(request.Change.Jobs.Count <= Limits.MaxJobsPerCommand, "a change is within its limit");
        Invariant.That(request.Change.Priority <= Limits.MaxPriority, "the priority is within bounds");
        var outcome = new Outcome();
        foreach (ByteString id in request.Change.Jobs)
        {
            if (Change(request, JobId.From(id)))
            {
                outcome.Changed++;
            }
        }

        return outcome;
    }

    /// <returns>Whether the job is now in the requested state.</returns>
    private bool Change(Command request, JobId id)
    {
        Change command = request.Change;
        if (command.Kind == ChangeKind.Cancel)
        {
            return Cancel(id, request) == Code.Ok;
        }

        if (!Tables.Jobs.Records.TryFind(id.Value, out int slot) || Tables.Jobs[slot].State != JobState.Pending)
        {
            return false;
        }

        JobRecord job = Tables.Jobs[slot];
        PauseLevel level = command.ByOperator ? PauseLevel.Operator : PauseLevel.Owner;
        if (command.Kind == ChangeKind.Priority)
        {
            if (job.Priority == (int)command.Priority && job.IsGlobalPriority == command.IsGlobalPriority)
            {
                return true;
            }

            Tables.Jobs.SetPriority(slot, (int)command.Priority, command.IsGlobalPriority);
        }
        else if (job.IsChangedBy(command, level))
        {
            Tables.Jobs.SetPauseLevel(slot, command.Kind == ChangeKind.Pause ? level : PauseLevel.None);
        }
        else
        {
            return job.IsPaused == (command.Kind == ChangeKind.Pause);
        }

        Emit(JobEventKind.Changed, id.Value);
        return true;
    }

    /// <summary>Cancels a pending job. Idempotent: cancelling it again also returns Ok, unless it was secret.</summary>
    private Code Cancel(JobId id, Command request)
    {
        if (!Tables.Jobs.TryFindSlot(id.Value, request, out int slot))
        {
            return Code.UnknownJob;
        }

        JobRecord job = Tables.Jobs[slot];
        if (job.State == JobState.Pending)
        {
            Tables.Queues.Cancellations.Add(Tables.Queues.Cancelled.Next, request.Caller);
            Tables.Jobs.Transition(slot, job with { State = JobState.Cancelled, FinishedMs = Tables.LastTimeMs });
            Emit(JobEventKind.Finished, job.Id);
        }

        // The tombstone has no digest, but tells the job's sender that it has not merely been lost.
        if (job.IsSecret)
        {
            Tables.Jobs.Bury(slot, Tables.LastTimeMs);
            return Code.Ok;
        }

        return job.State is JobState.Pending or JobState.Cancelled ? Code.Ok : Code.AlreadyFinished;
    }

    private Outcome OnQuarantine(bool isChanged)
    {
        if (!isChanged)
        {
            return Result(Code.Duplicate);
        }

        Emit(JobEventKind.QuarantineChanged, default);
        return Result(Code.Ok);
    }

    private void OnEnqueued(JobEventKind kind, UInt128 id)
    {
        Tally.Enqueued++;
        if (kind == JobEventKind.AddedCompleted)
        {
            Tally.CompletedAfterMs.Add(0);
        }

        Emit(kind, id);
    }

    private void Emit(JobEventKind kind, UInt128 id)
    {
        // Subscribers read new jobs through a cursor, so consecutive Added events are coalesced.
        bool isCoalesced = kind == JobEventKind.Added && _events.Count > 0 && _events[^1].Kind == JobEventKind.Added;
        if (!isCoalesced)
        {
            _events.Add(new JobEvent(kind, new JobId(id)));
        }
    }
}
