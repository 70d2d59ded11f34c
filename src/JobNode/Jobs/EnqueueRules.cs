using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Applies the enqueues of one log entry.</summary>
/// <param name="tables">The state.</param>
/// <param name="maxJobs">Its capacity.</param>
/// <param name="emit">Receives the event and the ID of each new job.</param>
internal sealed class EnqueueRules(JobTables tables, int maxJobs, Action<JobEventKind, UInt128> emit)
{
    /// <summary>With more, the first would leave the CPU cache before it is used.</summary>
    private const int PrefetchRows = 16;

    /// <summary>The usual outcomes, shared by all jobs.</summary>
    private static readonly Outcome Added = new();
    private static readonly Outcome AddedWithResult = new() { HasRowResult = true };

    /// <summary>Once a file is refused for lack of room, so is the rest of its run in this entry. A retry thus keeps the order.
    /// </summary>
    private Dictionary<ByteString, Outcome>? _refusedRuns;

    private Runs Runs => tables.Labels.Runs;

    public Outcome Apply(Job command, bool hasProof, HashKind function, ulong source = 0)
    {
        Outcome outcome = Apply(command, JobRow.Of(command), command.Name, hasProof, function, source);
        return outcome.HasRowResult ? new Outcome { Result = command.Result } : outcome;
    }

    public Outcome Apply(FileJobs files)
    {
        Job settings = files.Settings;
        ReadOnlySpan<JobRow> rows = JobRow.FromBytes(files.Rows.Span);
        Invariant.That(rows.Length == files.Count, "each file has a row");
        var outcome = new Outcome { Files = { Capacity = rows.Length } };
        for (int i = 0; i < rows.Length; i++)
        {
            if (i % PrefetchRows == 0)
            {
                Prefetch(rows.Slice(i, Math.Min(PrefetchRows, rows.Length - i)));
            }

            outcome.Files.Add(Apply(settings, rows[i], files.Names[i], settings.HasProof, settings.Hash, settings.SourceKey));
        }

        return outcome;
    }

    /// <summary>Each new job misses the CPU cache in three indexes. In a loop of their own, those misses overlap.</summary>
    private void Prefetch(ReadOnlySpan<JobRow> rows)
    {
        foreach (ref readonly JobRow row in rows)
        {
            tables.Jobs.Records.Prefetch(row.Id);
            tables.Labels.Records.Prefetch(row.Id);
            tables.Jobs.Keys.Prefetch(row.Key);
        }
    }

    /// <summary>
    /// Adds a job. A known ID or idempotency key yields Duplicate with the original job's ID, or KeyReused if the key matches but
    /// the body, iterations, priority, proof or function do not. A job with a source is a file, and replaces its earlier job if
    /// that was cancelled.
    /// </summary>
    private Outcome Apply(Job command, in JobRow row, string name, bool hasProof, HashKind function, ulong source)
    {
        Invariant.That(Enum.IsDefined(function), "the function is known");
        Invariant.That(command.Iterations is >= 1 and <= Limits.MaxIterations, "iterations are within bounds");
        Invariant.That(command.Priority <= Limits.MaxPriority, "the priority is within bounds");
        string owner = tables.Clients.Identify(command);
        var job = new JobRecord
        {
            Id = row.Id,
            Digest = row.Digest,
            Done = 1,
            Iterations = command.Iterations,
            EnqueuedMs = tables.LastTimeMs,
            State = JobState.Pending,
            Priority = (int)command.Priority,
            IsGlobalPriority = command.IsGlobalPriority,
            HasProof = hasProof,
            Function = function,
        };
        if (tables.Jobs.Records.Find(job.Id) >= 0)
        {
            return new Outcome { Code = Code.Duplicate, Id = job.Id.ToBytes() };
        }

        if (_refusedRuns?.GetValueOrDefault(command.Run) is { } refusal)
        {
            return refusal;
        }

        int run = Runs.Find(command.Run.ToUInt128(), command.BatchKey.ToUInt128(), owner);
        if (!command.Run.IsEmpty && (run < 0 || Runs[run].IsFinished))
        {
            return new Outcome { Code = Code.RunEnded };
        }

        // What has no name, such as a pipe, is not a file that a later run could send again.
        var label = new NewLabel(name, command.BatchKey.ToUInt128(), command.Batch, source, name == "" ? -1 : run);
        Outcome outcome = AddOrRepeat(command, row, job, label, owner);
        if (run >= 0 && outcome.Code is Code.ClientFull or Code.QueueFull)
        {
            (_refusedRuns ??= [])[command.Run] = outcome;
        }

        return outcome;
    }

