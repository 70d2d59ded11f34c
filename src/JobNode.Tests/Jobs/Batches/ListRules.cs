using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Protocol;

namespace JobNode.Tests.Jobs.Batches;

/// <summary>
/// Checks the two rules of a list against the <see cref="ReferenceModel"/>, after every command. It records what each run really
/// sent, and knows nothing of what supersedes what.
/// </summary>
internal sealed class ListRules(ReferenceRuns model)
{
    /// <summary>What each run has had accepted, by its number.</summary>
    private readonly Dictionary<ulong, List<Accepted>> _sent = [];

    /// <summary>The last finished run of each client in each batch, as long as it has jobs there.</summary>
    private readonly Dictionary<(ByteString Batch, string Client), (RunState Run, List<Accepted> Jobs)> _lastRuns = [];

    /// <summary>The run that the command names, and the listed jobs, as they were before it.</summary>
    private RunState? _run;
    private List<ReferenceEntry> _entries = [];

    /// <summary>Removes what is only reported, and which this class checks instead of the model.</summary>
    public static Outcome WithoutReports(Outcome outcome)
    {
        var plain = new Outcome(outcome) { Absence = Absence.None };
        foreach (Outcome file in plain.Files)
        {
            file.Absence = Absence.None;
        }

        foreach (Job job in plain.Jobs)
        {
            job.Batch = "";
            job.LeaseExpired = false;
        }

        plain.Report?.Run.Surplus = 0;
        plain.Report?.Run.IsRepeated = false;
        plain.Report?.Run.IsFolder = false;
        plain.Report?.Run.Evicted.Collected = 0;
        return plain;
    }

    public void Before(Command command)
    {
        ByteString? run = command.NewJobSettings?.Run ?? (command.FinishRun ?? command.FinishSending?.Sender)?.Run;
        _run = run is null ? null : model.Find(run)?.Clone();
        _entries = [.. model.Entries];
    }

    public void After(Command command, Outcome outcome, JobTables tables, string where)
    {
        foreach ((ByteString batch, string client) in _lastRuns.Keys.ToList())
        {
            if (!_entries.Intersect(model.Entries).Any(entry => entry.Batch == batch && entry.Owner == client))
            {
                _lastRuns.Remove((batch, client));
            }
        }

        if (command.EnqueueFiles is { } files)
        {
            // The second file may evict the job of the first.
            for (int i = 0; i < files.Count; i++)
            {
                var file = new Job(files.Settings) { Id = files.RowAt(i).Id.ToBytes(), Name = files.Names[i] };
                AssertListedOrExplained(file, outcome.Files[i], mayBeEvicted: i < files.Count - 1, where);
            }
        }
        else if (command.NewJob is { } job)
        {
            AssertListedOrExplained(job, outcome, mayBeEvicted: false, where);
        }

        bool hasFinished = _run is { IsFinished: false } && outcome.Report?.Run is { IsFinished: true, IsSuperseded: false };
        if (hasFinished && model.Entries.Exists(entry => entry.Batch == _run!.BatchKey && entry.Owner == _run.Client))
        {
            _lastRuns[(_run!.BatchKey, _run.Client)] = (_run, _sent.GetValueOrDefault(_run.Number) ?? []);
        }

        AssertCounts(tables, where);
    }

    /// <summary>The node counts a run's jobs correctly only if it sends each once, and announces no wrong number.</summary>
    private static bool IsCountable(RunState run, List<Accepted> jobs) => jobs.DistinctBy(job => job.Id).Count() == jobs.Count
        && (run.Files == 0 || run.Files == jobs.Count(job => job.HasName))
        && !jobs.Exists(job => job is { HasName: false, IsNew: false });

    /// <summary>A job that was accepted for a batch is in its list, or the answer says that it is not.</summary>
    private void AssertListedOrExplained(Job sent, Outcome outcome, bool mayBeEvicted, string where)
    {
        if (sent.BatchKey.IsEmpty || outcome.Code is not (Code.Ok or Code.Duplicate))
        {
            Assert.True(outcome.Absence == Absence.None, where);
            return;
        }

        ByteString id = outcome.Code == Code.Ok ? sent.Id : outcome.Id;
        ReferenceEntry? entry = model.EntryOf(id);
        bool isListed = entry is { IsListed: true } && entry.Batch == sent.BatchKey
            && (!model.AreClientsNamed || entry.Owner == sent.ClientName);
        bool isExplained = outcome.Absence is not (Absence.None or Absence.OtherName);
        Assert.True(isListed != isExplained || (mayBeEvicted && entry is null), $"{where}: {outcome}");
        model.UsedRules.Add($"absence: {outcome.Absence}");

        // A node's own retry has the ID of its job, and counts for no run.
        if (_run is not null && (outcome.Code == Code.Ok || id != sent.Id))
        {
            _sent.TryAdd(_run.Number, []);
            _sent[_run.Number].Add(new Accepted(id, sent.Name.Length > 0, outcome.Code == Code.Ok, outcome.Absence));
        }
    }

    /// <summary>If a batch lists more of a client's jobs than its last finished run sent, readers get both numbers.</summary>
    private void AssertCounts(JobTables tables, string where)
    {
        foreach (((ByteString batch, string client), (RunState run, List<Accepted> jobs)) in _lastRuns)
        {
            int listed = model.Entries.Count(entry => entry.Batch == batch && entry.Owner == client && entry.IsListed);
            ListCounts counts = tables.Lists.Count(batch.ToUInt128(), client);
            Assert.True(counts.Others == Math.Max(0, listed - counts.LastRun), where);
            Assert.True(counts.Missing + counts.Collected == model.MissingFrom(batch, client), where);
            Assert.True(tables.Lists.Count(batch.ToUInt128(), client: null).Others >= counts.Others, where);
            if (!IsCountable(run, jobs))
            {
                continue;
            }

            // The run has finished, so it has returned to the list if it was superseded meanwhile.
            int sent = jobs.Count(job => job.Absence is Absence.None or Absence.RunSuperseded);
            bool isExact = sent == jobs.Count;
            Assert.True(isExact ? counts.LastRun == sent : counts.LastRun <= sent, $"{where}: {counts}, but {sent} were sent");
            if (listed > sent)
            {
                model.UsedRules.Add("a list has more than its last run");
            }
        }
    }

    private sealed record Accepted(ByteString Id, bool HasName, bool IsNew, Absence Absence);
}
