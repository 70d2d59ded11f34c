using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Tests.Jobs;

/// <summary>
/// A slow but obviously correct reference model for <see cref="JobStateMachine"/>, built on dictionaries and lists.
/// </summary>
internal sealed class ReferenceModel(int maxJobs)
{
    private readonly Dictionary<ByteString, Job> _jobs = [];
    private readonly Dictionary<ByteString, Job> _firstByKey = [];
    private readonly List<(ByteString Batch, Job Job)> _inBatches = [];
    private readonly List<Job> _pending = [];
    private readonly List<Job> _completed = [];
    private readonly List<Job> _cancelled = [];
    private readonly List<(ByteString Key, long TimeMs, List<Job> Jobs)> _pulls = [];
    private readonly Dictionary<ByteString, ulong> _emptyPulls = [];
    private readonly Dictionary<ByteString, (long EndMs, List<Job> Jobs)> _leases = [];
    private readonly HashSet<ByteString> _endedLeases = [];
    private readonly HashSet<(ByteString Batch, string Client)> _senders = [];
    private readonly Dictionary<(string? Client, ByteString Batch), bool> _isRuleByOperator = [];

    /// <summary>The name of each job's client.</summary>
    private readonly Dictionary<ByteString, string> _owners = [];
    private readonly Dictionary<ByteString, string> _names = [];
    private readonly Dictionary<ByteString, int> _everInBatch = [];
    private readonly Dictionary<ByteString, uint> _deliveries = [];
    private ulong _lastEmptyPullId;
    private long _nowMs;
    private bool _areClientsNamed;
    private bool _hasFairLimits;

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

    /// <summary>Whether a source may have been sent again, which <see cref="TotalOf"/> does not model.</summary>
    public bool HasResent { get; private set; }

    /// <summary>Returns the jobs of a batch in enqueue order.</summary>
    public IEnumerable<Job> InBatch(ByteString batch) => _inBatches.Where(item => item.Batch == batch).Select(item => item.Job);

    /// <summary>The number of jobs enqueued into a batch since it was last empty.</summary>
    public int TotalOf(ByteString batch) => InBatch(batch).Any() ? _everInBatch[batch] : 0;

