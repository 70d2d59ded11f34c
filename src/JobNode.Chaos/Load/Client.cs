using System.Text;
using System.Text.Json;

namespace JobNode.Chaos.Load;

/// <summary>
/// A client that follows the documentation: it calls random nodes, and if the answer is lost or a refusal, repeats the call
/// on another node with the same key.
/// </summary>
internal sealed class Client
{
    private const int RememberedMax = 100;

    private readonly string _name;
    private readonly Ledger _ledger;
    private readonly Report _report;
    private readonly Random _random;
    private readonly Caller _caller;
    private readonly List<string> _remembered = [];
    private readonly bool _pauses;
    private int _number;

    /// <param name="name">Begins all its keys.</param>
    /// <param name="http">Makes its calls. Its time-out must be infinite.</param>
    /// <param name="nodes">The API addresses of the nodes.</param>
    /// <param name="ledger">Records its calls.</param>
    /// <param name="report">Gets what is wrong with the answers.</param>
    /// <param name="seed">Determines its calls.</param>
    /// <param name="leases">Whether the nodes know leases.</param>
    /// <param name="pauses">Whether they can pause jobs.</param>
    /// <param name="proxy">Stands between it and the nodes; null if none does.</param>
    public Client(
        string name,
        HttpClient http,
        IReadOnlyList<Uri> nodes,
        Ledger ledger,
        Report report,
        int seed,
        bool leases,
        bool pauses,
        LateProxy? proxy = null)
    {
        (_name, _ledger, _report, _random, _pauses) = (name, ledger, report, new Random(seed), pauses);
        _caller = new Caller(http, nodes, ledger, report, _random, proxy);
        Consumer = new Consumer(name, _caller, ledger, report, _random, leases);
    }

    public Consumer Consumer { get; }

    /// <summary>Makes a random call, and repeats it until its effect is known.</summary>
    public Task StepAsync() => _random.Next(100) switch
    {
        < 40 => EnqueueAsync(NewJob(), isKeyed: true),
        < 50 => EnqueueAsync(NewJob(), isKeyed: false),
        < 55 => SendBatchAsync(),
        < 75 => Consumer.StepAsync(),
        < 90 when _remembered.Count > 0 => ReadAsync(_remembered[_random.Next(_remembered.Count)]),
        < 93 => ListAsync(),
        _ => SendAndCancelAsync(),
    };

    /// <summary>Runs a job that takes seconds, so that its node may fail meanwhile. Some are paused for a while.</summary>
    public async Task RunLongJobAsync()
    {
        SentJob job = NewLongJob(500_000, 4_000_000);
        string? id = await EnqueueAsync(job, isKeyed: true);
        if (id is null)
        {
            return;
        }

        if (_pauses && _random.Next(3) == 0)
        {
            await ChangeAsync("pause", id);
            await Task.Delay(_random.Next(3_000));
            await ChangeAsync("resume", id);
        }

        for (string? state = null; state is null or "pending" or "running";)
        {
            await Task.Delay(500);
            state = await ExpectResumedAsync(id);
        }
    }

    /// <summary>Pauses and resumes a job a few times. Once all copies of these calls have arrived, the last must hold.</summary>
    public async Task PauseAndResumeAsync(Task allArrived)
    {
        if (!_pauses || await EnqueueAsync(NewLongJob(200_000_000, 201_000_000), isKeyed: true) is not { } id)
        {
            return;
        }

        for (int i = 0; i < 3; i++)
        {
            await ChangeAsync("pause", id);
            await ChangeAsync("resume", id);
        }

        await allArrived;
        await ExpectResumedAsync(id);
        await CancelAsync(id);
    }