    private Outcome AddOrRepeat(Job command, in JobRow row, in JobRecord job, NewLabel label, string owner)
    {
        var key = new KeyRecord(row.Key, row.Key == UInt128.Zero ? 0 : KeyRecord.FingerprintOf(job), job.Id);
        int replaced = -1;
        if (row.Key != UInt128.Zero && tables.Jobs.Keys.Find(key.Key) is >= 0 and int known)
        {
            if (tables.Jobs.Keys[known].Fingerprint != key.Fingerprint)
            {
                return new Outcome { Code = Code.KeyReused };
            }

            replaced = tables.Jobs.Records.Find(tables.Jobs.Keys[known].Job);
            ref readonly JobRecord original = ref tables.Jobs[replaced];
            if (label.Source == 0 || original.State != JobState.Cancelled
                || Runs.IsOvertaken(label.Run, tables.Labels.RunOf(original.Id)))
            {
                return Repeat(original, label, owner, wantsResult: row.HasResult || !command.Run.IsEmpty);
            }
        }

        if (FindRefusal(command, label.BatchKey) is { } refusal)
        {
            return refusal;
        }

        if (replaced >= 0)
        {
            tables.Jobs.Evict(replaced, isReplaced: true);
        }

        if (!tables.Capacity.TryMakeRoom(command, job.Weight, maxJobs))
        {
            return new Outcome { Code = Code.QueueFull };
        }

        // An eviction may have removed a run without a sender.
        return label.Run >= 0 && Runs[label.Run].Key == UInt128.Zero ? new Outcome { Code = Code.RunEnded }
            : Add(command, row, job, key, label, tables.Pauses.LevelFor(owner, label.BatchKey));
    }

    private Outcome? FindRefusal(Job command, UInt128 batch)
    {
        ClientAccount? client = tables.Clients.Find(command);
        return command.ClientJobsMax > 0 && client?.Outstanding >= command.ClientJobsMax ? new() { Code = Code.ClientFull }
            : client is null && tables.Clients.Count >= Limits.MaxClients ? new() { Code = Code.QueueFull, TooManyClients = true }
            : batch != UInt128.Zero && tables.Capacity.RefusesNewBatches && tables.Labels.FindBatch(batch) is null
                ? new() { Code = Code.TooManyBatches }
            : null;
    }

    /// <summary>
    /// A single iteration is complete, since the body has already been hashed. So is a job that comes with its result, unless it
    /// must be paused or the node that computed it is quarantined.
    /// </summary>
    private Outcome Add(Job command, in JobRow row, JobRecord job, KeyRecord key, NewLabel label, PauseLevel pause)
    {
        bool hasResult = row.HasResult && pause == PauseLevel.None && !tables.Quarantines.Contains(command.ComputedBy);
        job = hasResult || job.Iterations == 1
            ? job with { State = JobState.Completed, Done = job.Iterations, FinishedMs = tables.LastTimeMs }
            : job with { PauseLevel = pause };

        // Only now, because an eviction may have removed the client.
        job = job with
        {
            Client = (ushort)tables.Clients.Register(command),
            Digest = hasResult ? row.Result : job.Digest,
        };
        tables.LegacyRules.OnAdded(job.Function, hasOwnKey: key.Key != UInt128.Zero && label.Source == 0);
        tables.Jobs.Add(job, key, label);
        if (label.Run >= 0)
        {
            Runs.OnSent(label.Run, job, holder: -1);
        }

        emit(job.State == JobState.Completed ? JobEventKind.AddedCompleted : JobEventKind.Added, job.Id);
        return hasResult ? AddedWithResult : Added;
    }

    /// <summary>Handles a job that is sent again. A run takes it over, and a file without a run is listed again.</summary>
    private Outcome Repeat(in JobRecord job, NewLabel label, string owner, bool wantsResult)
    {
        int holder = label.Run >= 0 || label.Source != 0 ? tables.Labels.RunOf(job.Id) : -1;
        if (label.Run >= 0 && holder != label.Run)
        {
            Runs.OnSent(label.Run, job, holder);

            // A key of the client's own choice may lead to any job.
            if (!Runs.IsOvertaken(label.Run, holder)
                && tables.Labels.BatchOf(job.Id) == label.BatchKey && !tables.Clients.IsForeign(job, owner))
            {
                tables.Labels.Relist(job, label.Name, label.Run);
            }
        }
        else if (label.Run < 0 && holder >= 0 && Runs[holder].IsSuperseded)
        {
            tables.Labels.Relist(job, label.Name, run: -1);
        }

        bool hasResult = wantsResult && job.State is JobState.Completed or JobState.Pulled;
        return new Outcome
        {
            Code = Code.Duplicate,
            Id = job.Id.ToBytes(),
            Result = hasResult ? job.Digest.ToBytes() : ByteString.Empty,
        };
    }
}
