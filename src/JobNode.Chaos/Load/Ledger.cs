using System.Diagnostics;
using System.Text.Json;
using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>A job that a client has sent, in any number of attempts.</summary>
internal sealed class SentJob(string text, int length, ulong iterations)
{
    public string Text => text;

    public int Length => length;

    public ulong Iterations => iterations;

    /// <summary>The batch that it is in; empty if none.</summary>
    public string Batch { get; init; } = "";

    /// <summary>When it was sent for the first time, in seconds of the ledger's clock.</summary>
    public double SentAt { get; set; }

    /// <summary>Whether an attempt was accepted, or may have been.</summary>
    public bool MayExist { get; set; }

    public KnownJob? Known { get; set; }

    /// <summary>The correct result, from <see cref="Oracle"/>.</summary>
    public string? Expected { get; set; }

    public static string AnyBatch(Random random) => $"batch{random.Next(3)}";
}

/// <summary>What the answers have said about one job id. Each time is that of the first such answer.</summary>
internal sealed class KnownJob(string id)
{
    public string Id => id;

    public SentJob? Sent { get; set; }

    public string? Result { get; set; }

    /// <summary>The key of the pull that took the result for good, or of the acknowledgement.</summary>
    public string? TakenBy { get; set; }

    public double AcceptedAt { get; set; } = double.PositiveInfinity;

    public double CompletedAt { get; set; } = double.PositiveInfinity;

    public double PulledAt { get; set; } = double.PositiveInfinity;

    public double CancelledAt { get; set; } = double.PositiveInfinity;

    public List<string> Story { get; } = [];
}

/// <summary>A job in an answer. The answers to pulls have no state.</summary>
internal sealed record JobRow(string Id, string State, string? Result)
{
    public bool IsFinished => State is "completed" or "pulled";

    public bool IsPaused { get; private init; }

    public static JobRow From(JsonElement job) => new(
        job.GetProperty("id").GetString()!,
        job.TryGetProperty("state", out JsonElement state) ? state.GetString()! : "pulled",
        job.GetProperty("result").GetString())
    {
        IsPaused = job.TryGetProperty("paused", out JsonElement paused) && paused.GetBoolean(),
    };

    public static JobRow[] ParseAll(string json)
    {
        using JsonDocument answer = JsonDocument.Parse(json);
        return [.. answer.RootElement.EnumerateArray().Select(From)];
    }
}

/// <summary>A call that was answered.</summary>
/// <param name="What">A description, such as "pull k12 at n2".</param>
/// <param name="Begin">Start time, in seconds of the ledger's clock.</param>
/// <param name="End">End time, in seconds of the ledger's clock.</param>
internal readonly record struct Call(string What, double Begin, double End)
{
    public override string ToString() => $"{What} ({Begin:F3} to {End:F3} s)";
}

/// <summary>
/// Records what the clients sent and how they were answered. Reports contradictions at once, and finally checks every job,
/// based only on the answers.
/// </summary>
internal sealed class Ledger(Report report)
{
    private readonly Lock _gate = new();
    private readonly long _begin = Stopwatch.GetTimestamp();
    private readonly List<SentJob> _sent = [];
    private readonly Dictionary<string, KnownJob> _known = [];
    private readonly Dictionary<string, IReadOnlyList<string>> _pulls = [];
    private readonly List<ClientCall> _calls = [];

    /// <summary>The keys of the pulls and acknowledgements that have no answer yet, and when they were first sent.</summary>
    private readonly Dictionary<string, double> _open = [];

    private readonly HashSet<string> _reported = [];

    public double Now => Stopwatch.GetElapsedTime(_begin).TotalSeconds;

    /// <summary>How many seconds before its time a lease may end.</summary>
    public double LeaseShortfallMax { get; init; } = HistoryJudge.Rounding;

    public int Accepted { get; private set; }

    public void Send(SentJob job)
    {
        lock (_gate)
        {
            job.SentAt = Now;
            _sent.Add(job);
        }
    }

    public void Accept(SentJob job, string id, Call call)
    {
        lock (_gate)
        {
            KnownJob known = Find(id, call, "accepted");
            if ((job.Known ?? known) != known || (known.Sent ?? job) != job)
            {
                report.Find(Finding.Doubled, $"a job has two ids, or an id has two jobs:{Tell(job.Known)}{Tell(known)}");
                return;
            }

            if (job.Known is null)
            {
                _calls.Add(new ClientCall(CallKind.Enqueue, job.SentAt, call.End)
                {
                    Jobs = [id],
                    Batch = job.Batch,
                    HasResult = job.Iterations == 1,
                });
                Accepted++;
                (job.Known, known.Sent, known.AcceptedAt) = (known, job, call.End);
            }
        }
    }

