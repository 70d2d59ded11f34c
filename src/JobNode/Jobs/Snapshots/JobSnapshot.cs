using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Snapshots;

/// <summary>
/// A point-in-time view of the state, and its serialization. Taking a snapshot copies only counters and chunk lists, not jobs. It
/// can then be written in the background while the state machine keeps applying entries. Until it is disposed, the tables
/// copy every chunk that they change.
/// </summary>
internal sealed class JobSnapshot : IDisposable
{
    private readonly List<IDisposable> _views = [];
    private readonly SnapshotHeader _header;

    /// <summary>The messages that follow the header, generated lazily during the write.</summary>
    private readonly IEnumerable<IMessage>[] _sections;

    /// <param name="tables">The state.</param>
    /// <param name="origin">The fields of the header that the state does not determine, such as the cluster.</param>
    public JobSnapshot(JobTables tables, SnapshotHeader? origin = null)
    {
        tables.Jobs.CheckCounts();
        _header = new SnapshotHeader(origin ?? new())
        {
            LastTimeMs = tables.LastTimeMs,
            DifferentResults = tables.DifferentResults,
            Digest = tables.Checksum.ToBytes(),
            Jobs = (uint)tables.Jobs.Count,
            Pulls = (uint)tables.Deliveries.Pulls.Records.Count,
            Batches = (uint)tables.Batches.Count,
            Runs = (uint)tables.Runs.Count,
            LastRun = tables.Runs.LastNumber,
            Labels = (uint)tables.Labels.Records.Count,
            Leases = (uint)tables.Deliveries.Leases.Records.Count,
            ProofPoints = (uint)tables.Jobs.Proofs.Points.Count,
            FirstPendingSequence = tables.Queues.Pending.FirstSequence,
        };
        _header.Quarantined.Add(tables.Quarantines.All);
        _header.Queues.Add(tables.UsedQueues.Select(index => new QueueRange
        {
            Number = (uint)QueueIndex.ToNumber(index),
            First = tables.QueueAt(index)!.First,
            Next = tables.QueueAt(index)!.Next,
        }));
        _header.Pauses.Add(tables.Pauses.All);
        _header.Senders.Add(tables.Senders.All);
        _header.Clients.Add(
            tables.Clients.All.Select(account => new ClientName { Client = (uint)account.Number, Name = account.Name }));
        _header.Cancellations.Add(tables.Queues.Cancellations.All);
        _header.Consumers.Add(tables.Deliveries.Pulls.Consumers.All);
        tables.LegacyRules.WriteTo(_header);

        int maxConsumers = tables.LegacyRules.MaxClients;
        FrozenChunks<KeyRecord> keys = Freeze(tables.Jobs.Keys);
        FrozenChunks<LongName> longNames = Freeze(tables.Labels.LongNames);
        FrozenChunks<Run> runs = Freeze(tables.Runs.Records);
        var message = new JobMessage();
        _sections =
        [
            ToMessages(Freeze(tables.Jobs.Records), job => message.Of(job, job.KeySlot == 0 ? default : keys[job.KeySlot - 1])),
            ToMessages(Freeze(tables.Deliveries.Pulls.Records), pull => new SnapshotPull
            {
                Key = pull.Key.ToBytes(),
                TimeMs = pull.TimeMs,
                Sequence = pull.Sequence,
                FirstSequence = pull.FirstJob,
                Jobs = pull.JobCount,
                Kind = pull.Kind,
                Client = pull.Consumer <= maxConsumers ? pull.Consumer : 0U,
            }),
            ToMessages(Freeze(tables.Batches.Records), Freeze(tables.Batches.Saved)),
            ToMessages(Freeze(tables.Runs.Records), run => run.ToState()),
            ToMessages(Freeze(tables.Labels.Records), label => new SnapshotLabel
            {
                Job = label.Job.ToBytes(),
                Name = label.Name.ToString(label.LongNameSlot == 0 ? default : longNames[label.LongNameSlot - 1].Overflow),
                BatchKey = label.Batch.ToBytes(),
                Sequence = label.Sequence,
                Run = label.Run.Exists ? runs[label.Run.Index].Number : 0,
            }),
            ToMessages(Freeze(tables.Deliveries.Leases.Records), lease => new SnapshotLease
            {
                Job = lease.Job.ToBytes(),
                LeaseSequence = lease.Sequence,
                Deliveries = lease.Deliveries,
            }),
            ToMessages(Freeze(tables.Jobs.Proofs.Points), point => new SnapshotProofPoint
            {
                Job = point.Job.ToBytes(),
                Position = point.Position,
                Digest = point.Digest.ToBytes(),
                Previous = point.Previous,
                Count = (uint)point.Count,
            }),
        ];
    }

