using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Snapshots;

/// <summary>Rebuilds the state from a <see cref="JobSnapshot"/>, and validates it.</summary>
internal static class SnapshotReader
{
    public static T Parse<T>(Stream source, Func<MessageReader, T> read)
    {
        try
        {
            return read(new MessageReader(source));
        }
        catch (Exception error) when (error is InvalidProtocolBufferException or InvariantException or EndOfStreamException)
        {
            throw new InvalidDataException($"this is not a snapshot, or it is corrupt: {error.Message}", error);
        }
    }

    public static JobTables Read(MessageReader input)
    {
        var tables = new JobTables();
        SnapshotHeader header = input.ReadMessage(SnapshotHeader.Parser);
        NewerDataException.ThrowIfNewer(Version.TryParse(header.NeededVersion, out Version? needed) ? needed : null);
        Require(header.Jobs <= Limits.MaxJobs, "too many jobs");
        tables.LastTimeMs = RequireTime(header.LastTimeMs);
        tables.DifferentResults = header.DifferentResults;
        tables.LegacyRules.RestoreFrom(header);
        tables.Quarantines.Restore(header.Quarantined);
        tables.Config.Restore(header.Config ?? new());
        foreach (Pause pause in header.Pauses)
        {
            tables.Pauses.Restore(pause);
        }

        foreach (Sender sender in header.Senders)
        {
            Require(tables.Senders.Add(sender) == Code.Ok, "the senders are invalid");
        }

        RestoreClients(tables, header);
        RestoreQueues(tables, header);
        List<UInt128> secretJobs = [];
        for (uint remaining = header.Jobs; remaining > 0; remaining--)
        {
            if (RestoreJob(tables, input) is { IsSecret: true } job)
            {
                secretJobs.Add(job.Id);
            }
        }

        tables.Jobs.IndexRestored();
        RestorePulls(tables, header, input);
        RestoreLabels(tables, header, input);
        tables.Queues.IndexRestored();
        secretJobs.ForEach(id => tables.Jobs.IndexIfSecret(tables.Jobs.Records.Find(id)));
        RestoreLeases(tables, header, input);
        RestoreProofs(tables, header, input);
        RestoreTombstones(tables.Jobs.Tombstones, header, input);
        Require(
            tables.Batches.ByKey.Values.All(batch => batch.Parts.Values.All(part => part.Retained > 0)),
            "an owner of a batch has no jobs in it");
        bool isIntact = header.Nacks is { } nacks
            ? tables.Checksum == nacks.Digest.ToUInt128() && tables.ChecksumWithoutNacks == header.Digest.ToUInt128()
            : tables.Checksum == header.Digest.ToUInt128();
        Require(isIntact, "the digest does not match");
        return tables;
    }

    private static void RestoreQueues(JobTables tables, SnapshotHeader header)
    {
        foreach (QueueRange range in header.Queues)
        {
            Require(range.Number < QueueIndex.Count, "a queue number is out of bounds");
            int index = QueueIndex.FromNumber((int)range.Number);
            SequenceQueue queue = tables.QueueAt(index) ?? tables.Queues.Pending.GetOrCreate(index);
            queue.BeginRestore(range.First, range.Next);
        }

        tables.Queues.Pending.FirstSequence = header.FirstPendingSequence;
    }

    private static void RestorePulls(JobTables tables, SnapshotHeader header, MessageReader input)
    {
        Dictionary<uint, string> consumers = header.Consumers.ToDictionary(known => known.Client + 1, known => known.Name);
        for (uint remaining = header.Pulls; remaining > 0; remaining--)
        {
            SnapshotPull pull = input.ReadMessage(SnapshotPull.Parser);
            Require(pull.Kind is >= PullKind.Taken and <= PullKind.Ended, "the kind of a pull is unknown");
            ushort consumer = tables.Deliveries.Pulls.Consumers.Acquire(consumers.GetValueOrDefault(pull.Client));

            // The time is not range-checked: a clock correction shifts a lease's expiry by an arbitrary amount.
            var record = new PullRecord(
                pull.Key.ToUInt128(), pull.TimeMs, pull.Sequence, pull.FirstSequence, pull.Jobs, pull.Kind, consumer);
            Require(tables.Deliveries.Pulls.Restore(record), "a pull has an invalid sequence number");
        }

        tables.Deliveries.Pulls.Records.BuildIndex();
    }

    private static void RestoreLeases(JobTables tables, SnapshotHeader header, MessageReader input)
    {
        tables.Deliveries.Leases.Retries.ShiftMs = header.Nacks?.RetryShiftMs ?? header.RetryShiftMs;
        for (uint remaining = header.Leases; remaining > 0; remaining--)
        {
            var lease = LeaseRecord.From(input.ReadMessage(SnapshotLease.Parser));
            Require(tables.Deliveries.Leases.Restore(lease), "a lease has no result, or an invalid sequence number");
        }
    }

    private static void RestoreProofs(JobTables tables, SnapshotHeader header, MessageReader input)
    {
        for (uint remaining = header.ProofPoints; remaining > 0; remaining--)
        {
            SnapshotProofPoint point = input.ReadMessage(SnapshotProofPoint.Parser);
            var digest = Digest512.From(point.Digest.Span);
            tables.Jobs.Proofs.Points.Restore(
                new ProofPoint(point.Job.ToUInt128(), point.Position, point.Previous, digest, (int)point.Count));
        }

        tables.Jobs.Proofs.Points.BuildIndex();
    }