    /// <summary>Announces a pull or an acknowledgement.</summary>
    public void Open(string key)
    {
        lock (_gate)
        {
            _open[key] = Now;
        }
    }

    /// <summary>Records a pull or an acknowledgement without a definite answer.</summary>
    public void Miss(ClientCall wish, Effect effect, Call call)
    {
        // A pull that is refused while it waits has taken nothing, but its key may have an empty answer now.
        if (effect == Effect.Unknown || (wish.Wait > 0 && double.IsInfinity(wish.Lease)))
        {
            lock (_gate)
            {
                _calls.Add(wish with { Begin = call.Begin, End = double.PositiveInfinity });
            }
        }
    }

    /// <summary>Records results that were pulled. If they are leased, they come back unless they are acknowledged.</summary>
    public void Pull(ClientCall pull, IReadOnlyList<JobRow> rows, Call call)
    {
        bool isLease = double.IsFinite(pull.Lease);
        lock (_gate)
        {
            _calls.Add(pull);
            _open.Remove(pull.Key);

            // A pull that found nothing may look again.
            if (!isLease && _pulls.GetValueOrDefault(pull.Key) is { Count: > 0 } before && !before.SequenceEqual(pull.Jobs))
            {
                report.Find(Finding.Other, $"{call} returned {rows.Count} jobs, but {before.Count} different ones before");
            }

            _pulls[pull.Key] = pull.Jobs;
            foreach (JobRow row in rows)
            {
                KnownJob job = Find(row.Id, call, isLease ? "leased" : "pulled");
                Compare(job, row);
                if (!isLease)
                {
                    Take(job, pull.Key);
                    job.PulledAt = Math.Min(job.PulledAt, call.End);
                }
            }
        }
    }

    /// <summary>Records a copy of a pull that a proxy delivered late. It may only get what its client gets, or a lease.</summary>
    public void PullLate(ClientCall pull, IReadOnlyList<string> ids, Call call)
    {
        lock (_gate)
        {
            _calls.Add(pull with { Begin = call.Begin, End = call.End, IsLateCopy = true });
            if (double.IsInfinity(pull.Lease)
                && !_open.ContainsKey(pull.Key)
                && ids.Except(_pulls[pull.Key]).ToArray() is [var first, ..] unseen)
            {
                report.Find(Finding.Lost, $"a late copy took {unseen.Length} results after its client had got "
                    + $"{_pulls[pull.Key].Count}:{Tell(Find(first, call, "pulled"))}");
            }
        }
    }

    /// <summary>Afterwards, no result of the call may come back. This key acknowledged only those in the answer.</summary>
    public void Acknowledge(string key, IReadOnlyList<string> ids, IReadOnlyList<string> answer, Call call)
    {
        report.Count("results acknowledged", answer.Count);
        lock (_gate)
        {
            _calls.Add(new ClientCall(CallKind.Acknowledge, call.Begin, call.End) { Key = key, Jobs = answer });
            _open.Remove(key);
            foreach (string id in ids)
            {
                bool isFirst = answer.Contains(id);
                KnownJob job = Find(id, call, isFirst ? "acknowledged" : "acknowledged before");
                if (isFirst)
                {
                    Take(job, key);
                }

                job.PulledAt = Math.Min(job.PulledAt, call.End);
            }
        }
    }

    /// <summary>Checks an answer of GET /jobs/{id}. It must reflect everything that was acknowledged before the call.</summary>
    /// <param name="id">The job's id.</param>
    /// <param name="row">The job, or null if it is unknown.</param>
    /// <param name="call">The call.</param>
    public void Read(string id, JobRow? row, Call call)
    {
        lock (_gate)
        {
            KnownJob job = Find(id, call, row?.State ?? "unknown");
            if (row is null)
            {
                if (job.AcceptedAt < call.Begin)
                {
                    report.Find(Finding.Lost, $"an accepted job is unknown:{Tell(job)}");
                }

                return;
            }

            Compare(job, row);
            _calls.Add(new ClientCall(CallKind.Read, call.Begin, call.End) { Jobs = [id], HasResult = row.IsFinished });

            // What one client has seen, no later call may miss.
            job.AcceptedAt = Math.Min(job.AcceptedAt, call.End);
            if ((job.CompletedAt < call.Begin && !row.IsFinished)
                || (job.PulledAt < call.Begin && row.State != "pulled")
                || (job.CancelledAt < call.Begin && row.State != "cancelled"))
            {
                report.Find(Finding.Other, $"a read is stale:{Tell(job)}");
            }

            if (row.IsFinished)
            {
                job.CompletedAt = Math.Min(job.CompletedAt, call.End);
            }

            if (row.State == "cancelled")
            {
                job.CancelledAt = Math.Min(job.CancelledAt, call.End);
            }
        }
    }