    /// <summary>The job count and the state checksum.</summary>
    public (int Jobs, UInt128 Checksum) Summary => ((int)_header.Jobs, _header.Digest.ToUInt128());

    /// <summary>Can be called only once, because it releases the items as it writes them.</summary>
    public void Write(Stream destination)
    {
        using var output = new CodedOutputStream(destination, bufferSize: 1 << 16, leaveOpen: true);
        foreach (IMessage message in _sections.SelectMany(section => section).Prepend(_header))
        {
            output.WriteMessage(message);
        }
    }

    public void Dispose() => _views.ForEach(view => view.Dispose());

    /// <summary>Deserializes and validates a snapshot.</summary>
    /// <exception cref="InvalidDataException">The data is corrupt or is not a snapshot.</exception>
    /// <exception cref="NewerDataException">The snapshot needs a newer version.</exception>
    public static JobTables Read(Stream source) => Parse(source, Read);

    /// <summary>Reads only the header, which every version can.</summary>
    /// <exception cref="InvalidDataException">The header is corrupt, or the data is not a snapshot.</exception>
    public static SnapshotHeader ReadHeader(Stream source) => Parse(source, input => input.ReadMessage(SnapshotHeader.Parser));

    private static T Parse<T>(Stream source, Func<MessageReader, T> read)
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

    private FrozenChunks<T> Freeze<T>(Table<T> table)
        where T : struct, ITableItem
    {
        FrozenChunks<T> view = table.Freeze();
        _views.Add(view);
        return view;
    }

    private static IEnumerable<IMessage> ToMessages<T>(FrozenChunks<T> items, Func<T, IMessage> toMessage)
        where T : struct, ITableItem => items.Consume().Select(toMessage);

    private static IEnumerable<IMessage> ToMessages(FrozenChunks<BatchRecord> batches, FrozenChunks<SavedTotals> saved)
    {
        ILookup<UInt128, int> slots = Enumerable.Range(0, saved.SlotCount).ToLookup(slot => saved[slot].Batch);
        foreach (IMessage message in ToMessages(batches, ToMessage))
        {
            yield return message;
        }

        SnapshotBatch ToMessage(BatchRecord batch)
        {
            var message = new SnapshotBatch
            {
                Key = batch.Key.ToBytes(),
                Name = batch.Name.ToString(batch.NameOverflow),
                Next = batch.NextSequence,
            };
            foreach (int slot in slots[batch.Key])
            {
                saved[slot].AddTo(message);
            }

            return message;
        }
    }

    private static JobTables Read(MessageReader input)
    {
        var tables = new JobTables();
        SnapshotHeader header = input.ReadMessage(SnapshotHeader.Parser);
        NewerDataException.ThrowIfNewer(Version.TryParse(header.NeededVersion, out Version? needed) ? needed : null);
        Require(header.Jobs <= Limits.MaxJobs, "too many jobs");
        tables.LastTimeMs = RequireTime(header.LastTimeMs);
        tables.DifferentResults = header.DifferentResults;
        tables.LegacyRules.RestoreFrom(header);
        tables.Quarantines.Restore(header.Quarantined);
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
        for (uint remaining = header.Jobs; remaining > 0; remaining--)
        {
            RestoreJob(tables, input);
        }

        tables.Jobs.IndexRestored();
        tables.LegacyRules.OnRestored();
        RestorePulls(tables, header, input);
        RestoreLabels(tables, header, input);
        tables.Queues.IndexRestored();
        RestoreLeases(tables, header, input);
        RestoreProofs(tables, header, input);
        Require(
            tables.Batches.ByKey.Values.All(batch => batch.Parts.Values.All(part => part.Retained > 0)),
            "an owner of a batch has no jobs in it");
        Require(tables.Checksum == header.Digest.ToUInt128(), "the digest does not match");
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
        for (uint remaining = header.Leases; remaining > 0; remaining--)
        {
            SnapshotLease lease = input.ReadMessage(SnapshotLease.Parser);
            var record = new LeaseRecord(lease.Job.ToUInt128(), lease.LeaseSequence, lease.Deliveries);
            Require(tables.Deliveries.RestoreLease(record), "a lease has no result, or an invalid sequence number");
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

    private static void RestoreClients(JobTables tables, SnapshotHeader header)
    {
        foreach (ClientName client in header.Clients)
        {
            tables.Clients.Add((int)client.Client, client.Name);
        }

        foreach (CancelledRun run in header.Cancellations)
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

    private static void RestoreJob(JobTables tables, MessageReader input)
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
            PauseLevel = ReadPauseLevel(input),
        };
        UInt128 key = input.Bytes(Job.KeyFieldNumber).ToUInt128();
        UInt128 fingerprint = input.Bytes(Job.FingerprintFieldNumber).ToUInt128();
        Require(tables.Jobs.Restore(record, key, fingerprint), "a job has an invalid sequence number");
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
