using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Protocol;

namespace JobNode.Tests.Jobs.Batches;

/// <summary>A job of a batch in the <see cref="ReferenceModel"/>.</summary>
internal sealed class ReferenceEntry(ByteString batch, string owner, Job job)
{
    public ByteString Batch => batch;

    public string Owner => owner;

    public Job Job => job;

    public RunState? Run { get; set; }

    public bool IsListed => Run is not { IsSuperseded: true };
}

/// <summary>
/// The batches, senders and runs of the <see cref="ReferenceModel"/>. It keeps no totals and no index: every answer comes from a
/// search of all jobs. It knows no limits, which its short histories never reach.
/// </summary>
internal sealed class ReferenceRuns
{
    private const uint NewProtocol = 12;

    private readonly List<Sender> _senders = [];

    /// <summary>Oldest first.</summary>
    private readonly List<RunState> _runs = [];

    /// <summary>The evicted jobs that no run counts: a client's in a batch, or everybody's if the client is null.</summary>
    private readonly Dictionary<(ByteString Batch, string? Client), long> _evicted = [];

    /// <summary>The source of all that a client has sent to a batch, or zero if there are several.</summary>
    private readonly Dictionary<(ByteString Batch, string Client), ulong> _onlySource = [];
    private ulong _lastNumber;

    /// <summary>The jobs of all batches, in the order last sent.</summary>
    public List<ReferenceEntry> Entries { get; } = [];

    public bool AreClientsNamed { get; set; }

    public int Count => _runs.Count;

    public IReadOnlyList<Sender> Senders => _senders;

    /// <summary>The rules that have had an effect, so that a test can tell whether its histories reach them all.</summary>
    public HashSet<string> UsedRules { get; } = [];

    public RunState? Find(ByteString key) => _runs.Find(run => run.Key == key);

    public RunState? Find(ByteString key, ByteString batch, string client) =>
        _runs.Find(run => run.Key == key && run.BatchKey == batch && run.Client == client);

    public ReferenceEntry? EntryOf(ByteString job) => Entries.Find(entry => entry.Job.Id == job);

    /// <summary>The number of evicted jobs that a list lacks: a client's, or the whole batch's if that is null.</summary>
    public long MissingFrom(ByteString batch, string? client) => _evicted.GetValueOrDefault((batch, client))
        + _runs.Where(run => run.BatchKey == batch && (client ?? run.Client) == run.Client && !run.IsSuperseded).Sum(EvictedOf);

    public static bool HasEnded(RunState run) => run.IsFinished || run.IsReplaced;

    public static bool IsOvertaken(RunState? run, RunState? holder) =>
        run is not null && holder is not null && holder.SourceKey == run.SourceKey && holder.Number > run.Number;

    /// <summary>Whether a later run could send a job again.</summary>
    public static bool IsFile(RunState run, Job sent) => sent.Name.Length > 0 && (sent.SourceKey != 0 || !run.HasOwnKeys);

    public Code AddSender(Sender sender)
    {
        Sender? earlier = FindSender(sender);
        _senders.Add(sender);
        if (earlier is not null)
        {
            DropSender(earlier);
        }

        if (AreClientsNamed && _onlySource.GetValueOrDefault((sender.BatchKey, sender.Client)) == sender.SourceKey)
        {
            ForgetEvicted(sender.BatchKey, sender.Client);
        }

        return Code.Ok;
    }

    public Code RemoveSender(Sender sender)
    {
        if (FindSender(sender) is not { } known)
        {
            return Code.Duplicate;
        }

        DropSender(known);
        return Code.Ok;
    }

    public Code BeginSending(Sender sender)
    {
        if (!sender.Run.IsEmpty)
        {
            return BeginRun(sender, NewProtocol);
        }

        AddSender(sender);
        foreach (RunState run in RunsOf(sender.BatchKey, sender.Client))
        {
            if (run.SourceKey == sender.SourceKey && !run.IsSuperseded && EvictedOf(run) > 0)
            {
                run.Evicted = new EvictedJobs();
                UsedRules.Add("a sender without a run makes up for expired jobs");
            }
        }

        RemoveUnusedRuns();
        return Code.Ok;
    }

