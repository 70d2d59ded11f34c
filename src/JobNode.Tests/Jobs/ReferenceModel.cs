using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Tests.Jobs.Batches;

namespace JobNode.Tests.Jobs;

/// <summary>
/// A slow but obviously correct reference model for <see cref="JobStateMachine"/>, built on dictionaries and lists.
/// </summary>
internal sealed class ReferenceModel(int maxJobs)
{
    private readonly Dictionary<ByteString, Job> _jobs = [];
    private readonly Dictionary<ByteString, Job> _firstByKey = [];
    private readonly List<Job> _pending = [];
    private readonly List<Job> _completed = [];
    private readonly List<Job> _cancelled = [];
    private readonly List<(ByteString Key, long TimeMs, List<Job> Jobs)> _pulls = [];

    /// <summary>The first request with each key whose job was buried, and when that was cancelled.</summary>
    private readonly List<(Job First, long CancelledMs)> _tombstones = [];
    private readonly Dictionary<ByteString, ulong> _emptyPulls = [];
    private readonly Dictionary<ByteString, (long EndMs, List<Job> Jobs)> _leases = [];
    private readonly HashSet<ByteString> _endedLeases = [];
    private readonly Dictionary<(string? Client, ByteString Batch), bool> _isRuleByOperator = [];

    /// <summary>The name of each job's client.</summary>
    private readonly Dictionary<ByteString, string> _owners = [];
    private readonly Dictionary<ByteString, string> _names = [];
    private readonly Dictionary<ByteString, uint> _deliveries = [];

    /// <summary>The results whose last attempt has failed: when each is due, and the number of that delivery among all.</summary>
    private readonly Dictionary<ByteString, (long DueMs, int Rank, bool IsAhead)> _failed = [];
    private readonly List<ByteString> _delivered = [];
    private readonly Dictionary<ByteString, ByteString> _nackedBy = [];
    private ulong _lastEmptyPullId;
    private long _nowMs;
    private bool _hasFairLimits;

    public ReferenceRuns Runs { get; } = new();

    public ulong DifferentResults { get; private set; }

    public List<Quarantine> Quarantined { get; } = [];

    /// <summary>All jobs, in the order of GET /jobs.</summary>
    public IEnumerable<Job> All =>
        [
            .. _pending.OrderBy(job => job.Client).ThenByDescending(job => job.Priority),
            .. _completed,
            .. _pulls.SelectMany(pull => pull.Jobs),
            .. _cancelled,
        ];

    /// <summary>The capacity in use.</summary>
    public int Load => LoadOf(null) + Runs.Count;

    private int BatchWeight => _hasFairLimits ? Limits.BatchWeight : 0;

    /// <summary>Returns the jobs of a batch in the order last sent, superseded or not.</summary>
    public IEnumerable<Job> InBatch(ByteString batch) =>
        Runs.Entries.Where(entry => entry.Batch == batch).Select(entry => entry.Job);

    public string NameOf(Job job) => _names[job.Id];

