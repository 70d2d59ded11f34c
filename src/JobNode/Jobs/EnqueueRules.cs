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
    /// <summary>The rows prefetched at a time. With more, the first would leave the CPU cache before it is used.</summary>
    private const int PrefetchRows = 16;

    /// <summary>The usual outcomes, shared by all jobs.</summary>
    private static readonly Outcome Added = new();
    private static readonly Outcome AddedWithResult = new() { HasRowResult = true };

    /// <summary>
    /// The refusal of each run that has found no room in this entry. Its later files are refused too, so a retry keeps the order.
    /// </summary>
    private Dictionary<ByteString, Outcome>? _refusedRuns;

    private Runs Runs => tables.Runs;

    public Outcome Apply(Job command, bool hasProof, HashKind function, ulong source = 0)
    {
        Outcome outcome = Apply(command, JobRow.Of(command), command.Name, hasProof, function, source);
        return outcome.HasRowResult ? new Outcome { Result = command.Result, Absence = outcome.Absence } : outcome;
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
    /// that was cancelled. With <see cref="Job.Continues"/>, it takes over that job's proof and progress.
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
            HasProof = hasProof && !command.IsSecret,
            IsSecret = command.IsSecret,
            Function = function,
        };
        if (tables.Jobs.Records.TryFind(job.Id, out int known))
        {
            return Duplicate(tables.Jobs[known], wantsResult: false, command, owner);
        }

        if (_refusedRuns?.GetValueOrDefault(command.Run) is { } refusal)
        {
            return refusal;
        }

        bool hasRun = Runs.TryFind(command.Run.ToUInt128(), command.BatchKey.ToUInt128(), owner, out RunSlot run);
        if (!command.Run.IsEmpty && (!hasRun || Runs[run].HasEnded))
        {
            return new Outcome { Code = Code.RunEnded };
        }

        bool joinsRun = hasRun && (Runs[run].Replaces || IsRepeatable(Runs[run], name, source));
        var label = new NewLabel(name, command.BatchKey.ToUInt128(), command.Batch, source, joinsRun ? run : RunSlot.None);
        Outcome outcome = AddOrRepeat(command, row, job, label, owner);
        if (!hasRun)
        {
            return outcome;
        }

        bool isFile = source != 0 && name.Length > 0;
        if (outcome.Code is Code.ClientFull or Code.QueueFull)
        {
            _refusedRuns ??= [];
            _refusedRuns[command.Run] = outcome;
        }
        else if (!isFile && outcome.Code is Code.Ok or Code.Duplicate)
        {
            OnOtherThanFileSent(command.Run.ToUInt128(), label);
        }

        CountSurplus(command.Run.ToUInt128(), label, outcome);
        return outcome;
    }

    /// <summary>A run counts its files, but a list also has its pipes, and lacks a file whose key leads elsewhere.</summary>
    private void CountSurplus(UInt128 runKey, in NewLabel label, Outcome outcome)
    {
        bool isPipe = label.Name.Length == 0 && outcome is { Code: Code.Ok or Code.Duplicate, Absence: Absence.None };
        bool isAbsentFile = label.Name.Length > 0 && outcome.Absence is not (Absence.None or Absence.RunSuperseded);
        if ((!isPipe && !isAbsentFile) || !Runs.TryFind(runKey, out RunSlot run))
        {
            return;
        }

        // A run that has announced no files counts the jobs that join it.
        bool isCounted = label.Run.Exists && Runs[run].Files == 0;
        if (isPipe && !isCounted)
        {
            Runs.AddSurplus(run, 1);
        }
        else if (isAbsentFile)
        {
            Runs.AddSurplus(run, -1);
        }
    }

    /// <summary>Whether a later run could send a job again. A pipe has no name, and a job with a key has no source.</summary>
    private static bool IsRepeatable(in Run run, string name, ulong source) =>
        name.Length > 0 && (source != 0 || !run.HasOwnKeys);

    /// <summary>No later run may supersede such a job. It either stands beside its run, or pins a run that it joins.</summary>
    private void OnOtherThanFileSent(UInt128 runKey, in NewLabel label)
    {
        // An eviction may have removed a run without a sender.
        if (!Runs.TryFind(runKey, out RunSlot run) || IsRepeatable(Runs[run], label.Name, label.Source))
        {
            return;
        }

        if (label.Run.Exists)
        {
            Runs.Pin(run);
        }
        else if (label.Name.Length > 0)
        {
            Runs.OnSentBeside(run);
        }
    }

    private Outcome AddOrRepeat(Job command, in JobRow row, in JobRecord job, in NewLabel label, string owner)
    {
        bool hasKey = row.Key != UInt128.Zero;
        var key = new KeyRecord(row.Key, hasKey ? KeyRecord.FingerprintOf(job) : 0, job.Id);
        int replaced = -1;
        if (hasKey && tables.Jobs.Keys.TryFind(key.Key, out int keySlot))
        {
            if (tables.Jobs.Keys[keySlot].Fingerprint != key.Fingerprint)
            {
                return new Outcome { Code = Code.KeyReused };
            }

            replaced = tables.Jobs.Records.Find(tables.Jobs.Keys[keySlot].Job);
            ref readonly JobRecord original = ref tables.Jobs[replaced];
            bool isCancelledFile = label.Source != 0 && original.State == JobState.Cancelled;
            if (!isCancelledFile || Runs.IsOvertaken(label.Run, tables.Labels.RunOf(original.Id)))
            {
                Repeat(command, original, job, row.Key, label, owner);
                Outcome outcome = Duplicate(original, row.HasResult || !command.Run.IsEmpty, command, owner);
                if (label.BatchKey != UInt128.Zero && outcome.Absence == Absence.None)
                {
                    tables.Labels.OnSentAgain(original);
                    bool isKeyedFile = !command.Run.IsEmpty && label.Source == 0 && label.Name.Length > 0;
                    if (isKeyedFile && tables.Labels.NameOf(original.Id) != label.Name)
                    {
                        outcome.Absence = Absence.OtherName;
                    }
                }

                return outcome;
            }
        }
        else if (hasKey && label.Source == 0 && tables.Jobs.Tombstones.Find(key.Key) is { Request: var first })
        {
            Absence absence = label.BatchKey == UInt128.Zero ? Absence.None : Absence.Buried;
            return first.Fingerprint == key.Fingerprint
                ? new Outcome { Code = Code.Duplicate, Id = first.Job.ToBytes(), Absence = absence }
                : new Outcome { Code = Code.KeyReused };
        }

        if (FindRefusal(command, label.BatchKey) is { } refusal)
        {
            return refusal;
        }

        if (replaced >= 0 && command.Continues && tables.Jobs[replaced].HasProvenProgress && !row.HasResult)
        {
            return Continue(command, row, job, key, label, replaced);
        }

        if (replaced >= 0)
        {
            EvictReplaced(replaced, label);
        }

        if (!tables.Capacity.TryMakeRoom(command, job.Weight, maxJobs))
        {
            return new Outcome { Code = Code.QueueFull };
        }

        // An eviction may have removed a run without a sender.
        if (label.Run.Exists && Runs[label.Run].Key == UInt128.Zero)
        {
            return new Outcome { Code = Code.RunEnded };
        }

        return Add(command, row, job, key, label, tables.Pauses.LevelFor(owner, label.BatchKey), proof: null);
    }

    /// <summary>
    /// Adds a job in the place of a cancelled one, with its progress. Nothing may refuse the job once that one is evicted. It
    /// needs no room, since the two weigh the same.
    /// </summary>
    private Outcome Continue(Job command, in JobRow row, in JobRecord job, KeyRecord key, in NewLabel label, int replaced)
    {
        // The eviction might remove such a run.
        if (label.Run.Exists && !Runs[label.Run].HasSender)
        {
            return new Outcome { Code = Code.RunEnded };
        }

        JobRecord cancelled = tables.Jobs[replaced];
        List<ProofPoint> proof = tables.Jobs.Proofs.Read(cancelled);
        EvictReplaced(replaced, label);
        PauseLevel pause = tables.Pauses.LevelFor(tables.Clients.Identify(command), label.BatchKey);
        JobRecord continued = job with { Digest = cancelled.Digest, Done = cancelled.Done };
        return new Outcome(Add(command, row, continued, key, label, pause, proof)) { ContinuedFrom = cancelled.Done };
    }

    private void EvictReplaced(int slot, in NewLabel label)
    {
        Runs.OnTakenOver(tables.Labels.RunOf(tables.Jobs[slot].Id), label.Run);
        tables.Jobs.Evict(slot, isReplaced: true);
    }

    private Outcome? FindRefusal(Job command, UInt128 batch)
    {
        // Nodes of 0.35 know this refusal only in this form.
        if (!tables.SecretBatches.Admits(batch, command.IsSecret))
        {
            return new Outcome { Code = Code.KeyReused, MixesSecretJobs = true };
        }

        ClientAccount? account = tables.Clients.Find(command);
        if (command.ClientJobsMax > 0 && account?.Outstanding >= command.ClientJobsMax)
        {
            return new Outcome { Code = Code.ClientFull };
        }

        if (account is null && tables.Clients.Count >= Limits.MaxClients)
        {
            return new Outcome { Code = Code.QueueFull, TooManyClients = true };
        }

        bool isBatchRefused = batch != UInt128.Zero && tables.Capacity.RefusesNewBatches && tables.Batches.Find(batch) is null;
        return isBatchRefused ? new Outcome { Code = Code.TooManyBatches } : null;
    }

    /// <summary>
    /// A single iteration is complete, since the body has already been hashed. So is a job that comes with its result, unless it
    /// must be paused or the node that computed it is quarantined.
    /// </summary>
    private Outcome Add(
        Job command, in JobRow row, JobRecord job, KeyRecord key, in NewLabel label, PauseLevel pause, List<ProofPoint>? proof)
    {
        bool hasResult = row.HasResult && pause == PauseLevel.None && !tables.Quarantines.Contains(command.ComputedBy);
        if (hasResult || job.Iterations == 1)
        {
            job = job with { State = JobState.Completed, Done = job.Iterations, FinishedMs = tables.LastTimeMs };
        }
        else
        {
            job = job with { PauseLevel = pause };
        }

        // The client is registered only now, because an eviction may have removed it.
        job = job with
        {
            ClientNumber = (ushort)tables.Clients.Register(command),
            Digest = hasResult ? row.Result : job.Digest,
        };
        tables.Jobs.Add(job, key, label, proof);
        if (label.Run.Exists)
        {
            Runs.OnSent(label.Run, job, key.Key);
        }

        emit(job.State == JobState.Completed ? JobEventKind.AddedCompleted : JobEventKind.Added, job.Id);
        if (Runs.IsSuperseded(label.Run))
        {
            return new Outcome { HasRowResult = hasResult, Absence = Absence.RunSuperseded };
        }

        return hasResult ? AddedWithResult : Added;
    }

    /// <summary>Handles a job that is sent again. A run takes it over, and a file without a run is listed again.</summary>
    /// <param name="command">The enqueue.</param>
    /// <param name="job">The job that the cluster has.</param>
    /// <param name="sent">The job as it was sent. The priority of the other may have been changed since.</param>
    /// <param name="key">Their idempotency key.</param>
    /// <param name="label">The label that it was sent with.</param>
    /// <param name="owner">The client that sent it.</param>
    private void Repeat(Job command, in JobRecord job, in JobRecord sent, UInt128 key, in NewLabel label, string owner)
    {
        if (command.Run.IsEmpty && label.Source == 0)
        {
            return;
        }

        RunSlot holder = tables.Labels.RunOf(job.Id);
        if (!label.Run.Exists)
        {
            bool isSupersededFile = label.Source != 0 && Runs.IsSuperseded(holder);
            bool hasOwnKey = label.Source == 0 && HasOwnKeys(command) && IsInPart(job, label, owner);
            if (isSupersededFile || (hasOwnKey && holder.Exists))
            {
                tables.Labels.Relist(job, label.Name, RunSlot.None);
            }

            return;
        }

        if (holder == label.Run)
        {
            return;
        }

        Runs.OnSent(label.Run, Runs[label.Run].Protocol == 0 ? job : sent, key);
        if (!Runs.IsOvertaken(label.Run, holder) && IsInPart(job, label, owner))
        {
            Runs.OnTakenOver(holder, label.Run);
            tables.Labels.Relist(job, label.Name, label.Run);
        }
    }

    private bool HasOwnKeys(Job command) => Runs.TryFind(command.Run.ToUInt128(), out RunSlot run) && Runs[run].HasOwnKeys;

    /// <summary>
    /// Whether a job is in the owner's part of the label's batch. A key that the client chose may lead to any other job.
    /// </summary>
    private bool IsInPart(in JobRecord job, in NewLabel label, string owner) =>
        tables.Labels.BatchOf(job.Id) == label.BatchKey && !tables.Clients.IsForeign(job, owner);

    private Outcome Duplicate(in JobRecord job, bool wantsResult, Job command, string owner)
    {
        bool hasResult = wantsResult && job.State is JobState.Completed or JobState.Pulled;
        return new Outcome
        {
            Code = Code.Duplicate,
            Id = job.Id.ToBytes(),
            Result = hasResult ? job.Digest.ToBytes() : ByteString.Empty,
            Absence = FindAbsence(job, command, owner),
        };
    }

    private Absence FindAbsence(in JobRecord job, Job command, string owner)
    {
        UInt128 batch = command.BatchKey.ToUInt128();
        if (batch == UInt128.Zero)
        {
            return Absence.None;
        }

        if (tables.Labels.BatchOf(job.Id) != batch)
        {
            return Absence.OtherBatch;
        }

        if (tables.Clients.IsForeign(job, owner))
        {
            return Absence.OtherClient;
        }

        RunSlot holder = tables.Labels.RunOf(job.Id);
        if (!Runs.IsSuperseded(holder))
        {
            return Absence.None;
        }

        return Runs[holder].Key == command.Run.ToUInt128() ? Absence.RunSuperseded : Absence.Superseded;
    }
}
