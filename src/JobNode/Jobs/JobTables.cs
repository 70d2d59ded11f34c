using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The replicated state: the objects that own its tables, and the few operations that span several of them.</summary>
internal sealed class JobTables
{
    public JobTables()
    {
        var records = new Table<JobRecord>();
        Batches = new BatchStore(Clients);
        Runs = new Runs(Batches);
        Labels = new Labels(Clients, Batches, Runs);
        Queues = new JobQueues(records, Clients, Batches, Labels);
        SecretBatches = new SecretBatches(Batches);
        Jobs = new JobStore(records, Queues, Clients, Labels, SecretBatches);
        Deliveries = new Deliveries(Jobs, Queues, Clients, Batches, Labels);
        SenderRules = new SenderRules(this);
        Lists = new Lists(this);
        Capacity = new Capacity(this);
        Footprint = new Footprint(this);
        LegacyRules = new LegacyRules(this);
    }

    public JobStore Jobs { get; }

    public JobQueues Queues { get; }

    public BatchStore Batches { get; }

    public SecretBatches SecretBatches { get; }

    public Runs Runs { get; }

    public Labels Labels { get; }

    public Deliveries Deliveries { get; }

    public Clients Clients { get; } = new();

    public Pauses Pauses { get; } = new();

    public Senders Senders { get; } = new();

    public SenderRules SenderRules { get; }

    public Lists Lists { get; }

    public Quarantines Quarantines { get; } = new();

    public ConfigStore Config { get; } = new();

    public Capacity Capacity { get; }

    public Footprint Footprint { get; }

    public LegacyRules LegacyRules { get; }

    /// <summary>The latest applied timestamp, in Unix ms. Monotonic except for <see cref="RewindClock"/>.</summary>
    public long LastTimeMs { get; set; }

    /// <summary>The number of times a job was completed again with a conflicting result.</summary>
    public ulong DifferentResults { get; set; }

    /// <summary>
    /// A hash of everything that affects future outcomes. It excludes the log index, so equal states have equal checksums even if
    /// they were built from different logs.
    /// </summary>
    public UInt128 Checksum => Jobs.Checksum + Batches.Records.Checksum + Runs.Records.Checksum + Labels.Checksum
        + Deliveries.Checksum + Clients.Checksum + Senders.Checksum + Config.Checksum
        + HashScalars() + Queues.Pending.UpdateChecksum() + HashQueues(UsedSharedQueues);

    /// <summary>The <see cref="Checksum"/> of a version that reads a backup of this state, but skips its nacks.</summary>
    public UInt128 ChecksumWithoutNacks => Checksum - Deliveries.Leases.NackChecksum;

    /// <summary>When the oldest pull that is still retained was applied; null if there is none.</summary>
    public long? OldestPullMs => Deliveries.Pulls.Oldest?.TimeMs;

    /// <summary>When the oldest cancelled job that is still retained was cancelled; null if there is none.</summary>
    public long? OldestCancellationMs =>
        Queues.TryFindExpired(JobState.Cancelled, long.MaxValue, out int job) ? Jobs[job].FinishedMs : null;

    /// <summary>Like <see cref="OldestCancellationMs"/>, but leaves out the long chains.</summary>
    public long? OldestShortCancellationMs =>
        Queues.TryFindExpired(JobState.Cancelled, long.MaxValue, out int job, skipHidden: true) ? Jobs[job].FinishedMs : null;

    /// <summary>The time since the oldest pull or cancellation that is still retained; 0 if there is none.</summary>
    public long HistoryMs => LastTimeMs - Math.Min(OldestPullMs ?? LastTimeMs, OldestCancellationMs ?? LastTimeMs);

    public Holdings Holdings => Config.Holdings
        | (Jobs.Count > 0 ? Holdings.Jobs : Holdings.None)
        | (Pauses.All.Count > 0 ? Holdings.Pauses : Holdings.None);

    /// <summary>This stays true once all jobs have expired.</summary>
    public bool HasEverHadJobs =>
        Jobs.Count > 0 || Queues.Completed.Next > 0 || Queues.Pulled.Next > 0 || Queues.Cancelled.Next > 0;

