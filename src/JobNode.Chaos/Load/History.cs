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

    /// <summary>Otherwise the job names no function, and gets SHA-512.</summary>
    public bool IsSha256 { get; init; }

    public bool HasProof { get; init; }

    /// <summary>The job's batch; empty if none.</summary>
    public string Batch { get; init; } = "";

    /// <summary>When it was first sent, in seconds on the history's clock.</summary>
    public double SentAt { get; set; }

    /// <summary>Whether an attempt was accepted, or may have been.</summary>
    public bool MayExist { get; set; }

    public ObservedJob? Observed { get; set; }

    /// <summary>The correct result, from <see cref="Oracle"/>.</summary>
    public string? Expected { get; set; }

    public static string RandomBatch(Random random) => $"batch{random.Next(3)}";
}

/// <summary>What the responses revealed about one job ID. Each time is that of the first response to show the state.</summary>
internal sealed class ObservedJob(string id)
{
    public string Id => id;

    public SentJob? Sent { get; set; }

    public string? Result { get; set; }

    /// <summary>The key of the acknowledgment, or of the pull that took the result without a lease.</summary>
    public string? TakenBy { get; set; }

    public double AcceptedAt { get; set; } = double.PositiveInfinity;

    public double CompletedAt { get; set; } = double.PositiveInfinity;

    public double PulledAt { get; set; } = double.PositiveInfinity;

    public double CancelledAt { get; set; } = double.PositiveInfinity;

    public List<string> Events { get; } = [];
}

/// <summary>A job in a response. Pull responses omit the state.</summary>
internal sealed record JobRow(string Id, string State, string? Result)
{
    public bool IsFinished => State is "completed" or "pulled";

    public bool IsPaused { get; private init; }

    public int? Deliveries { get; private init; }

    public static JobRow From(JsonElement job) => new(
        job.GetProperty("id").GetString()!,
        job.TryGetProperty("state", out JsonElement state) ? state.GetString()! : "pulled",
        job.GetProperty("result").GetString())
    {
        IsPaused = job.TryGetProperty("paused", out JsonElement paused) && paused.GetBoolean(),
        Deliveries = job.TryGetProperty("deliveries", out JsonElement deliveries) ? deliveries.GetInt32() : null,
    };

    public static JobRow[] ParseAll(string json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        return [.. document.RootElement.EnumerateArray().Select(From)];
    }
}

/// <summary>One attempt at a request.</summary>
/// <param name="Description">A description, such as "pull k12 at n2".</param>
/// <param name="Begin">Start time, in seconds on the history's clock.</param>
/// <param name="End">End time, in seconds on the history's clock.</param>
internal readonly record struct Attempt(string Description, double Begin, double End)
{
    public override string ToString() => $"{Description} ({Begin:F3} to {End:F3} s)";
}

/// <summary>
/// Records the clients' requests and responses. Reports contradictions immediately and checks every job at the end, using only
/// what the clients observed.
/// </summary>
internal sealed class History(Report report)
{
    private readonly Lock _lock = new();
    private readonly long _startedAt = Stopwatch.GetTimestamp();
    private readonly List<SentJob> _sent = [];
    private readonly Dictionary<string, ObservedJob> _observed = [];
    private readonly Dictionary<string, IReadOnlyList<string>> _pulls = [];
    private readonly List<ClientOp> _ops = [];

    /// <summary>The keys of pulls and acknowledgments still awaiting a response, and when each was first sent.</summary>
    private readonly Dictionary<string, double> _inFlight = [];

    private readonly HashSet<string> _reported = [];

    public double Now => Stopwatch.GetElapsedTime(_startedAt).TotalSeconds;

    public int Accepted { get; private set; }

    public void RecordSend(SentJob job)
    {
        lock (_lock)
        {
            job.SentAt = Now;
            _sent.Add(job);
        }
    }

