using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Text;
using JobNode.Protocol;

namespace JobNode.Jobs.Snapshots;

/// <summary>
/// A point-in-time view of the state, and its serialization. Taking a snapshot copies no jobs. It can then be written in the
/// background while the state machine keeps applying entries, and holds the old value of each record that changes before its
/// turn.
/// </summary>
internal sealed class JobSnapshot : IDisposable
{
    /// <summary>Fewer old values are not worth a read of their own.</summary>
    private const int MinSavedSlots = SnapshotSection.PageSize / 8;

    private readonly SnapshotHeader _header;
    private readonly SnapshotSection[] _sections;
    private readonly Omission _omitted;

    /// <param name="tables">The state.</param>
    /// <param name="origin">The fields of the header that the state does not determine, such as the cluster.</param>
    /// <param name="isBackup">Whether to leave out the secret jobs.</param>
    public JobSnapshot(JobTables tables, SnapshotHeader? origin = null, bool isBackup = false)
    {
        tables.Jobs.CheckCounts();
        _omitted = isBackup ? Omission.OfSecretJobs(tables) : Omission.None;
        Summary = (tables.Jobs.Count - _omitted.Jobs, tables.Checksum - _omitted.Checksum);
        _header = new SnapshotHeader(origin ?? new())
        {
            LastTimeMs = tables.LastTimeMs,
            DifferentResults = tables.DifferentResults,
            Digest = Summary.Checksum.ToBytes(),
            Jobs = (uint)Summary.Jobs,
            Pulls = (uint)tables.Deliveries.Pulls.Records.Count,
            Batches = (uint)(tables.Batches.Count - _omitted.Batches.Count),
            Runs = (uint)tables.Runs.Count,
            LastRun = tables.Runs.LastNumber,
            Labels = (uint)(tables.Labels.Records.Count - _omitted.Jobs),
            Leases = (uint)tables.Deliveries.Leases.Records.Count,
            RetryShiftMs = tables.Deliveries.Leases.Retries.ShiftMs,
            ProofPoints = (uint)tables.Jobs.Proofs.Points.Count,
            FirstPendingSequence = tables.Queues.Pending.FirstSequence,
            Tombstones = (uint)tables.Jobs.Tombstones.Records.Count,
            FirstTombstone = tables.Jobs.Tombstones.First,
            Config = tables.Config.IsEmpty ? null : tables.Config.Current,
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
        _sections =
        [
            new SnapshotSection([_header]),
            ToSection(tables.Jobs.Records.Freeze(), tables.Jobs.Keys.Freeze()),
            ToSection(tables.Deliveries.Pulls.Records.Freeze(), pull => new SnapshotPull
            {
                Key = pull.Key.ToBytes(),
                TimeMs = pull.TimeMs,
                Sequence = pull.Sequence,
                FirstSequence = pull.FirstJob,
                Jobs = pull.JobCount,
                Kind = pull.Kind,
                Client = pull.Consumer <= maxConsumers ? pull.Consumer : 0U,
            }),
            ToSection(tables.Batches.Records.Freeze(), tables.Batches.Saved.Freeze(), tables.Batches.Saved.Freeze()),
            ToSection(tables.Runs.Records.Freeze(), run => run.ToState()),
            ToSection(tables.Labels.Records.Freeze(), tables.Labels.LongNames.Freeze(), tables.Runs.Records.Freeze()),
            ToSection(tables.Deliveries.Leases.Records.Freeze(), lease => lease.ToMessage()),
            ToSection(tables.Jobs.Proofs.Points.Freeze(), point => new SnapshotProofPoint
            {
                Job = point.Job.ToBytes(),
                Position = point.Position,
                Digest = point.Digest.ToBytes(),
                Previous = point.Previous,
                Count = (uint)point.Count,
            }),
            ToSection(tables.Jobs.Tombstones.Records.Freeze(), tombstone => tombstone.ToMessage()),
        ];
    }

    /// <summary>The job count and the state checksum.</summary>
    public (int Jobs, UInt128 Checksum) Summary { get; }

    /// <summary>The memory of the old values that it holds.</summary>
    public long SavedBytes => _sections.Sum(section => section.SavedBytes);

    /// <summary>In the order of the file. Each can be written only once.</summary>
    public IReadOnlyList<SnapshotSection> Sections => _sections;

    /// <summary>Runs an action while the state does not change. Set it if another thread changes the state.</summary>
    public Action<Action> ReadExclusively { get; set; } = read => read();

    /// <summary>Writes one section after another, however many old values pile up meanwhile.</summary>
    public void Write(Stream destination)
    {
        foreach (SnapshotSection section in _sections)
        {
            while (!section.IsWritten)
            {
                section.WritePage(destination);
            }
        }
    }

    public void Dispose() => Array.ForEach(_sections, section => section.Dispose());

    /// <summary>Deserializes and validates a snapshot.</summary>
    /// <exception cref="InvalidDataException">The data is corrupt or is not a snapshot.</exception>
    /// <exception cref="NewerDataException">The snapshot needs a newer version.</exception>
    public static JobTables Read(Stream source) => SnapshotReader.Parse(source, SnapshotReader.Read);

    /// <summary>Reads only the header, which every version can.</summary>
    /// <exception cref="InvalidDataException">The header is corrupt, or the data is not a snapshot.</exception>
    public static SnapshotHeader ReadHeader(Stream source) =>
        SnapshotReader.Parse(source, input => input.ReadMessage(SnapshotHeader.Parser));

    /// <summary>Lazily takes the items of a table, a page per exclusive read.</summary>
    /// <param name="items">The table.</param>
    /// <param name="join">Adds what an item refers to in other tables. It runs during the read.</param>
    private IEnumerable<TRow> TakeAll<T, TRow>(FrozenTable<T> items, Func<int, T, TRow> join)
        where T : struct, ITableItem
    {
        var page = new List<TRow>();
        int next = 0;
        while (next < items.SlotCount)
        {
            page.Clear();
            ReadExclusively(TakePage);
            foreach (TRow row in page)
            {
                yield return row;
            }
        }

        // The order of the items does not matter, so old values go first, which frees their memory.
        void TakePage()
        {
            if (items.SavedSlots.Count >= MinSavedSlots)
            {
                Array.ForEach([.. items.SavedSlots.Take(SnapshotSection.PageSize)], Take);
                return;
            }

            for (int end = Math.Min(next + SnapshotSection.PageSize, items.SlotCount); next < end; next++)
            {
                Take(next);
            }
        }

        void Take(int slot)
        {
            T item = items.Take(slot);
            if (item.Key != UInt128.Zero)
            {
                page.Add(join(slot, item));
            }
        }
    }

    private SnapshotSection ToSection<T>(FrozenTable<T> items, Func<T, IMessage> toMessage)
        where T : struct, ITableItem => new(TakeAll(items, (_, item) => item).Select(toMessage), items);

    private SnapshotSection ToSection(FrozenTable<JobRecord> jobs, FrozenTable<KeyRecord> keys) =>
        new(ToMessages(jobs, keys), jobs, keys);

    private SnapshotSection ToSection(FrozenTable<Label> labels, FrozenTable<LongName> longNames, FrozenTable<Run> runs) =>
        new(ToMessages(labels, longNames, runs), labels, longNames, runs);

    private SnapshotSection ToSection(
        FrozenTable<BatchRecord> batches, FrozenTable<SavedTotals> saved, FrozenTable<SavedTotals> index) =>
        new(ToMessages(batches, saved, index), batches, saved, index);

    private IEnumerable<IMessage> ToMessages(FrozenTable<JobRecord> jobs, FrozenTable<KeyRecord> keys)
    {
        var message = new JobMessage();
        return TakeAll(jobs, (_, job) => (Job: job, Key: job.KeySlot == 0 ? default : keys.Take(job.KeySlot - 1)))
            .Where(row => !row.Job.IsSecret || _omitted.Jobs == 0)
            .Select(row => message.Of(row.Job, row.Key));
    }

    private IEnumerable<IMessage> ToMessages(FrozenTable<Label> labels, FrozenTable<LongName> longNames, FrozenTable<Run> runs)
    {
        // Labels share their runs, whose old values could otherwise be released only after the last label.
        ulong[] runNumbers = new ulong[runs.SlotCount];
        foreach ((int slot, ulong number) in TakeAll(runs, (slot, run) => (slot, run.Number)))
        {
            runNumbers[slot] = number;
        }

        foreach ((Label label, TextOverflow overflow) in TakeAll(labels, (_, label) => (label, TakeOverflow(label))))
        {
            if (_omitted.Batches.Contains(label.Batch))
            {
                continue;
            }

            yield return new SnapshotLabel
            {
                Job = label.Job.ToBytes(),
                Name = label.Name.ToString(overflow),
                BatchKey = label.Batch.ToBytes(),
                Sequence = label.Sequence,
                Run = label.Run.Exists ? runNumbers[label.Run.Index] : 0,
            };
        }

        TextOverflow TakeOverflow(in Label label) =>
            label.LongNameSlot == 0 ? default : longNames.Take(label.LongNameSlot - 1).Overflow;
    }

    /// <param name="batches">The batches.</param>
    /// <param name="saved">Their saved totals.</param>
    /// <param name="index">A second view of those, in which to find the slots of each batch.</param>
    private IEnumerable<IMessage> ToMessages(
        FrozenTable<BatchRecord> batches, FrozenTable<SavedTotals> saved, FrozenTable<SavedTotals> index)
    {
        ILookup<UInt128, int> slots = TakeAll(index, (slot, totals) => (totals.Batch, Slot: slot))
            .ToLookup(row => row.Batch, row => row.Slot);
        foreach ((BatchRecord batch, SavedTotals[] parts) in
            TakeAll(batches, (_, batch) => (batch, slots[batch.Key].Select(saved.Take).ToArray())))
        {
            if (_omitted.Batches.Contains(batch.Key))
            {
                continue;
            }

            var message = new SnapshotBatch
            {
                Key = batch.Key.ToBytes(),
                Name = batch.Name.ToString(batch.NameOverflow),
                Next = batch.NextSequence,
            };
            Array.ForEach(parts, part => part.AddTo(message));
            yield return message;
        }
    }
}