    public Outcome Apply(Command command, long timeMs)
    {
        _nowMs = Math.Max(_nowMs, timeMs);
        return command.KindCase switch
        {
            Command.KindOneofCase.Enqueue => Enqueue(command.Enqueue, hasProof: false),
            Command.KindOneofCase.EnqueueWithProof => Enqueue(command.EnqueueWithProof, hasProof: true),
            Command.KindOneofCase.EnqueueWithHash => Enqueue(command.EnqueueWithHash, command.EnqueueWithHash.HasProof),
            Command.KindOneofCase.EnqueueFile => Enqueue(command.EnqueueFile, command.EnqueueFile.HasProof),
            Command.KindOneofCase.EnqueueFiles => Enqueue(command.EnqueueFiles),
            Command.KindOneofCase.AddSender => new Outcome { Code = Runs.AddSender(command.AddSender) },
            Command.KindOneofCase.RemoveSender => new Outcome { Code = Runs.RemoveSender(command.RemoveSender) },
            Command.KindOneofCase.BeginRun => new Outcome { Code = Runs.BeginRun(command.BeginRun, protocol: 0) },
            Command.KindOneofCase.BeginSending => new Outcome { Code = Runs.BeginSending(command.BeginSending) },
            Command.KindOneofCase.FinishRun => Runs.Finish(command.FinishRun, unrelated: null),
            Command.KindOneofCase.FinishSending => Runs.Finish(command.FinishSending.Sender, command.FinishSending.Unrelated),
            Command.KindOneofCase.Supersede => Runs.Supersede(command.Supersede),
            Command.KindOneofCase.Replace => Runs.Replace(command.Replace),
            Command.KindOneofCase.Pull => Pull(command.Pull),
            Command.KindOneofCase.Lease => Lease(command.Lease),
            Command.KindOneofCase.Acknowledgement => Acknowledge(command.Acknowledgement, id => IsVisible(id, command)),
            Command.KindOneofCase.Nack => Nack(command.Nack, goesAhead: false),
            Command.KindOneofCase.NackAhead => Nack(command.NackAhead, goesAhead: true),
            Command.KindOneofCase.ExpireTombstones => ExpireTombstones(command.ExpireTombstones),
            Command.KindOneofCase.NameClients => NameClients(),
            Command.KindOneofCase.UseFairLimits => UseFairLimits(),
            Command.KindOneofCase.Expire => Expire(command.Expire),
            Command.KindOneofCase.ExpireShort => Expire(command.ExpireShort.Expire, sparesLongJobs: true),
            Command.KindOneofCase.ExpireSparingChains =>
                Expire(command.ExpireSparingChains.Expire, sparesLongJobs: true, sparesChains: true),
            Command.KindOneofCase.EvictCancelled => EvictCancelled((int)command.EvictCancelled),
            Command.KindOneofCase.Bury => Bury((int)command.Bury.Max, sparesChains: false),
            Command.KindOneofCase.BurySparingChains => Bury((int)command.BurySparingChains.Max, sparesChains: true),
            Command.KindOneofCase.Quarantine => new Outcome { Code = Quarantine(command.Quarantine) },
            Command.KindOneofCase.Release => new Outcome
            {
                Code = Quarantined.RemoveAll(known => known.Node == command.Release) > 0 ? Code.Ok : Code.Duplicate,
            },
            Command.KindOneofCase.CancelBatch => CancelBatch(command.CancelBatch),
            Command.KindOneofCase.Change => new Outcome
            {
                Changed = (uint)command.Change.Jobs.Count(
                    id => _jobs.TryGetValue(id, out Job? job) && Change(job, command.Change)),
            },
            Command.KindOneofCase.Pause => Pause(command.Pause),
            Command.KindOneofCase.Resume => Resume(command.Resume),
            Command.KindOneofCase.RewindClock => RewindClock(timeMs),
            Command.KindOneofCase.JumpMs => Jump(command.JumpMs),
            Command.KindOneofCase.Cancel when !IsVisible(command.Cancel, command) => new Outcome { Code = Code.UnknownJob },
            Command.KindOneofCase.Cancel => Change(command.Cancel, Cancel),
            Command.KindOneofCase.Complete => Change(command.Complete.Id, job => Complete(job, command.Complete)),
            Command.KindOneofCase.Checkpoint => Change(
                command.Checkpoint.Id, job => Move(job, command.Checkpoint, command.Checkpoint.Done > job.Done)),
            _ => Change(command.Recall.Id, job => Move(job, command.Recall, command.Recall.Done < job.Done)),
        };
    }

    private Outcome Change(ByteString id, Func<Job, Code> change) =>
        new() { Code = _jobs.TryGetValue(id, out Job? job) ? change(job) : Code.UnknownJob };

    private Outcome NameClients()
    {
        if (Runs.AreClientsNamed)
        {
            return new Outcome { Code = Code.Duplicate };
        }

        Runs.AreClientsNamed = true;
        return new Outcome();
    }

    private Outcome UseFairLimits()
    {
        Code code = _hasFairLimits ? Code.Duplicate : Runs.AreClientsNamed ? Code.Ok : Code.Stale;
        _hasFairLimits = Runs.AreClientsNamed;
        return new Outcome { Code = code };
    }

    /// <summary>The capacity that one client uses, or all if it is null.</summary>
    private int LoadOf(string? owner) => _jobs.Values.Where(job => (owner ?? _owners[job.Id]) == _owners[job.Id]).Sum(WeightOf)
        + (BatchWeight * Parts().Count(part => (owner ?? part.Owner) == part.Owner));

    private IEnumerable<(ByteString Batch, string Owner)> Parts() =>
        Runs.Entries.Select(entry => (entry.Batch, entry.Owner)).Distinct();