    public void RecordAccept(SentJob job, string id, Attempt attempt)
    {
        lock (_lock)
        {
            ObservedJob observed = Observe(id, attempt, "accepted");
            if ((job.Observed ?? observed) != observed || (observed.Sent ?? job) != job)
            {
                report.Fail(Anomaly.Doubled, $"a job has two IDs, or an ID has two jobs:{Dump(job.Observed)}{Dump(observed)}");
                return;
            }

            if (job.Observed is null)
            {
                _ops.Add(new ClientOp(OpKind.Enqueue, job.SentAt, attempt.End)
                {
                    Jobs = [id],
                    Batch = job.Batch,
                    HasResult = job.Iterations == 1,
                });
                Accepted++;
                (job.Observed, observed.Sent, observed.AcceptedAt) = (observed, job, attempt.End);
            }
        }
    }

    /// <summary>Marks a pull or an acknowledgment as in flight.</summary>
    public void RecordInvoke(string key)
    {
        lock (_lock)
        {
            _inFlight[key] = Now;
        }
    }

    /// <summary>Records a failed attempt at a pull or an acknowledgment.</summary>
    public void RecordFailure(ClientOp op, Effect effect, Attempt attempt)
    {
        // A long poll that is rejected while waiting has taken nothing, but its key may now be bound to an empty response.
        if (effect == Effect.Unknown || (op.Wait > 0 && double.IsInfinity(op.Lease)))
        {
            lock (_lock)
            {
                _ops.Add(op with { Begin = attempt.Begin, End = double.PositiveInfinity });
            }
        }
    }

    /// <summary>Records pulled results. Leased results are redelivered unless they are acknowledged.</summary>
    public void RecordPull(ClientOp pull, IReadOnlyList<JobRow> rows, Attempt attempt)
    {
        bool isLease = double.IsFinite(pull.Lease);
        lock (_lock)
        {
            _ops.Add(pull with { Counts = [.. rows.Select(row => row.Deliveries).OfType<int>()] });
            _inFlight.Remove(pull.Key);

            // A key that returned nothing may be polled again.
            if (!isLease && _pulls.GetValueOrDefault(pull.Key) is { Count: > 0 } before && !before.SequenceEqual(pull.Jobs))
            {
                report.Fail(Anomaly.Other, $"{attempt} returned {rows.Count} jobs, but {before.Count} different ones before");
            }

            _pulls[pull.Key] = pull.Jobs;
            foreach (JobRow row in rows)
            {
                ObservedJob job = Observe(row.Id, attempt, isLease ? "leased" : "pulled");
                CheckResult(job, row);
                if (!isLease)
                {
                    MarkTaken(job, pull.Key);
                    job.PulledAt = Math.Min(job.PulledAt, attempt.End);
                }
            }
        }
    }

    /// <summary>
    /// Records a duplicate pull that the proxy delivered late. Unless it takes a lease, it may return only the results that its
    /// client received.
    /// </summary>
    public void RecordLatePull(ClientOp pull, IReadOnlyList<string> ids, Attempt attempt)
    {
        lock (_lock)
        {
            _ops.Add(pull with { Begin = attempt.Begin, End = attempt.End, IsLateDuplicate = true });
            if (double.IsInfinity(pull.Lease)
                && !_inFlight.ContainsKey(pull.Key)
                && ids.Except(_pulls[pull.Key]).ToArray() is [var first, ..] unseen)
            {
                report.Fail(Anomaly.Lost, $"a late duplicate took {unseen.Length} results after its client had received "
                    + $"{_pulls[pull.Key].Count}:{Dump(Observe(first, attempt, "pulled"))}");
            }
        }
    }