    public Outcome Apply(Command command, long timeMs)
    {
        _nowMs = Math.Max(_nowMs, timeMs);
        return command.KindCase switch
        {
            Command.KindOneofCase.Enqueue => Enqueue(command.Enqueue, hasProof: false),
            Command.KindOneofCase.EnqueueWithProof => Enqueue(command.EnqueueWithProof, hasProof: true),
            Command.KindOneofCase.EnqueueWithHash => Enqueue(command.EnqueueWithHash, command.EnqueueWithHash.HasProof),
            Command.KindOneofCase.EnqueueFile => Enqueue(command.EnqueueFile, command.EnqueueFile.HasProof),
            Command.KindOneofCase.AddSender => AddSender(command.AddSender),
            Command.KindOneofCase.RemoveSender => new Outcome
            {
                Code = _senders.Remove((command.RemoveSender.BatchKey, command.RemoveSender.Client)) ? Code.Ok : Code.Duplicate,
            },
            Command.KindOneofCase.Pull => Pull(command.Pull),
            Command.KindOneofCase.Lease => Lease(command.Lease),
            Command.KindOneofCase.Acknowledgement => Acknowledge(command.Acknowledgement, id => IsVisible(id, command)),
            Command.KindOneofCase.NameClients => NameClients(),
            Command.KindOneofCase.UseFairLimits => UseFairLimits(),
            Command.KindOneofCase.Expire => Expire(command.Expire),
            Command.KindOneofCase.EvictCancelled => EvictCancelled((int)command.EvictCancelled),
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
        if (_areClientsNamed)
        {
            return new Outcome { Code = Code.Duplicate };
        }

        _areClientsNamed = true;
        return new Outcome();
    }

    private Outcome UseFairLimits()
    {
        Code code = _hasFairLimits ? Code.Duplicate : _areClientsNamed ? Code.Ok : Code.Stale;
        _hasFairLimits = _areClientsNamed;
        return new Outcome { Code = code };
    }

    /// <summary>The capacity that one client uses, or all if it is null.</summary>
    private int LoadOf(string? owner) => _jobs.Values.Where(job => (owner ?? _owners[job.Id]) == _owners[job.Id]).Sum(WeightOf)
        + (Limits.BatchWeight * Parts().Count(part => (owner ?? part.Owner) == part.Owner));

    private IEnumerable<(ByteString Batch, string Owner)> Parts() =>
        _inBatches.Select(item => (item.Batch, _owners[item.Job.Id])).Distinct();

    private bool Fits(Job command, string owner, int weight, int loadBefore)
    {
        bool isLarge = command.ClientJobsMax > 0 && LoadOf(owner) > Math.Max(maxJobs / 2, command.ClientJobsMax);
        int part = command.BatchKey.IsEmpty || Parts().Contains((command.BatchKey, owner)) ? 0 : Limits.BatchWeight;
        return _jobs.Values.Sum(WeightOf) + weight <= maxJobs
            && (!_hasFairLimits || LoadOf(null) + weight + part <= Math.Max(loadBefore, maxJobs - (isLarge ? maxJobs / 10 : 0)));
    }

    private Outcome AddSender(Sender sender)
    {
        HasResent |= sender.SourceKey == 1;
        _senders.Add((sender.BatchKey, sender.Client));
        return new Outcome();
    }

    private bool IsVisible(ByteString id, Command command) =>
        !_areClientsNamed || !command.IsConfined || _owners.GetValueOrDefault(id) == command.Caller;

    /// <summary><see cref="RandomCommands.NameClients"/> gives each bucket this name.</summary>
    private string OwnerOf(uint bucket, string name) => _areClientsNamed ? name : $"client{bucket}";

    private uint NumberOf(string owner) => _jobs.Values.FirstOrDefault(job => _owners[job.Id] == owner)?.Client
        ?? (uint)Enumerable.Range(0, int.MaxValue).First(number => _jobs.Values.All(job => job.Client != number));

    private Outcome Enqueue(Job command, bool hasProof)
    {
        string owner = OwnerOf(command.Client, command.ClientName);
        if (_jobs.ContainsKey(command.Id))
        {
            return new Outcome { Code = Code.Duplicate, Id = command.Id };
        }

        if (_firstByKey.TryGetValue(command.Key, out Job? first)
            && (command.SourceKey == 0 || _jobs[first.Id].State != JobState.Cancelled))
        {
            return (first.Digest, first.Iterations, first.Priority, first.HasProof, first.Hash)
                == (command.Digest, command.Iterations, command.Priority, hasProof, command.Hash)
                ? new Outcome { Code = Code.Duplicate, Id = first.Id }
                : new Outcome { Code = Code.KeyReused };
        }

        if (command.ClientJobsMax > 0
            && _pending.Concat(_completed).Where(job => _owners[job.Id] == owner).Sum(WeightOf) >= command.ClientJobsMax)
        {
            return new Outcome { Code = Code.ClientFull };
        }

        if (first is not null)
        {
            _inBatches.FindAll(item => item.Job.Id == first.Id).ForEach(item => _everInBatch[item.Batch]--);
            Evict(_cancelled, _jobs[first.Id]);
        }

        for (int load = LoadOf(null); !Fits(command, owner, WeightOf(new Job { HasProof = hasProof }), load);)
        {
            if (_cancelled.Count == 0)
            {
                return new Outcome { Code = Code.QueueFull };
            }

            EvictFirst(_cancelled);
        }

        if (!command.Key.IsEmpty)
        {
            _firstByKey.Add(command.Key, new Job(command) { HasProof = hasProof });
        }

        bool[] rules = [.. _isRuleByOperator
            .Where(rule => (rule.Key.Client ?? owner) == owner && (rule.Key.Batch.IsEmpty || rule.Key.Batch == command.BatchKey))
            .Select(rule => rule.Value)];
        Job job = new(command)
        {
            Client = _areClientsNamed ? NumberOf(owner) : command.Client,
            ClientName = "",
            Name = "",
            Batch = "",
            HasProof = hasProof,
            Key = ByteString.Empty,
            BatchKey = ByteString.Empty,
            ClientJobsMax = 0,
            SourceKey = 0,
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
            _everInBatch[command.BatchKey] = TotalOf(command.BatchKey) + 1;
            _inBatches.Add((command.BatchKey, job));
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

        return job.State == JobState.Cancelled ? Code.Ok : Code.AlreadyFinished;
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

        bool byOperator = _areClientsNamed && command.ByOperator;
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
        bool byOperator = _areClientsNamed && command.ByOperator;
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

    private static int WeightOf(Job job) => job.HasProof ? 5 : 1;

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
        string? owner = !_areClientsNamed || pull.Owner is null
            || (pull.Owner.IsPreference && scope.All(job => _owners[job.Id] != pull.Owner.Name)) ? null : pull.Owner.Name;
        Job[] all = [.. _completed.Where(scope.Contains)];
        Job[] own = [.. all.Where(job => owner is null || _owners[job.Id] == owner)];

        // A batch's results come in enqueue order, unless those of other clients have to be skipped.
        IEnumerable<Job> queue = (pull.BatchKey.IsEmpty || own.Length < all.Length ? own : scope.Where(own.Contains))
            .Where(job => !_leases.Values.Any(lease => lease.Jobs.Contains(job)));
        return [.. (pull.Newest ? queue.Reverse() : queue).Take((int)pull.Top)];
    }

    private void Take(List<Job> taken)
    {
        _completed.RemoveAll(taken.Contains);
        foreach (Job job in taken)
        {
            job.State = JobState.Pulled;
            _deliveries.Remove(job.Id);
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
            .Where(_completed.Contains)];
        RemoveFromLeases(taken.Contains);
        Take(taken);
        if (taken.Count > 0)
        {
            _pulls.Add((command.Key, _nowMs, taken));
        }

        return new Outcome { Jobs = { taken.Select(job => new Job { Id = job.Id }) } };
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

    private Outcome Expire(Expire expire)
    {
        for (uint left = expire.Max; left > 0; left--)
        {
            if (_pulls.Count > 0 && _pulls[0].TimeMs < expire.FinishedBeforeMs)
            {
                // Evicting the pull record also counts against the limit.
                if (_pulls[0].Jobs.Count == 0)
                {
                    _pulls.RemoveAt(0);
                }
                else
                {
                    EvictFirst(_pulls[0].Jobs);
                }
            }
            else if (_cancelled.Count > 0 && _cancelled[0].FinishedMs < expire.FinishedBeforeMs)
            {
                EvictFirst(_cancelled);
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

        _nowMs = timeMs;
        foreach (Job job in _jobs.Values)
        {
            (job.EnqueuedMs, job.FinishedMs) = (Math.Min(job.EnqueuedMs, timeMs), Math.Min(job.FinishedMs, timeMs));
        }

        for (int i = 0; i < _pulls.Count; i++)
        {
            _pulls[i] = _pulls[i] with { TimeMs = Math.Min(_pulls[i].TimeMs, timeMs) };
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

    private void Evict(List<Job> queue, Job evicted)
    {
        ByteString id = evicted.Id;
        RemoveFromLeases(job => job.Id == id);
        _jobs.Remove(id);
        _owners.Remove(id);
        _inBatches.RemoveAll(item => item.Job.Id == id);
        foreach (ByteString key in _firstByKey.Where(first => first.Value.Id == id).Select(first => first.Key).ToArray())
        {
            _firstByKey.Remove(key);
        }

        _deliveries.Remove(id);
        queue.Remove(evicted);
    }
}
