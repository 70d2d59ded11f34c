using Google.Protobuf;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Applies the enqueues of one log entry.</summary>
/// <param name="tables">The state.</param>
/// <param name="maxJobs">Its capacity.</param>
internal sealed class EnqueueRules(JobTables tables, int maxJobs)
{
    /// <summary>Once a file is refused for lack of room, so is the rest of its run in this entry. A retry thus keeps the order.
    /// </summary>
    private Dictionary<ByteString, Outcome>? _refusedRuns;

    private Runs Runs => tables.Labels.Runs;

    /// <summary>
    /// Adds a job. A known ID or idempotency key yields Duplicate with the original job's ID, or KeyReused if the key matches but
    /// the body, iterations, priority, proof or function do not. A job with a source is a file, and replaces its earlier job if
    /// that was cancelled.
    /// </summary>
    public Outcome Apply(Job command, bool hasProof, HashKind function, ulong source)
    {
        Invariant.That(Enum.IsDefined(function), "the function is known");
        Invariant.That(command.Iterations is >= 1 and <= Limits.MaxIterations, "iterations are within bounds");
        Invariant.That(command.Priority <= Limits.MaxPriority, "the priority is within bounds");
        string owner = tables.Clients.Identify(command);
        var job = new JobRecord
        {
            Id = command.Id.ToUInt128(),
            Digest = Digest512.From(command.Digest.Span),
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
            return new Outcome { Code = Code.Duplicate, Id = command.Id };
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
        var label = new NewLabel(
            command.Name, command.BatchKey.ToUInt128(), command.Batch, source, command.Name == "" ? -1 : run);
        Outcome outcome = Apply(command, job, label, owner);
        if (run >= 0 && outcome.Code is Code.ClientFull or Code.QueueFull)
        {
            (_refusedRuns ??= [])[command.Run] = outcome;
        }

        return outcome;
    }

    private Outcome Apply(Job command, in JobRecord job, NewLabel label, string owner)
    {
        var key = new KeyRecord(command.Key.ToUInt128(), command.Key.IsEmpty ? 0 : KeyRecord.FingerprintOf(job), job.Id);
        int replaced = -1;
        if (!command.Key.IsEmpty && tables.Jobs.Keys.Find(key.Key) is >= 0 and int known)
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
                return Repeat(command, original, label, owner);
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
            : Add(command, job, key, label, tables.Pauses.LevelFor(owner, label.BatchKey));
    }

    private Outcome? FindRefusal(Job command, UInt128 batch)
    {
        Client? client = tables.Clients.Find(command);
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
    private Outcome Add(Job command, JobRecord job, KeyRecord key, NewLabel label, PauseLevel pause)
    {
        bool hasResult = !command.Result.IsEmpty && pause == PauseLevel.None && !tables.Quarantines.Contains(command.ComputedBy);
        job = hasResult || job.Iterations == 1
            ? job with { State = JobState.Completed, Done = job.Iterations, FinishedMs = tables.LastTimeMs }
            : job with { PauseLevel = pause };

        // Only now, because an eviction may have removed the client.
        job = job with
        {
            Client = (ushort)tables.Clients.Register(command),
            Digest = hasResult ? Digest512.From(command.Result.Span) : job.Digest,
        };
        tables.LegacyRules.OnAdded(job.Function, hasOwnKey: key.Key != UInt128.Zero && label.Source == 0);
        tables.Jobs.Add(job, key, label);
        if (label.Run >= 0)
        {
            Runs.OnSent(label.Run, job, holder: -1);
        }

        return new Outcome { Result = hasResult ? command.Result : ByteString.Empty };
    }

    /// <summary>Handles a job that is sent again. A run takes it over, and a file without a run is listed again.</summary>
    private Outcome Repeat(Job command, in JobRecord job, NewLabel label, string owner)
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

        bool hasResult = !(command.Run.IsEmpty && command.Result.IsEmpty) && job.State is JobState.Completed or JobState.Pulled;
        return new Outcome
        {
            Code = Code.Duplicate,
            Id = job.Id.ToBytes(),
            Result = hasResult ? job.Digest.ToBytes() : ByteString.Empty,
        };
    }
}