    private bool Fits(Job command, string owner, int weight, int loadBefore)
    {
        bool isLarge = command.ClientJobsMax > 0 && LoadOf(owner) > Math.Max(maxJobs / 2, command.ClientJobsMax);
        int part = command.BatchKey.IsEmpty || Parts().Contains((command.BatchKey, owner)) ? 0 : BatchWeight;
        int reserve = isLarge && _hasFairLimits ? maxJobs / 10 : 0;
        return _jobs.Values.Sum(WeightOf) + weight <= maxJobs && Load + weight + part <= Math.Max(loadBefore, maxJobs - reserve);
    }

    private bool IsVisible(ByteString id, Command command) =>
        !Runs.AreClientsNamed || !command.IsConfined || _owners.GetValueOrDefault(id) == command.Caller;

    /// <summary><see cref="RandomCommands.NameClients"/> gives each bucket this name.</summary>
    private string OwnerOf(uint bucket, string name) => Runs.AreClientsNamed ? name : $"client{bucket}";

    private uint NumberOf(string owner) => _jobs.Values.FirstOrDefault(job => _owners[job.Id] == owner)?.Client
        ?? (uint)Enumerable.Range(0, int.MaxValue).First(number => _jobs.Values.All(job => job.Client != number));

    /// <summary>The model only compares these hashes, so it may borrow the function.</summary>
    private static ulong SettingsOf(Job job) => Run.HashSettings(
        new() { Iterations = job.Iterations, Priority = (int)job.Priority, HasProof = job.HasProof, Function = job.Hash });

    /// <summary>Once a run's file finds no room, the rest are refused too, so that a retry keeps their order.</summary>
    private Outcome Enqueue(FileJobs files)
    {
        var outcomes = new Outcome();
        Outcome? refusal = null;
        for (int i = 0; i < files.Count; i++)
        {
            var file = new Job(files.Settings) { Name = files.Names[i] };
            JobRow row = files.RowAt(i);
            file.Id = row.Id.ToBytes();
            file.Key = row.Key.ToBytes();
            file.Digest = row.Digest.ToBytes();
            file.Result = row.HasResult ? row.Result.ToBytes() : ByteString.Empty;
            Outcome outcome = refusal is null || _jobs.ContainsKey(file.Id) ? Enqueue(file, file.HasProof) : refusal;
            if (!file.Run.IsEmpty && outcome.Code is Code.ClientFull or Code.QueueFull)
            {
                refusal = outcome;
            }

            bool hasRowResult = outcome is { Code: Code.Ok, Result.IsEmpty: false };
            outcomes.Files.Add(hasRowResult ? new Outcome { HasRowResult = true } : outcome);
        }

        return outcomes;
    }

    private Outcome Enqueue(Job command, bool hasProof)
    {
        string owner = OwnerOf(command.Client, command.ClientName);
        if (_jobs.ContainsKey(command.Id))
        {
            return new Outcome { Code = Code.Duplicate, Id = command.Id };
        }

        if (command.Run.IsEmpty)
        {
            return Enqueue(command, hasProof, owner, run: null);
        }

        if (Runs.Find(command.Run, command.BatchKey, owner) is not { } run || ReferenceRuns.HasEnded(run))
        {
            return new Outcome { Code = Code.RunEnded };
        }

        bool isFile = ReferenceRuns.IsFile(run, command);
        Outcome outcome = Enqueue(command, hasProof, owner, isFile || run.Replaces ? run : null);
        if (!isFile && outcome.Code is Code.Ok or Code.Duplicate)
        {
            run.IsPinned |= run.Replaces;
            run.Sent += !run.Replaces && command.Name.Length > 0 ? 1 : 0;
        }

        return outcome;
    }

    /// <summary>Handles a job that the cluster already has.</summary>
    private Outcome Repeat(Job job, Job command, string owner, RunState? run)
    {
        ReferenceEntry? entry = Runs.EntryOf(job.Id);
        RunState? holder = entry?.Run;
        bool isInPart = entry?.Batch == command.BatchKey && entry.Owner == owner;
        bool isRelisted = false;
        if (run is null && command.SourceKey != 0)
        {
            isRelisted = holder is { IsSuperseded: true };
        }
        else if (run is null)
        {
            isRelisted = holder is not null && isInPart && Runs.Find(command.Run) is { HasOwnKeys: true };
        }
        else if (holder?.Key != run.Key)
        {
            ReferenceRuns.OnSent(run, command.Key, SettingsOf(run.Protocol == 0 ? job : command));
            isRelisted = isInPart && !ReferenceRuns.IsOvertaken(run, holder);
        }

        if (isRelisted)
        {
            ReferenceRuns.OnTakenOver(holder, run);
            Runs.Relist(entry!, run);
            _names[job.Id] = command.Name;
        }

        bool wantsResult = !command.Result.IsEmpty || !command.Run.IsEmpty;
        bool hasResult = wantsResult && job.State is JobState.Completed or JobState.Pulled;
        return new Outcome { Code = Code.Duplicate, Id = job.Id, Result = hasResult ? job.Digest : ByteString.Empty };
    }