    /// <summary>
    /// Records an acknowledgment. None of the requested results may be redelivered afterward, but only those in the response were
    /// acknowledged by this key.
    /// </summary>
    public void RecordAck(string key, IReadOnlyList<string> ids, IReadOnlyList<string> acked, Attempt attempt)
    {
        report.Count("results acknowledged", acked.Count);
        lock (_lock)
        {
            _ops.Add(new ClientOp(OpKind.Acknowledge, attempt.Begin, attempt.End) { Key = key, Jobs = acked });
            _inFlight.Remove(key);
            foreach (string id in ids)
            {
                bool isFirst = acked.Contains(id);
                ObservedJob job = Observe(id, attempt, isFirst ? "acknowledged" : "already acknowledged");
                if (isFirst)
                {
                    MarkTaken(job, key);
                }

                job.PulledAt = Math.Min(job.PulledAt, attempt.End);
            }
        }
    }

    /// <summary>Records a nack before it is sent, and again with the results that its response confirms.</summary>
    public void RecordNack(ClientOp nack)
    {
        lock (_lock)
        {
            _ops.Add(nack);
        }
    }

    /// <summary>
    /// Checks a GET /jobs/{id} response for linearizability: it must reflect everything acknowledged before the request was sent.
    /// </summary>
    /// <param name="id">The job's ID.</param>
    /// <param name="row">The job, or null if it is unknown.</param>
    /// <param name="attempt">The request.</param>
    public void RecordRead(string id, JobRow? row, Attempt attempt)
    {
        lock (_lock)
        {
            ObservedJob job = Observe(id, attempt, row?.State ?? "unknown");
            if (row is null)
            {
                if (job.AcceptedAt < attempt.Begin)
                {
                    report.Fail(Anomaly.Lost, $"an accepted job is unknown:{Dump(job)}");
                }

                return;
            }

            CheckResult(job, row);
            _ops.Add(new ClientOp(OpKind.Read, attempt.Begin, attempt.End) { Jobs = [id], HasResult = row.IsFinished });

            // Once one client has seen a state, every later request must see it too.
            job.AcceptedAt = Math.Min(job.AcceptedAt, attempt.End);
            if ((job.CompletedAt < attempt.Begin && !row.IsFinished)
                || (job.PulledAt < attempt.Begin && row.State != "pulled")
                || (job.CancelledAt < attempt.Begin && row.State != "cancelled"))
            {
                report.Fail(Anomaly.Other, $"stale read:{Dump(job)}");
            }

            if (row.IsFinished)
            {
                job.CompletedAt = Math.Min(job.CompletedAt, attempt.End);
            }

            if (row.State == "cancelled")
            {
                job.CancelledAt = Math.Min(job.CancelledAt, attempt.End);
            }
        }
    }

    public void RecordCancel(string id, Attempt attempt)
    {
        lock (_lock)
        {
            ObservedJob job = Observe(id, attempt, "cancelled");
            job.CancelledAt = Math.Min(job.CancelledAt, attempt.End);
        }
    }

    /// <summary>Returns accepted jobs that no client has pulled or cancelled.</summary>
    public IReadOnlyList<string> FindOutstanding()
    {
        lock (_lock)
        {
            return [.. _observed.Values.Where(IsOutstanding).Select(job => job.Id)];
        }
    }

    /// <summary>
    /// Checks the history so far and reports new anomalies. Requests may be in flight, but the proxy must not be holding any.
    /// </summary>
    /// <param name="quiet">The intervals without faults.</param>
    /// <param name="elections">See <see cref="ElectionMonitor.Intervals"/>.</param>
    public void CheckOps(
        IReadOnlyCollection<(double From, double To)> quiet, IReadOnlyCollection<(double From, double To)> elections)
    {
        ClientOp[] ops;
        lock (_lock)
        {
            // In-flight requests may have taken any result.
            ops = [.. _ops, new(OpKind.Pull, _inFlight.Values.Append(Now).Min(), double.PositiveInfinity) { Key = "open" }];
        }

        var checker = new HistoryChecker(ops, elections);
        FailAll(Anomaly.Doubled, checker.FindDuplicates());
        FailAll(Anomaly.Other, checker.FindSkipped());
        FailAll(Anomaly.Other, checker.FindOutOfOrder());
        FailAll(Anomaly.Other, checker.FindMiscounted());
        FailAll(Anomaly.Other, checker.FindStalled(quiet));
    }