    public void Cancel(string id, Call call)
    {
        lock (_gate)
        {
            KnownJob job = Find(id, call, "cancelled");
            job.CancelledAt = Math.Min(job.CancelledAt, call.End);
        }
    }

    /// <summary>Returns accepted jobs that no client has pulled or cancelled.</summary>
    public IReadOnlyList<string> FindOpen()
    {
        lock (_gate)
        {
            return [.. _known.Values.Where(IsOpen).Select(job => job.Id)];
        }
    }

    /// <summary>Checks the history so far, and reports what is new. Clients may be calling, but no proxy may hold a
    /// call.</summary>
    /// <param name="calm">The periods in which nothing disturbed the cluster.</param>
    /// <param name="elections">See <see cref="ElectionWatch.Periods"/>.</param>
    public void JudgeHistory(
        IReadOnlyCollection<(double From, double To)> calm, IReadOnlyCollection<(double From, double To)> elections)
    {
        ClientCall[] calls;
        lock (_gate)
        {
            // The open calls may have taken any results.
            calls = [.. _calls, new(CallKind.Pull, _open.Values.Append(Now).Min(), double.PositiveInfinity) { Key = "open" }];
        }

        var history = new HistoryJudge(calls, elections);
        FindAll(Finding.Doubled, history.FindShared(LeaseShortfallMax));
        FindAll(Finding.Other, history.FindPassedOver());
        FindAll(Finding.Other, history.FindDisorder());
        FindAll(Finding.Other, history.FindLate(calm));
    }

    /// <summary>After the last call, checks that every job was pulled or cancelled, and that all results are correct.</summary>
    public void JudgeJobs()
    {
        Oracle.Compute(_sent.Where(job => job.Known is null or { Result: not null }));
        foreach (KnownJob job in _known.Values)
        {
            if (IsOpen(job))
            {
                report.Find(Finding.Lost, $"an accepted job was neither pulled nor cancelled:{Tell(job)}");
            }

            if (double.IsFinite(job.PulledAt) && job.TakenBy is null)
            {
                report.Find(Finding.Lost, $"a result is gone, but no client has pulled or acknowledged it:{Tell(job)}");
            }

            if (job.TakenBy is not null && double.IsFinite(job.CancelledAt))
            {
                report.Find(Finding.Other, $"a cancelled job has a result:{Tell(job)}");
            }

            if (job is { Sent: { } sent, Result: { } result } && result != sent.Expected)
            {
                report.Find(Finding.Wrong, $"{sent.Iterations} iterations give {sent.Expected}:{Tell(job)}");
            }
        }

        // Jobs that no client knows to be accepted. Each must belong to a call with an unknown outcome.
        Dictionary<string, SentJob> byResult = _sent.Where(job => job.Expected is not null)
            .DistinctBy(job => job.Expected).ToDictionary(job => job.Expected!);
        foreach (KnownJob job in _known.Values.Where(job => job is { Sent: null, Result: not null }))
        {
            if (!byResult.TryGetValue(job.Result!, out SentJob? sent))
            {
                report.Find(Finding.Wrong, $"nobody sent a job with this result:{Tell(job)}");
            }
            else if (sent.Known is not null || !sent.MayExist)
            {
                report.Find(Finding.Doubled, $"a job was refused, or has another id already:{Tell(sent.Known)}{Tell(job)}");
            }

            sent?.Known = job;
        }

        report.Count("jobs acknowledged", Accepted);
        report.Count("results compared", _known.Values.Count(job => job.Result is not null));
    }

    private void FindAll(Finding kind, IEnumerable<string> sentences)
    {
        foreach (string sentence in sentences.Where(_reported.Add))
        {
            report.Find(kind, sentence);
        }
    }

    private static bool IsOpen(KnownJob job) =>
        job.Sent is not null && double.IsInfinity(job.PulledAt) && double.IsInfinity(job.CancelledAt);

    private static string Tell(KnownJob? job) => job is null ? "" : $"\n    job {job.Id}, {job.Sent?.Iterations} iterations"
        + string.Concat(job.Story.TakeLast(12).Select(sentence => $"\n      {sentence}"));

    private KnownJob Find(string id, Call call, string what)
    {
        if (!_known.TryGetValue(id, out KnownJob? job))
        {
            _known[id] = job = new KnownJob(id);
        }

        job.Story.Add($"{what}: {call}");
        return job;
    }

    private void Take(KnownJob job, string key)
    {
        if ((job.TakenBy ??= key) != key)
        {
            report.Find(Finding.Doubled, $"a result was pulled or acknowledged twice:{Tell(job)}");
        }
    }

    private void Compare(KnownJob job, JobRow row)
    {
        if (row.Result is not null && (job.Result ??= row.Result) != row.Result)
        {
            report.Find(Finding.Wrong, $"a job has two results, {job.Result} and {row.Result}:{Tell(job)}");
        }
    }
}