    /// <summary>Enqueues a job that joins a run, or none if that is null.</summary>
    private Outcome Enqueue(Job command, bool hasProof, string owner, RunState? run)
    {
        RunState? holder = null;
        hasProof &= !command.IsSecret;
        bool IsRetryOf(Job first) => (first.Digest, first.Iterations, first.Priority, first.HasProof, first.Hash, first.IsSecret)
            == (command.Digest, command.Iterations, command.Priority, hasProof, command.Hash, command.IsSecret);
        if (_firstByKey.TryGetValue(command.Key, out Job? first))
        {
            if (!IsRetryOf(first))
            {
                return new Outcome { Code = Code.KeyReused };
            }

            holder = Runs.EntryOf(first.Id)?.Run;
            if (command.SourceKey == 0 || _jobs[first.Id].State != JobState.Cancelled || ReferenceRuns.IsOvertaken(run, holder))
            {
                return Repeat(_jobs[first.Id], command, owner, run);
            }
        }
        else if (command.SourceKey == 0 && _tombstones.Find(known => known.First.Key == command.Key).First is { } buried)
        {
            return IsRetryOf(buried) ? new() { Code = Code.Duplicate, Id = buried.Id } : new() { Code = Code.KeyReused };
        }

        bool lacksBatch = command.IsSecret && command.BatchKey.IsEmpty;
        if (lacksBatch || InBatch(command.BatchKey).Any(job => job.IsSecret != command.IsSecret))
        {
            return new Outcome { Code = Code.KeyReused, MixesSecretJobs = true };
        }

        if (command.ClientJobsMax > 0
            && _pending.Concat(_completed).Where(job => _owners[job.Id] == owner).Sum(WeightOf) >= command.ClientJobsMax)
        {
            return new Outcome { Code = Code.ClientFull };
        }

        if (first is not null)
        {
            Job cancelled = _jobs[first.Id];
            bool continues = command is { Continues: true, Result.IsEmpty: true } && cancelled is { HasProof: true, Done: > 1 };
            if (continues && run is { HasSender: false })
            {
                return new Outcome { Code = Code.RunEnded };
            }

            ReferenceRuns.OnTakenOver(holder, run);
            Evict(_cancelled, cancelled, isReplaced: true);
            if (continues)
            {
                Add(command, hasProof, owner, run);
                (_jobs[command.Id].Digest, _jobs[command.Id].Done) = (cancelled.Digest, cancelled.Done);
                return new Outcome { ContinuedFrom = cancelled.Done };
            }
        }

        for (int load = Load; !Fits(command, owner, WeightOf(new Job(command) { HasProof = hasProof }), load);)
        {
            if (_cancelled.Count == 0)
            {
                return new Outcome { Code = Code.QueueFull };
            }

            EvictFirst(_cancelled);
        }

        if (run is not null && Runs.Find(run.Key) is null)
        {
            return new Outcome { Code = Code.RunEnded };
        }

        return Add(command, hasProof, owner, run);
    }

    private Outcome Add(Job command, bool hasProof, string owner, RunState? run)
    {
        if (!command.Key.IsEmpty)
        {
            _firstByKey.Add(command.Key, new Job(command) { HasProof = hasProof });
        }

        bool[] rules = [.. _isRuleByOperator
            .Where(rule => (rule.Key.Client ?? owner) == owner && (rule.Key.Batch.IsEmpty || rule.Key.Batch == command.BatchKey))
            .Select(rule => rule.Value)];
        Job job = new(command)
        {
            Client = Runs.AreClientsNamed ? NumberOf(owner) : command.Client,
            ClientName = "",
            Name = "",
            Batch = "",
            HasProof = hasProof,
            Key = ByteString.Empty,
            BatchKey = ByteString.Empty,
            ClientJobsMax = 0,
            SourceKey = 0,
            Continues = false,
            Run = ByteString.Empty,
            Result = ByteString.Empty,
            ComputedBy = "",
            Done = 1,
            State = JobState.Pending,
            EnqueuedMs = _nowMs,
            IsPaused = rules.Length > 0,
            IsPausedByOperator = rules.Contains(true),
        };
        (_owners[job.Id], _names[job.Id]) = (owner, command.Name);
        _jobs.Add(job.Id, job);
        _pending.Add(job);
        if (!command.BatchKey.IsEmpty)
        {
            Runs.Add(new ReferenceEntry(command.BatchKey, owner, job) { Run = run }, command.SourceKey);
        }

        if (run is not null)
        {
            ReferenceRuns.OnSent(run, command.Key, SettingsOf(job));
        }

        if (!command.Result.IsEmpty && !job.IsPaused && !Quarantined.Exists(known => known.Node == command.ComputedBy))
        {
            Complete(job, new ChainState { Digest = command.Result });
            return new Outcome { Result = command.Result };
        }

        if (job.Iterations == 1)
        {
            Finish(job, JobState.Completed, _completed);
        }

        return new Outcome();
    }