    /// <summary>Writes about this many bytes to the log, and leaves the jobs as they are: it acknowledges unknown ids.</summary>
    public async Task PadLogAsync(int bytes)
    {
        const int IdsPerCall = 4_096;
        const int BytesPerId = 18;
        string ids = JsonSerializer.Serialize(Enumerable.Range(0, IdsPerCall).Select(_ => Guid.CreateVersion7()));
        for (int i = 0; i < bytes / (IdsPerCall * BytesPerId); i++)
        {
            await _caller.UntilKnownAsync("padding", async (node, limit) =>
            {
                var body = new StringContent(ids, Encoding.UTF8, "application/json");
                return (await _caller.CallAsync("padding", HttpMethod.Post, "ack", node, limit, key: null, body)).Effect
                    == Effect.Done;
            });
        }
    }

    /// <summary>Sends a job to this node, without retries.</summary>
    /// <returns>True if it was accepted.</returns>
    public Task<bool> TryEnqueueAsync(Uri node)
    {
        SentJob job = NewJob();
        _ledger.Send(job);
        return TryEnqueueAsync(job, node, key: null, TimeSpan.FromSeconds(12));
    }

    public async Task ReadAllAsync(IEnumerable<string> ids)
    {
        foreach (string id in ids)
        {
            await ReadAsync(id);
        }
    }

    private SentJob NewJob()
    {
        // Every body is different, so that each result identifies its job.
        int length = _random.Next(40) == 0 ? _random.Next(200_000) : _random.Next(100);
        return new SentJob($"{_name}.{_number++}", length, (ulong)_random.Next(1, _random.Next(2, 60)))
        {
            Batch = _random.Next(2) == 0 ? SentJob.AnyBatch(_random) : "",
        };
    }

    /// <summary>All long jobs have the same body, so that a single chain has to be computed to check their results.</summary>
    private SentJob NewLongJob(int iterationsMin, int iterationsMax) =>
        new("the long chain", 0, (ulong)_random.Next(iterationsMin, iterationsMax));

    private async Task<string?> EnqueueAsync(SentJob job, bool isKeyed)
    {
        _ledger.Send(job);
        string? key = isKeyed ? $"{_name}.{_number++}" : null;
        if (isKeyed)
        {
            await _caller.UntilKnownAsync($"enqueue {key}", (node, limit) => TryEnqueueAsync(job, node, key, limit));
        }
        else
        {
            await TryEnqueueAsync(job, _caller.AnyNode(), key, _caller.AnyLimit());
        }

        return Remember(job);
    }

    private async Task<bool> TryEnqueueAsync(SentJob job, Uri node, string? key, TimeSpan limit)
    {
        HttpContent body = new ByteArrayContent(Oracle.Body(job));
        if (job.Length % 2 == 1)
        {
            body = new MultipartFormDataContent { { body, "data", "file" } };
        }

        string path = $"enqueue?iterations={job.Iterations}" + (job.Batch.Length > 0 ? $"&batch={job.Batch}" : "");
        (Effect effect, string text, Call call) = await _caller.CallAsync(
            "enqueue", HttpMethod.Put, path, node, limit, key, body);
        job.MayExist |= effect != Effect.None;
        if (effect != Effect.Done)
        {
            return false;
        }

        using JsonDocument answer = JsonDocument.Parse(text);
        _ledger.Accept(job, answer.RootElement.GetProperty("id").GetString()!, call);
        return true;
    }

    /// <summary>Sends many jobs in one call. Sends those that are not accepted again one by one, with the same keys.</summary>
    private async Task SendBatchAsync()
    {
        (SentJob Job, string Key)[] jobs =
            [.. Enumerable.Range(0, _random.Next(2, 20)).Select(_ => (NewJob(), $"{_name}.{_number++}"))];
        string lines = string.Concat(jobs.Select(line =>
            $"{{\"data\":\"{Convert.ToBase64String(Oracle.Body(line.Job))}\",\"iterations\":{line.Job.Iterations},"
            + (line.Job.Batch.Length > 0 ? $"\"batch\":\"{line.Job.Batch}\"," : "")
            + $"\"idempotencyKey\":\"{line.Key}\"}}\n"));
        Array.ForEach(jobs, line => _ledger.Send(line.Job));
        (Effect effect, string text, Call call) = await _caller.CallAsync(
            "batch", HttpMethod.Post, "jobs", _caller.AnyNode(), _caller.AnyLimit(), key: null,
            new StringContent(lines, Encoding.UTF8, "application/x-ndjson"));
        string[] answers = effect == Effect.Done ? text.Split('\n', StringSplitOptions.RemoveEmptyEntries) : [];
        for (int i = 0; i < jobs.Length; i++)
        {
            (SentJob job, string key) = jobs[i];
            job.MayExist = true;
            using JsonDocument? answer = i < answers.Length ? JsonDocument.Parse(answers[i]) : null;
            if (answer?.RootElement.TryGetProperty("id", out JsonElement id) == true)
            {
                _ledger.Accept(job, id.GetString()!, call);
            }
            else
            {
                await _caller.UntilKnownAsync($"enqueue {key}", (node, limit) => TryEnqueueAsync(job, node, key, limit));
            }

            Remember(job);
        }
    }