    public Code BeginRun(Sender sender, uint protocol)
    {
        if (!AreClientsNamed)
        {
            return Code.Stale;
        }

        if (Find(sender.Run) is { } known)
        {
            bool isRetry = !HasEnded(known) && known.BatchKey == sender.BatchKey && known.SourceKey == sender.SourceKey;
            return isRetry ? Code.Duplicate : Code.RunEnded;
        }

        RunState run = AddRun(sender.Run, sender.BatchKey, sender.Client);
        run.SourceKey = sender.SourceKey;
        run.Files = (long)sender.Files;
        run.HasSender = true;
        run.Protocol = protocol;
        if (protocol == NewProtocol)
        {
            run.HasOwnKeys = sender.HasOwnKeys;
            run.Replaces = sender.Replaces;
        }

        return AddSender(sender);
    }

    /// <param name="sender">Names the run.</param>
    /// <param name="unrelated">Null for the rule of finish_run.</param>
    public Outcome Finish(Sender sender, IList<ulong>? unrelated)
    {
        if (Find(sender.Run, sender.BatchKey, sender.Client) is not { } run)
        {
            return new Outcome { Code = Code.RunEnded };
        }

        if (!run.IsFinished && run.Sent >= run.Files)
        {
            SupersedeEarlier(run, unrelated);
            run.IsFinished = true;
            run.Files = Math.Max(run.Files, JobsOf(run).Count);
        }

        var report = new RunReport
        {
            Run = run.Clone(),
            Cancelled = JobsOf(run).Count(job => job.State == JobState.Cancelled),
            SupersededPending = PartOf(run.BatchKey, run.Client)
                .Count(entry => !entry.IsListed && entry.Job.State == JobState.Pending),
        };
        if (run.IsFinished && FindSender(sender)?.Run == run.Key)
        {
            RemoveSender(sender);
        }

        RemoveUnusedRuns();
        return new Outcome { Report = report };
    }

    public Outcome Replace(Leftovers command)
    {
        if (Find(command.Run) is not { Replaces: true } run || HasEnded(run) || run.Sent < run.Files || JobsOf(run).Count == 0)
        {
            return new Outcome { Code = Code.Stale };
        }

        run.SupersededJobs += Supersede(command).Changed;
        List<RunState> earlier = RunsOf(run.BatchKey, run.Client)
            .FindAll(older => older.Number < run.Number && !(older.IsSuperseded && HasEnded(older)));
        foreach (RunState older in earlier)
        {
            run.SupersededJobs += older.IsSuperseded ? 0 : JobsOf(older).Count;
            older.IsSuperseded = true;
            older.IsReplaced = true;
            _senders.FindAll(sender => sender.Run == older.Key).ForEach(DropSender);
            UsedRules.Add("a replace supersedes a run");
        }

        ForgetEvicted(run.BatchKey, run.Client);
        RemoveUnusedRuns();
        return new Outcome { Changed = (uint)earlier.Count };
    }

    public Outcome Supersede(Leftovers command)
    {
        if (Find(command.Run) is not { } run)
        {
            return new Outcome();
        }

        List<ReferenceEntry> leftovers = [.. command.Jobs.Distinct().Select(EntryOf).OfType<ReferenceEntry>()
            .Where(entry => entry.Run is null && entry.Batch == run.BatchKey && entry.Owner == run.Client)];
        if (leftovers.Count > 0)
        {
            UInt128 key = ClientRuns.KeyOf(run.BatchKey.ToUInt128(), run.Client) + _lastNumber + 1;
            RunState own = AddRun(key.ToBytes(), run.BatchKey, run.Client);
            own.IsFinished = true;
            own.IsSuperseded = true;
            leftovers.ForEach(entry => Relist(entry, own));
            UsedRules.Add("jobs without a run are superseded");
        }

        return new Outcome { Changed = (uint)leftovers.Count };
    }