    private Code Complete(Job job, ChainState command)
    {
        if (job.State == JobState.Pending)
        {
            (job.Digest, job.Done) = (command.Digest, job.Iterations);
            Finish(job, JobState.Completed, _completed);
            return Code.Ok;
        }

        if (job.State == JobState.Cancelled)
        {
            return Code.AlreadyFinished;
        }

        DifferentResults += job.Digest == command.Digest ? 0UL : 1;
        return job.Digest == command.Digest ? Code.Duplicate : Code.DifferentResult;
    }

    private static Code Move(Job job, ChainState command, bool isValidDirection)
    {
        if (job.State != JobState.Pending)
        {
            return Code.AlreadyFinished;
        }

        if (!isValidDirection || command.Done >= job.Iterations)
        {
            return Code.Stale;
        }

        (job.Digest, job.Done) = (command.Digest, command.Done);
        return Code.Ok;
    }

    private Code Cancel(Job job)
    {
        if (job.State == JobState.Pending)
        {
            Finish(job, JobState.Cancelled, _cancelled);
        }

        if (job.IsSecret)
        {
            Bury(job.State == JobState.Cancelled ? _cancelled : _completed, job, _nowMs);
        }

        return job.IsSecret || job.State == JobState.Cancelled ? Code.Ok : Code.AlreadyFinished;
    }

    private Outcome CancelBatch(CancelBatch command)
    {
        if (!InBatch(command.BatchKey).Any())
        {
            return new Outcome { Code = Code.UnknownBatch };
        }

        List<Job> chosen = [.. InBatch(command.BatchKey).Where(_pending.Contains).Take((int)command.Max)];
        chosen.ForEach(job => Cancel(job));
        return new Outcome { Changed = (uint)chosen.Count };
    }

    private bool Change(Job job, Change command)
    {
        if (command.Kind == ChangeKind.Cancel)
        {
            return Cancel(job) == Code.Ok;
        }

        if (job.State != JobState.Pending)
        {
            return false;
        }

        bool byOperator = Runs.AreClientsNamed && command.ByOperator;
        if (command.Kind == ChangeKind.Pause)
        {
            (job.IsPaused, job.IsPausedByOperator) = (true, job.IsPausedByOperator || byOperator);
        }
        else if (command.Kind == ChangeKind.Resume)
        {
            job.IsPaused = job.IsPausedByOperator = job.IsPausedByOperator && !byOperator;
            return !job.IsPaused;
        }
        else if ((job.Priority, job.IsGlobalPriority) != (command.Priority, command.IsGlobalPriority))
        {
            (job.Priority, job.IsGlobalPriority) = (command.Priority, command.IsGlobalPriority);
            _pending.Remove(job);
            _pending.Add(job);
        }

        return true;
    }

    private Outcome Pause(Pause command)
    {
        (string?, ByteString) target = (command.HasClient ? OwnerOf(command.Client, command.ClientName) : null, command.BatchKey);
        bool byOperator = Runs.AreClientsNamed && command.ByOperator;
        if (_isRuleByOperator.TryGetValue(target, out bool wasByOperator) && (wasByOperator || !byOperator))
        {
            return new Outcome { Code = Code.Duplicate };
        }

        _isRuleByOperator[target] = byOperator;
        return new Outcome();
    }

    private Outcome Resume(Pause command)
    {
        int ended = _isRuleByOperator.ToArray().Count(rule =>
            (!command.HasClient || rule.Key.Client == OwnerOf(command.Client, command.ClientName))
            && (command.BatchKey.IsEmpty || rule.Key.Batch == command.BatchKey)
            && (!rule.Value || command.ByOperator)
            && _isRuleByOperator.Remove(rule.Key));
        return new Outcome { Code = ended > 0 ? Code.Ok : Code.Duplicate };
    }