    /// <summary>
    /// Checks that every job was pulled or cancelled and that all results are correct. Call after the last request.
    /// </summary>
    public void CheckJobs()
    {
        Oracle.Compute(_sent.Where(job => job.Observed is null or { Result: not null }));
        foreach (ObservedJob job in _observed.Values)
        {
            if (IsOutstanding(job))
            {
                report.Fail(Anomaly.Lost, $"an accepted job was neither pulled nor cancelled:{Dump(job)}");
            }

            if (double.IsFinite(job.PulledAt) && job.TakenBy is null)
            {
                report.Fail(Anomaly.Lost, $"a result is gone, but no client has pulled or acknowledged it:{Dump(job)}");
            }

            if (job.TakenBy is not null && double.IsFinite(job.CancelledAt))
            {
                report.Fail(Anomaly.Other, $"a cancelled job has a result:{Dump(job)}");
            }

            if (job is { Sent: { } sent, Result: { } result } && result != sent.Expected)
            {
                report.Fail(Anomaly.Wrong, $"{sent.Iterations} iterations give {sent.Expected}:{Dump(job)}");
            }
        }

        // Jobs that no client saw accepted. Each must stem from a request with an unknown outcome.
        Dictionary<string, SentJob> byResult = _sent.Where(job => job.Expected is not null)
            .DistinctBy(job => job.Expected).ToDictionary(job => job.Expected!);
        foreach (ObservedJob job in _observed.Values.Where(job => job is { Sent: null, Result: not null }))
        {
            if (!byResult.TryGetValue(job.Result!, out SentJob? sent))
            {
                report.Fail(Anomaly.Wrong, $"no client sent a job with this result:{Dump(job)}");
            }
            else if (sent.Observed is not null || !sent.MayExist)
            {
                report.Fail(Anomaly.Doubled, $"a job was rejected, or already has another ID:{Dump(sent.Observed)}{Dump(job)}");
            }

            sent?.Observed = job;
        }

        report.Count("jobs acknowledged", Accepted);
        report.Count("results compared", _observed.Values.Count(job => job.Result is not null));
        report.Count("results of SHA-256", _observed.Values.Count(job => job is { Result: not null, Sent.IsSha256: true }));
    }

    private void FailAll(Anomaly kind, IEnumerable<string> messages)
    {
        foreach (string message in messages.Where(_reported.Add))
        {
            report.Fail(kind, message);
        }
    }

    private static bool IsOutstanding(ObservedJob job) =>
        job.Sent is not null && double.IsInfinity(job.PulledAt) && double.IsInfinity(job.CancelledAt);

    private static string Dump(ObservedJob? job) => job is null ? "" : $"\n    job {job.Id}, {job.Sent?.Iterations} iterations"
        + string.Concat(job.Events.TakeLast(12).Select(message => $"\n      {message}"));

    private ObservedJob Observe(string id, Attempt attempt, string state)
    {
        if (!_observed.TryGetValue(id, out ObservedJob? job))
        {
            _observed[id] = job = new ObservedJob(id);
        }

        job.Events.Add($"{state}: {attempt}");
        return job;
    }

    private void MarkTaken(ObservedJob job, string key)
    {
        if ((job.TakenBy ??= key) != key)
        {
            report.Fail(Anomaly.Doubled, $"a result was pulled or acknowledged twice:{Dump(job)}");
        }
    }

    private void CheckResult(ObservedJob job, JobRow row)
    {
        if (row.Result is not null && (job.Result ??= row.Result) != row.Result)
        {
            report.Fail(Anomaly.Wrong, $"a job has two results, {job.Result} and {row.Result}:{Dump(job)}");
        }
    }
}