    public void Add(ReferenceEntry entry, ulong source)
    {
        bool isOnlySource = PartOf(entry.Batch, entry.Owner).Count == 0 || _onlySource[(entry.Batch, entry.Owner)] == source;
        _onlySource[(entry.Batch, entry.Owner)] = isOnlySource ? source : 0;
        Entries.Add(entry);
    }

    public void Relist(ReferenceEntry entry, RunState? run)
    {
        Entries.Remove(entry);
        Entries.Add(entry);
        entry.Run = run;
        RemoveUnusedRuns();
    }

    /// <summary>Counts a job that joins a run.</summary>
    public static void OnSent(RunState run, ByteString key, ulong settings)
    {
        run.Sent++;
        if (run.Settings == 0)
        {
            run.Settings = settings;
            run.FirstKey = run.Protocol == NewProtocol ? key : ByteString.Empty;
        }
    }

    public static void OnTakenOver(RunState? holder, RunState? run)
    {
        if (holder is not null && run is { Protocol: NewProtocol } && run.Number > holder.Number
            && (holder.BatchKey, holder.Client, holder.SourceKey) == (run.BatchKey, run.Client, run.SourceKey))
        {
            holder.Successor = Math.Max(holder.Successor, run.Number);
        }
    }

    /// <param name="job">The job.</param>
    /// <param name="isReplaced">Whether a new job takes its place.</param>
    public void Evict(Job job, bool isReplaced)
    {
        if (EntryOf(job.Id) is not { } entry)
        {
            return;
        }

        Entries.Remove(entry);
        if (!isReplaced && entry.Run is null)
        {
            AddEvicted(entry.Batch, entry.Owner, 1);
            AddEvicted(entry.Batch, client: null, 1);
        }
        else if (!isReplaced)
        {
            EvictedJobs evicted = entry.Run!.Evicted;
            evicted.Pulled += job.State == JobState.Pulled ? 1 : 0;
            evicted.Cancelled += job.State == JobState.Cancelled ? 1 : 0;
            evicted.Unpulled += job.State == JobState.Completed ? 1 : 0;
            evicted.Iterations += job.State == JobState.Cancelled ? 0 : job.Iterations;
        }

        if (PartOf(entry.Batch, entry.Owner).Count == 0)
        {
            _evicted.Remove((entry.Batch, entry.Owner));
            _onlySource.Remove((entry.Batch, entry.Owner));
        }

        if (!Entries.Exists(other => other.Batch == entry.Batch))
        {
            _evicted.Remove((entry.Batch, null));
        }

        RemoveUnusedRuns();
    }

    private static long EvictedOf(RunState run) => run.Evicted.Pulled + run.Evicted.Cancelled + run.Evicted.Unpulled;

    private void SupersedeEarlier(RunState run, IList<ulong>? unrelated)
    {
        List<RunState> listed =
            RunsOf(run.BatchKey, run.Client).FindAll(other => other.SourceKey == run.SourceKey && !other.IsSuperseded);
        if (run.IsSuperseded)
        {
            bool hasNewer =
                listed.Exists(other => other.Number > run.Number && other.IsFinished && other.Settings == run.Settings);
            if (run.IsReplaced || hasNewer || !HasAllJobs(run))
            {
                return;
            }

            run.IsSuperseded = false;
            UsedRules.Add("a superseded run returns when it finishes");
        }

        List<RunState> earlier = listed.FindAll(other => other.Number < run.Number);
        List<RunState> outdated = [];
        foreach (RunState older in earlier.OrderByDescending(older => older.Number))
        {
            bool isOutdated = unrelated is null
                ? older.Settings == run.Settings || !older.IsFinished || !HasAllJobs(older)
                : IsOutdated(older, run, earlier.FindAll(other => !unrelated.Contains(other.Number)), outdated);
            if (isOutdated)
            {
                outdated.Add(older);
                older.IsSuperseded = true;
                run.SupersededJobs += JobsOf(older).Count;
            }
        }
    }