    private Job ToResult(Job job) => new(job)
    {
        Digest = job.Hash == HashKind.Sha256 ? ByteString.CopyFrom(job.Digest.Span[..32]) : job.Digest,
        Name = _names[job.Id],
    };

    private static int WeightOf(Job job) => job.HasProof ? 1 + (int)Math.Max(4, job.Iterations / 5_000_000) : 1;

    private Outcome Pull(Pull pull)
    {
        EndLeases();
        if (Replay(pull.Key) is { } repeated)
        {
            return repeated;
        }

        if (_leases.TryGetValue(pull.Key, out (long EndMs, List<Job> Jobs) lease))
        {
            return Deliver(lease.Jobs);
        }

        if (_emptyPulls.TryGetValue(pull.Key, out ulong number) && pull.Fence != number)
        {
            return new Outcome { EmptyPull = number };
        }

        List<Job> taken = Find(pull);
        Take(taken);
        if (taken.Count > 0)
        {
            _pulls.Add((pull.Key, _nowMs, taken));
            _emptyPulls.Remove(pull.Key);
        }
        else
        {
            _emptyPulls[pull.Key] = ++_lastEmptyPullId;
        }

        return new Outcome { Jobs = { taken.Select(ToResult) }, OwnEmptyPull = taken.Count > 0 ? 0 : _lastEmptyPullId };
    }

    /// <summary>Replays the outcome for a key, or returns null if the key has not dequeued anything yet.</summary>
    private Outcome? Replay(ByteString key) => _endedLeases.Contains(key) ? new Outcome()
        : _pulls.Find(known => known.Key == key).Jobs is { } known ? new Outcome { Jobs = { known.Select(ToResult) } }
        : null;

    /// <summary>Selects the results for a pull, skipping leased ones.</summary>
    private List<Job> Find(Pull pull)
    {
        Job[] scope = [.. pull.BatchKey.IsEmpty ? _jobs.Values : InBatch(pull.BatchKey)];
        string? owner = !Runs.AreClientsNamed || pull.Owner is null
            || (pull.Owner.IsPreference && scope.All(job => _owners[job.Id] != pull.Owner.Name)) ? null : pull.Owner.Name;
        Job[] all = [.. _completed.Where(scope.Contains)];
        Job[] own = [.. all.Where(job => owner is null || _owners[job.Id] == owner)];

        // A batch's results come in enqueue order, unless those of other clients have to be skipped.
        IEnumerable<Job> queue = (pull.BatchKey.IsEmpty || own.Length < all.Length ? own : scope.Where(own.Contains))
            .Where(job => !job.IsSecret && !_leases.Values.Any(lease => lease.Jobs.Contains(job)));
        List<Job> order = [.. (pull.Newest ? queue.Reverse() : queue).Where(job => !_failed.ContainsKey(job.Id))];
        foreach (Job retry in queue.Where(job => _failed.ContainsKey(job.Id)).OrderBy(job => _failed[job.Id]))
        {
            long dueMs = _failed[retry.Id].DueMs;
            int newer = order.FindIndex(job => !pull.Newest && !_failed.ContainsKey(job.Id) && job.FinishedMs > dueMs);
            if (dueMs <= _nowMs)
            {
                order.Insert(newer < 0 ? order.Count : newer, retry);
            }
        }

        Job[] ahead = [.. order.Where(job => _failed.GetValueOrDefault(job.Id).IsAhead).OrderBy(job => _failed[job.Id])];
        return [.. ahead.Union(order).Take((int)pull.Top)];
    }

    private void ForgetDeliveries(ByteString id)
    {
        _deliveries.Remove(id);
        _failed.Remove(id);
        _nackedBy.Remove(id);
    }

    private void Take(List<Job> taken)
    {
        _completed.RemoveAll(taken.Contains);
        foreach (Job job in taken)
        {
            job.State = JobState.Pulled;
            ForgetDeliveries(job.Id);
        }
    }

    private Outcome Deliver(List<Job> jobs) => new()
    {
        Jobs = { jobs.Select(job => new Job(ToResult(job)) { Deliveries = _deliveries.GetValueOrDefault(job.Id) }) },
    };