    /// <summary>The indexes of all queues that are part of the state.</summary>
    public IEnumerable<int> UsedQueues => Queues.Pending.Used.Concat(UsedSharedQueues);

    private IEnumerable<int> UsedSharedQueues =>
        Enumerable.Range(PendingQueue.QueueCount, QueueIndex.SharedCount).Where(index => QueueAt(index)!.Next > 0);

    public UInt128 RecomputeChecksum() => Jobs.RecomputeChecksum() + Batches.Records.RecomputeChecksum()
        + Runs.Records.RecomputeChecksum() + Labels.RecomputeChecksum() + Deliveries.RecomputeChecksum()
        + Clients.Checksum + Senders.Checksum + Config.Checksum + HashScalars() + HashQueues(UsedQueues);

    /// <summary>Returns the queue at a <see cref="QueueIndex"/>, or null for a pending queue that does not exist.</summary>
    public SequenceQueue? QueueAt(int index) => (index - PendingQueue.QueueCount) switch
    {
        < 0 => Queues.Pending[index],
        0 => Queues.Completed,
        1 => Queues.Pulled,
        2 => Queues.Cancelled,
        3 => Deliveries.Pulls.NonEmpty,
        4 => Deliveries.Pulls.Empty,
        _ => Deliveries.Leases.Active,
    };

    /// <summary>Returns the results that a pull could take if it were logged now.</summary>
    public ResultFilter FilterOf(UInt128 batch, Owner? owner) => Deliveries.FilterOf(batch, LegacyRules.Restrict(owner));

    /// <summary>Returns what a batch lists, or a client's part if one is named. Empty if it has no such jobs.</summary>
    public IEnumerable<Listing> ListingsOf(UInt128 key, string? client)
    {
        if (Batches.Find(key) is not { } batch)
        {
            return [];
        }

        RunTotals? runs = Runs.TotalsOf(key, client);
        if (client is null)
        {
            return [new Listing(batch.Totals, runs)];
        }

        return Clients.NumbersOf(client).Select(batch.Parts.GetValueOrDefault).OfType<BatchTotals>()
            .Select(part => new Listing(part, runs));
    }

    /// <summary>Reads a page of the keys of the batches that have jobs or senders: a client's, or all if that is null.</summary>
    public (UInt128[] Keys, UInt128? Next) ReadBatchKeys(string? client, UInt128 first, int limit)
    {
        IEnumerable<UInt128>[] indexes;
        if (client is null)
        {
            indexes = [Batches.Index.From(first), Senders.Batches.From(first)];
        }
        else
        {
            int[] numbers = Clients.NumbersOf(client);
            indexes = [.. numbers.Select(number => Batches.Index.From(first, number)), Senders.Batches.From(first, client)];
        }

        UInt128[] keys = [.. indexes.SelectMany(index => index.Take(limit + 1)).Distinct().Order()];
        return keys.Length > limit ? (keys[..limit], keys[limit]) : (keys, null);
    }

    /// <summary>Evicts expired jobs in this order: pulled jobs, cancelled jobs, tombstones, unpulled results.</summary>
    public Outcome Expire(Expire command)
    {
        Invariant.That(command.Max is >= 1 and <= Limits.MaxJobsPerCommand, "an expiry is within its limit");
        int budget = Deliveries.ExpirePulled(command.FinishedBeforeMs, (int)command.Max);
        return ExpireOthersThanPulled(command, budget, sparesChains: false);
    }

    /// <summary>Like <see cref="Expire"/>, but spares the pulled jobs that are long, and long chains if asked to.</summary>
    public Outcome ExpireShort(ExpireShort command, bool sparesChains)
    {
        Expire expire = command.Expire;
        Invariant.That(expire.Max is >= 1 and <= Limits.MaxJobsPerCommand, "an expiry is within its limit");
        int budget = Deliveries.ExpireShort(command.FirstPull, expire.FinishedBeforeMs, (int)expire.Max);
        return ExpireOthersThanPulled(expire, budget, sparesChains);
    }