    private static void RestoreTombstones(Tombstones tombstones, SnapshotHeader header, MessageReader input)
    {
        tombstones.BeginRestore(header.FirstTombstone, header.Tombstones);
        for (uint remaining = header.Tombstones; remaining > 0; remaining--)
        {
            var tombstone = Tombstone.From(input.ReadMessage(SnapshotTombstone.Parser));
            Require(tombstones.Restore(tombstone), "a tombstone has an invalid sequence number");
        }
    }

    private static void RestoreClients(JobTables tables, SnapshotHeader header)
    {
        foreach (ClientName client in header.Clients)
        {
            tables.Clients.Add((int)client.Client, client.Name);
        }

        foreach (CancelledRange run in header.Cancellations)
        {
            tables.Queues.Cancellations.Add(run.First, run.Caller);
        }
    }

    private static void RestoreLabels(JobTables tables, SnapshotHeader header, MessageReader input)
    {
        for (uint remaining = header.Batches; remaining > 0; remaining--)
        {
            SnapshotBatch batch = input.ReadMessage(SnapshotBatch.Parser);
            Require(batch.Times.All(times => IsTime(times.LastEnqueuedMs)), "the time of a batch is out of bounds");
            tables.Batches.Restore(batch);
        }

        tables.Runs.LastNumber = header.LastRun;
        Dictionary<ulong, RunSlot> runSlots = new() { [0] = RunSlot.None };
        for (uint remaining = header.Runs; remaining > 0; remaining--)
        {
            RunState run = input.ReadMessage(RunState.Parser);
            RunSlot slot = tables.Runs.Add(run);
            Require(runSlots.TryAdd(run.Number, slot), "two runs have the same number");
        }

        int jobSlot = -1;
        for (uint remaining = header.Labels; remaining > 0; remaining--)
        {
            input.ReadFields();
            Require(runSlots.TryGetValue(input.Varint(SnapshotLabel.RunFieldNumber), out RunSlot runSlot), "a run is unknown");
            var record = new Label
            {
                Job = input.Bytes(SnapshotLabel.JobFieldNumber).ToUInt128(),
                Batch = input.Bytes(SnapshotLabel.BatchKeyFieldNumber).ToUInt128(),
                Sequence = input.Varint(SnapshotLabel.SequenceFieldNumber),
                Run = runSlot,
            };
            jobSlot = tables.Jobs.Records.FindAdjacent(jobSlot, 1, record.Job);
            ReadOnlySpan<byte> name = input.Bytes(SnapshotLabel.NameFieldNumber);
            bool isRestored = jobSlot >= 0 && tables.Labels.Restore(record, name, jobSlot, tables.Jobs[jobSlot]);
            Require(isRestored, "a label has no job, or an invalid sequence number in its batch");
        }

        tables.Labels.Records.BuildIndex();
        tables.Labels.LongNames.BuildIndex();
        tables.Runs.IndexRestored();
    }

    private static JobRecord RestoreJob(JobTables tables, MessageReader input)
    {
        input.ReadFields();
        var state = (JobState)input.Varint(Job.StateFieldNumber);
        ulong priority = input.Varint(Job.PriorityFieldNumber);
        ulong clientNumber = input.Varint(Job.ClientFieldNumber);
        var function = (HashKind)input.Varint(Job.HashFieldNumber);
        ulong done = input.Varint(Job.DoneFieldNumber);
        ulong iterations = input.Varint(Job.IterationsFieldNumber);
        Require(state is >= JobState.Pending and <= JobState.Cancelled, "a job's state is invalid");
        Require(Enum.IsDefined(function), "a job's function is unknown");
        Require(priority <= Limits.MaxPriority, "a priority is out of bounds");
        Require(clientNumber < (uint)tables.LegacyRules.MaxClients, "a client is out of bounds");
        Require(done >= 1 && done <= iterations, "a job's progress is out of bounds");
        var record = new JobRecord
        {
            Id = input.Bytes(Job.IdFieldNumber).ToUInt128(),
            Digest = Digest512.From(input.Bytes(Job.DigestFieldNumber)),
            Done = done,
            Iterations = iterations,
            EnqueuedMs = RequireTime((long)input.Varint(Job.EnqueuedMsFieldNumber)),
            FinishedMs = RequireTime((long)input.Varint(Job.FinishedMsFieldNumber)),
            Sequence = input.Varint(Job.SequenceFieldNumber),
            State = state,
            Function = function,
            Priority = (int)priority,
            ClientNumber = (ushort)clientNumber,
            IsGlobalPriority = input.Varint(Job.IsGlobalPriorityFieldNumber) != 0,
            HasProof = input.Varint(Job.HasProofFieldNumber) != 0,
            IsSecret = input.Varint(Job.IsSecretFieldNumber) != 0,
            PauseLevel = ReadPauseLevel(input),
        };
        UInt128 key = input.Bytes(Job.KeyFieldNumber).ToUInt128();
        UInt128 fingerprint = input.Bytes(Job.FingerprintFieldNumber).ToUInt128();
        Require(tables.Jobs.Restore(record, key, fingerprint), "a job has an invalid sequence number");
        return record;
    }

    private static PauseLevel ReadPauseLevel(MessageReader input)
    {
        if (input.Varint(Job.IsPausedFieldNumber) == 0)
        {
            return PauseLevel.None;
        }

        return input.Varint(Job.IsPausedByOperatorFieldNumber) == 0 ? PauseLevel.Owner : PauseLevel.Operator;
    }

    private static void Require(bool condition, string reason)
    {
        if (!condition)
        {
            throw new InvalidDataException($"the snapshot is corrupt: {reason}");
        }
    }

    private static long RequireTime(long unixMs)
    {
        Require(IsTime(unixMs), "a time is out of bounds");
        return unixMs;
    }

    private static bool IsTime(long unixMs) => unixMs is >= 0 and <= Limits.MaxTimeMs;
}