    private Outcome Lease(Lease command)
    {
        EndLeases();
        Pull pull = command.Pull;
        if (Replay(pull.Key) is { } repeated)
        {
            return repeated;
        }

        if (!_leases.TryGetValue(pull.Key, out (long EndMs, List<Job> Jobs) lease))
        {
            lease.Jobs = Find(pull);
            lease.Jobs.ForEach(job => _deliveries[job.Id] = _deliveries.GetValueOrDefault(job.Id) + 1);
            _delivered.AddRange(lease.Jobs.Select(job => job.Id));
        }

        if (lease.Jobs.Count > 0 || _leases.ContainsKey(pull.Key))
        {
            _emptyPulls.Remove(pull.Key);
            _leases[pull.Key] = (_nowMs + command.DurationMs, lease.Jobs);
        }

        return Deliver(lease.Jobs);
    }

    private Outcome Acknowledge(Acknowledgement command, Func<ByteString, bool> isVisible)
    {
        if (Replay(command.Key) is { } repeated)
        {
            return repeated;
        }

        List<Job> taken = [.. command.Jobs.Distinct().Where(isVisible).Select(id => _jobs.GetValueOrDefault(id)).OfType<Job>()
            .Where(job => !job.IsSecret && _completed.Contains(job))];
        RemoveFromLeases(taken.Contains);
        Take(taken);
        if (taken.Count > 0)
        {
            _pulls.Add((command.Key, _nowMs, taken));
        }

        return new Outcome { Jobs = { taken.Select(job => new Job { Id = job.Id }) } };
    }

    private Outcome Nack(Nack command, bool goesAhead)
    {
        (long endMs, List<Job>? leased) = _leases.GetValueOrDefault(command.Key);
        ByteString[] held = endMs > _nowMs ? [.. leased.Select(job => job.Id).Intersect(command.Jobs)] : [];
        foreach (ByteString id in held)
        {
            _nackedBy[id] = command.Key;
            if (command.HasDelayMs)
            {
                _failed[id] = (_nowMs + command.DelayMs, _delivered.LastIndexOf(id), goesAhead && !_failed.ContainsKey(id));
            }
            else
            {
                _deliveries[id]--;
            }
        }

        RemoveFromLeases(job => held.Contains(job.Id));
        IEnumerable<ByteString> nacked = command.Jobs.Distinct().Where(id => _nackedBy.GetValueOrDefault(id) == command.Key);
        return new Outcome { Jobs = { nacked.Select(id => new Job { Id = id }) } };
    }

    private void ShiftDelays(long jumpMs)
    {
        foreach ((ByteString id, (long dueMs, int rank, bool isAhead)) in _failed.ToArray())
        {
            _failed[id] = (dueMs + jumpMs, rank, isAhead);
        }
    }

    private void RemoveFromLeases(Predicate<Job> isGone)
    {
        foreach ((_, List<Job> leased) in _leases.Values)
        {
            leased.RemoveAll(isGone);
        }

        EndLeases(lease => lease.Jobs.Count == 0);
    }

    private void EndLeases() => EndLeases(lease => lease.EndMs <= _nowMs);

    private void EndLeases(Func<(long EndMs, List<Job> Jobs), bool> isOver)
    {
        foreach ((ByteString key, _) in _leases.Where(lease => isOver(lease.Value)).ToArray())
        {
            _leases[key].Jobs.ForEach(job => _failed.Remove(job.Id));
            _leases.Remove(key);
            _endedLeases.Add(key);
            _lastEmptyPullId++;
        }
    }

    private Outcome EvictCancelled(int max)
    {
        _cancelled.Take(max).ToList().ForEach(job => Evict(_cancelled, job));
        return new Outcome();
    }

    private Outcome ExpireTombstones(Expire expire)
    {
        int expired = _tombstones.TakeWhile(tombstone => tombstone.CancelledMs < expire.FinishedBeforeMs).Count();
        _tombstones.RemoveRange(0, Math.Min(expired, (int)expire.Max));
        return new Outcome();
    }

    private IEnumerable<Job> ListCancelled(bool sparesChains) =>
        _cancelled.Where(job => !sparesChains || !job.HasProof || job.Done < 1_000_000_000);

    private Outcome Bury(int max, bool sparesChains)
    {
        foreach (Job job in ListCancelled(sparesChains).Take(max).ToList())
        {
            bool isLastOfPart = Runs.EntryOf(job.Id) is { } entry && !Runs.Entries.Any(other =>
                other != entry && (other.Batch, other.Owner, other.Job.State) == (entry.Batch, entry.Owner, JobState.Cancelled));
            if (!isLastOfPart)
            {
                Bury(_cancelled, job, job.FinishedMs);
            }
        }

        return new Outcome();
    }