    /// <summary>The rule of finish_sending, case by case.</summary>
    private bool IsOutdated(RunState older, RunState run, List<RunState> related, List<RunState> outdated)
    {
        if (run.Settings == 0)
        {
            return Decide(false, "a run without files supersedes nothing");
        }

        if (older.IsPinned)
        {
            return Decide(false, "a pinned run stays");
        }

        if (older.Successor == run.Number || outdated.Exists(other => other.Number == older.Successor))
        {
            return Decide(true, "a run that was continued is superseded");
        }

        if (!related.Exists(other => other.Number == older.Number))
        {
            return Decide(false, "a run without a name in common stays");
        }

        if (older.Settings == run.Settings)
        {
            return Decide(true, "a run with the same settings is superseded");
        }

        List<RunState> attempts = related.FindAll(other => other.Settings == older.Settings);
        if (attempts.Exists(other => EvictedOf(other) > 0 || JobsOf(other).Exists(job => job.State == JobState.Cancelled)))
        {
            return Decide(true, "other settings go once they have lost a job");
        }

        return attempts.Exists(other => other.IsFinished)
            ? Decide(false, "other settings stay")
            : Decide(true, "other settings go if they never finished");
    }

    private bool Decide(bool isOutdated, string rule)
    {
        UsedRules.Add(rule);
        return isOutdated;
    }

    private bool HasAllJobs(RunState run) => JobsOf(run).Count(job => job.State != JobState.Cancelled) >= run.Files;

    private bool IsIdle(RunState run) => !run.HasSender && JobsOf(run).Count == 0;

    private List<Job> JobsOf(RunState run) => [.. Entries.Where(entry => entry.Run?.Key == run.Key).Select(entry => entry.Job)];

    private List<ReferenceEntry> PartOf(ByteString batch, string client) =>
        Entries.FindAll(entry => entry.Batch == batch && entry.Owner == client);

    private List<RunState> RunsOf(ByteString batch, string client) =>
        _runs.FindAll(run => run.BatchKey == batch && run.Client == client);

    private Sender? FindSender(Sender sender) =>
        _senders.Find(other => (other.BatchKey, other.Client, other.Source) == (sender.BatchKey, sender.Client, sender.Source));

    private RunState AddRun(ByteString key, ByteString batch, string client)
    {
        _runs.Add(new RunState { Key = key, Number = ++_lastNumber, BatchKey = batch, Client = client, Evicted = new() });
        return _runs[^1];
    }

    private void DropSender(Sender sender)
    {
        _senders.Remove(sender);
        Find(sender.Run)?.HasSender = false;
        RemoveUnusedRuns();
    }

    private void AddEvicted(ByteString batch, string? client, long count) =>
        _evicted[(batch, client)] = _evicted.GetValueOrDefault((batch, client)) + count;

    private void ForgetEvicted(ByteString batch, string client)
    {
        _evicted.Remove((batch, client), out long count);
        AddEvicted(batch, client: null, -count);
    }

    /// <summary>An idle run is kept while it may still send or has expired jobs, and its client has a job or a sender.</summary>
    private void RemoveUnusedRuns()
    {
        _runs.RemoveAll(run => IsIdle(run) && HasEnded(run) && (run.IsSuperseded || EvictedOf(run) == 0));
        List<RunState> abandoned = _runs.FindAll(
            run => PartOf(run.BatchKey, run.Client).Count == 0 && RunsOf(run.BatchKey, run.Client).TrueForAll(IsIdle));
        foreach (RunState run in abandoned)
        {
            _runs.Remove(run);
            if (!run.IsSuperseded && Entries.Exists(entry => entry.Batch == run.BatchKey))
            {
                AddEvicted(run.BatchKey, client: null, EvictedOf(run));
            }
        }
    }
}