    /// <returns>The job's state, "unknown", or null if there was no answer.</returns>
    private async Task<string?> ExpectResumedAsync(string id)
    {
        JobRow? row = await ReadAsync(id);
        if (row is { IsPaused: true })
        {
            _report.Find(Finding.Other, $"job {id} is paused, although the last change that was answered resumed it");
            await ChangeAsync("resume", id);
        }

        return row?.State;
    }

    /// <returns>The job, whose state may be "unknown", or null if there was no answer.</returns>
    private async Task<JobRow?> ReadAsync(string id)
    {
        (Effect effect, string text, Call call) = await _caller.CallAsync(
            "read", HttpMethod.Get, $"jobs/{id}", _caller.AnyNode(), _caller.AnyLimit(), key: null);
        if (effect == Effect.Done)
        {
            using JsonDocument answer = JsonDocument.Parse(text);
            var row = JobRow.From(answer.RootElement);
            _ledger.Read(id, row, call);
            return row;
        }

        if (text.Contains("/problems/job-unknown", StringComparison.Ordinal))
        {
            _ledger.Read(id, row: null, call);
            return new JobRow(id, "unknown", Result: null);
        }

        return null;
    }

    private async Task ListAsync()
    {
        (Effect effect, string text, Call call) = await _caller.CallAsync(
            "list", HttpMethod.Get, "jobs?state=completed&limit=20", _caller.AnyNode(), _caller.AnyLimit(), key: null);
        if (effect == Effect.Done)
        {
            using JsonDocument answer = JsonDocument.Parse(text);
            foreach (JobRow row in answer.RootElement.GetProperty("jobs").EnumerateArray().Select(JobRow.From))
            {
                _ledger.Read(row.Id, row, call);
            }
        }
    }

    private async Task SendAndCancelAsync()
    {
        if (await EnqueueAsync(NewLongJob(100_000, 1_000_000), isKeyed: true) is { } id)
        {
            await CancelAsync(id);
        }
    }

    private async Task CancelAsync(string id)
    {
        await _caller.UntilKnownAsync($"cancel {id}", async (node, limit) =>
        {
            (Effect effect, string text, Call call) = await _caller.CallAsync(
                "cancel", HttpMethod.Delete, $"jobs/{id}", node, limit, key: null);
            if (effect == Effect.Done)
            {
                _ledger.Cancel(id, call);
            }

            return effect == Effect.Done || text.Contains("/problems/already-finished", StringComparison.Ordinal);
        });
    }

    private Task ChangeAsync(string change, string id)
    {
        (string path, string key) = ($"jobs/{change}?search={id}", $"{_name}.{_number++}");
        return _caller.UntilKnownAsync($"{change} {id}", async (node, limit) =>
            (await _caller.CallAsync(change, HttpMethod.Post, path, node, limit, key)).Effect == Effect.Done);
    }

    private string? Remember(SentJob job)
    {
        if (job.Known is { } known)
        {
            if (_remembered.Count == RememberedMax)
            {
                _remembered.RemoveAt(_random.Next(RememberedMax));
            }

            _remembered.Add(known.Id);
        }

        return job.Known?.Id;
    }
}