    private void Bury(List<Job> queue, Job job, long cancelledMs)
    {
        Job? first = _firstByKey.Values.FirstOrDefault(first => first.Id == job.Id);
        if (first is not null && !_tombstones.Exists(known => known.First.Key == first.Key))
        {
            _tombstones.Add((first, cancelledMs));
        }

        Evict(queue, job);
    }

    private Outcome Expire(Expire expire, bool sparesLongJobs = false, bool sparesChains = false)
    {
        bool MayExpire(Job job) => !sparesLongJobs || job.Iterations < 1_000_000_000;
        for (uint left = expire.Max; left > 0; left--)
        {
            int first = _pulls.FindIndex(pull => pull.Jobs.Count == 0 || pull.Jobs.Exists(MayExpire));
            if (first >= 0 && _pulls[first].TimeMs < expire.FinishedBeforeMs)
            {
                // Evicting the pull record also counts against the limit.
                if (_pulls[first].Jobs.Count == 0)
                {
                    _pulls.RemoveAt(first);
                }
                else
                {
                    Evict(_pulls[first].Jobs, _pulls[first].Jobs.First(MayExpire));
                }
            }
            else if (ListCancelled(sparesChains).FirstOrDefault() is { } oldest && oldest.FinishedMs < expire.FinishedBeforeMs)
            {
                Evict(_cancelled, oldest);
            }
            else if (_tombstones.Count > 0 && _tombstones[0].CancelledMs < expire.FinishedBeforeMs)
            {
                _tombstones.RemoveAt(0);
            }
            else if (_completed.Count > 0 && _completed[0].FinishedMs < expire.UnpulledBeforeMs)
            {
                EvictFirst(_completed);
            }
        }

        return new Outcome();
    }

    private Code Quarantine(Quarantine command)
    {
        if (Quarantined.Exists(known => known.Node == command.Node))
        {
            return Code.Duplicate;
        }

        Quarantined.Add(new Quarantine(command) { SinceMs = _nowMs });
        return Code.Ok;
    }

    private Outcome Jump(long jumpMs)
    {
        ShiftDelays(jumpMs);
        foreach ((ByteString key, (long endMs, List<Job> leased)) in _leases.ToArray())
        {
            _leases[key] = (endMs > _nowMs - jumpMs ? endMs + jumpMs : endMs, leased);
        }

        return new Outcome();
    }

    private Outcome RewindClock(long timeMs)
    {
        foreach ((ByteString key, (long endMs, List<Job> leased)) in _leases.ToArray())
        {
            _leases[key] = (endMs - (_nowMs - timeMs), leased);
        }

        ShiftDelays(timeMs - _nowMs);
        foreach (ByteString id in _failed.Keys.Where(id => !_leases.Values.Any(lease => lease.Jobs.Contains(_jobs[id]))))
        {
            _failed[id] = _failed[id] with { DueMs = Math.Max(_failed[id].DueMs, timeMs) };
        }

        _nowMs = timeMs;
        foreach (Job job in _jobs.Values)
        {
            (job.EnqueuedMs, job.FinishedMs) = (Math.Min(job.EnqueuedMs, timeMs), Math.Min(job.FinishedMs, timeMs));
        }

        for (int i = 0; i < _pulls.Count; i++)
        {
            _pulls[i] = _pulls[i] with { TimeMs = Math.Min(_pulls[i].TimeMs, timeMs) };
        }

        for (int i = 0; i < _tombstones.Count; i++)
        {
            _tombstones[i] = _tombstones[i] with { CancelledMs = Math.Min(_tombstones[i].CancelledMs, timeMs) };
        }

        Quarantined.ForEach(quarantine => quarantine.SinceMs = Math.Min(quarantine.SinceMs, timeMs));
        return new Outcome();
    }

    private void Finish(Job job, JobState state, List<Job> into)
    {
        _pending.Remove(job);
        into.Add(job);
        (job.State, job.FinishedMs, job.IsPaused, job.IsPausedByOperator) = (state, _nowMs, false, false);
    }

    private void EvictFirst(List<Job> queue) => Evict(queue, queue[0]);

    private void Evict(List<Job> queue, Job evicted, bool isReplaced = false)
    {
        ByteString id = evicted.Id;
        RemoveFromLeases(job => job.Id == id);
        _jobs.Remove(id);
        _owners.Remove(id);
        Runs.Evict(evicted, isReplaced);
        foreach (ByteString key in _firstByKey.Where(first => first.Value.Id == id).Select(first => first.Key).ToArray())
        {
            _firstByKey.Remove(key);
        }

        ForgetDeliveries(id);
        queue.Remove(evicted);
    }
}