    /// <summary>Like <see cref="Expire"/>, but spares all jobs.</summary>
    public Outcome ExpireTombstones(Expire command)
    {
        Invariant.That(command.Max is >= 1 and <= Limits.MaxJobsPerCommand, "an expiry is within its limit");
        Jobs.Tombstones.Expire(command.FinishedBeforeMs, (int)command.Max);
        return new Outcome();
    }

    /// <summary>Evicts the oldest cancelled jobs. Unlike <see cref="Expire"/>, it spares pulled jobs of the same age.</summary>
    public Outcome EvictCancelled(uint max)
    {
        Invariant.That(max is >= 1 and <= Limits.MaxJobsPerCommand, "an eviction is within its limit");
        for (uint left = max; left > 0 && Queues.Cancelled.TryNext(0, out _, out int slot); left--)
        {
            Jobs.Evict(slot);
        }

        return new Outcome();
    }

    /// <summary>Like <see cref="EvictCancelled"/>, but a retry still finds the jobs' keys, and their batches stay.</summary>
    public Outcome Bury(Bury command, bool sparesChains)
    {
        Invariant.That(command.Max is >= 1 and <= Limits.MaxJobsPerCommand, "a burial is within its limit");
        ulong cursor = command.First;
        uint left = command.Max;
        while (left > 0 && Queues.Cancelled.TryStep(isBackward: false, ref cursor, out int slot, JobState.None, sparesChains))
        {
            left--;
            if (MayBury(slot))
            {
                Jobs.Bury(slot, Jobs[slot].FinishedMs);
            }
        }

        return new Outcome();
    }

    /// <summary>
    /// Whether a cancelled job may be evicted early. A client's last one in a batch may not: the batch could be forgotten with
    /// it, and a list of the jobs that are added later would pass for complete.
    /// </summary>
    public bool MayBury(int slot) => Batches.Find(Labels.BatchOf(Jobs[slot].Id)) is not { } batch
        || batch.Parts[Jobs[slot].ClientNumber][JobState.Cancelled] > 1;

    public bool HasExpired(Expire command) => OldestPullMs < command.FinishedBeforeMs || HasExpiredOthersThanPulled(command);

    public bool HasExpiredOthersThanPulled(Expire command) => OldestCancellationMs < command.FinishedBeforeMs
        || Jobs.Tombstones.OldestMs < command.FinishedBeforeMs
        || Queues.TryFindExpired(JobState.Completed, command.UnpulledBeforeMs, out _);

    /// <summary>Sets the clock back and clamps all timestamps to the new time. Leases keep their remaining duration.</summary>
    public Outcome RewindClock(long timeMs)
    {
        Deliveries.Pulls.RewindClock(timeMs, aheadMs: LastTimeMs - timeMs);
        Deliveries.Leases.RewindClock(timeMs, aheadMs: LastTimeMs - timeMs);
        Jobs.RewindClock(timeMs);
        Batches.RewindClock(timeMs);
        Quarantines.RewindClock(timeMs);
        LastTimeMs = timeMs;
        return new Outcome();
    }

    private Outcome ExpireOthersThanPulled(Expire command, int budget, bool sparesChains)
    {
        while (budget > 0 && Queues.TryFindExpired(JobState.Cancelled, command.FinishedBeforeMs, out int slot, sparesChains))
        {
            Jobs.Evict(slot);
            budget--;
        }

        budget = Jobs.Tombstones.Expire(command.FinishedBeforeMs, budget);
        Deliveries.ExpireUnpulled(command.UnpulledBeforeMs, budget);
        return new Outcome();
    }

    private UInt128 HashScalars()
    {
        StateHash hash = new StateHash(StateHash.ItemKind.Scalars).Add((ulong)LastTimeMs).Add(DifferentResults);
        if (Runs.LastNumber != 0)
        {
            hash = hash.Add(Runs.LastNumber);
        }

        hash = Quarantines.AddTo(hash);
        return LegacyRules.FinishScalars(hash) ?? hash.Add(Queues.Pending.FirstSequence).Add(Pauses.Checksum).Finish();
    }

    private UInt128 HashQueues(IEnumerable<int> indexes) =>
        indexes.Aggregate(UInt128.Zero, (sum, index) => sum + QueueIndex.Hash(index, QueueAt(index)!));
}
