using System.Text;
using System.Text.Json;

namespace JobNode.Chaos.Load;

/// <summary>
/// A client that follows the documented retry protocol: it sends each request to a random node and, after a rejection or a lost
/// response, retries on a random node with the same idempotency key.
/// </summary>
internal sealed class LoadClient
{
    private const int MaxSampledIds = 100;

    private readonly string _name;
    private readonly History _history;
    private readonly Report _report;
    private readonly Random _random;
    private readonly RequestSender _sender;
    private readonly List<string> _sampledIds = [];
    private int _sequence;

    /// <param name="name">The prefix of all its idempotency keys.</param>
    /// <param name="http">Sends its requests. Its timeout must be infinite.</param>
    /// <param name="nodes">The API addresses of the nodes.</param>
    /// <param name="history">Records its requests.</param>
    /// <param name="report">Receives the anomalies in responses.</param>
    /// <param name="seed">Seeds its choice of requests.</param>
    /// <param name="proxy">The proxy between it and the nodes, or null.</param>
    public LoadClient(
        string name,
        HttpClient http,
        IReadOnlyList<Uri> nodes,
        History history,
        Report report,
        int seed,
        DelayingProxy? proxy = null)
    {
        (_name, _history, _report, _random) = (name, history, report, new Random(seed));
        _sender = new RequestSender(http, nodes, history, report, _random, proxy);
        Consumer = new Consumer(name, _sender, history, report, _random);
    }

    public Consumer Consumer { get; }

    /// <summary>Performs a random operation. Those with an idempotency key are retried until their outcome is known.</summary>
    public Task StepAsync() => _random.Next(100) switch
    {
        < 40 => EnqueueAsync(NewJob(), isKeyed: true),
        < 50 => EnqueueAsync(NewJob(), isKeyed: false),
        < 55 => SendBatchAsync(),
        < 75 => Consumer.StepAsync(),
        < 90 when _sampledIds.Count > 0 => ReadAsync(_sampledIds[_random.Next(_sampledIds.Count)]),
        < 93 => ListAsync(),
        _ => SendAndCancelAsync(),
    };

    /// <summary>
    /// Runs a job that takes seconds, so that its node may fail midway. Some are paused and resumed, and some have a proof.
    /// </summary>
    public async Task RunLongJobAsync()
    {
        SentJob job = NewLongJob(500_000, 4_000_000);
        string? id = await EnqueueAsync(job, isKeyed: true);
        if (id is null)
        {
            return;
        }

        if (_random.Next(3) == 0)
        {
            await ChangeStateAsync("pause", id);
            await Task.Delay(_random.Next(3_000));
            await ChangeStateAsync("resume", id);
        }

        for (string? state = null; state is null or "pending" or "running";)
        {
            await Task.Delay(500);
            state = await ExpectResumedAsync(id);
        }

        if (job.HasProof && await _sender.CallAsync($"proof {id}", HttpMethod.Get, $"jobs/{id}/proof") is { } proof
            && !(proof.Split('\n') is [_, var first, .., var last, ""]
                && first == $"1 {Oracle.Digest(job)}" && last == $"{job.Iterations} {job.Observed!.Result}"))
        {
            _report.Fail(Anomaly.Wrong, $"the proof of job {id} does not lead from its data to its result: {proof}");
        }
    }

    /// <summary>
    /// Pauses and resumes a job repeatedly. After all late duplicates have arrived, the job must still be resumed.
    /// </summary>
    public async Task PauseAndResumeAsync(Task allDelivered)
    {
        if (await EnqueueAsync(NewLongJob(200_000_000, 201_000_000), isKeyed: true) is not { } id)
        {
            return;
        }

        for (int i = 0; i < 3; i++)
        {
            await ChangeStateAsync("pause", id);
            await ChangeStateAsync("resume", id);
        }

        await allDelivered;
        await ExpectResumedAsync(id);
        await CancelAsync(id);
    }

    /// <summary>Appends about this many bytes to the log without affecting any job, by acknowledging unknown IDs.</summary>
    public async Task PadLogAsync(int bytes)
    {
        const int IdsPerRequest = 4_096;
        const int BytesPerId = 18;
        string ids = JsonSerializer.Serialize(Enumerable.Range(0, IdsPerRequest).Select(_ => Guid.CreateVersion7()));
        for (int i = 0; i < bytes / (IdsPerRequest * BytesPerId); i++)
        {
            await _sender.RetryAsync("padding", async (node, timeout) =>
            {
                var body = new StringContent(ids, Encoding.UTF8, "application/json");
                return (await _sender.RequestAsync("padding", HttpMethod.Post, "ack", node, timeout, key: null, body)).Effect
                    == Effect.Applied;
            });
        }
    }

    /// <summary>Sends a job to this node, without retries.</summary>
    /// <returns>True if it was accepted.</returns>
    public Task<bool> TryEnqueueAsync(Uri node)
    {
        SentJob job = NewJob();
        _history.RecordSend(job);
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
        // Every body is unique, so each result identifies its job.
        int length = _random.Next(40) == 0 ? _random.Next(200_000) : _random.Next(100);
        return new SentJob($"{_name}.{_sequence++}", length, (ulong)_random.Next(1, _random.Next(2, 60)))
        {
            Batch = _random.Next(2) == 0 ? SentJob.RandomBatch(_random) : "",
            IsSha256 = ChooseSha256(),
        };
    }

    /// <summary>All long jobs share one body, so checking their results takes a single chain per function.</summary>
    private SentJob NewLongJob(int minIterations, int maxIterations) =>
        new("the long chain", 0, (ulong)_random.Next(minIterations, maxIterations))
        {
            IsSha256 = ChooseSha256(),
            HasProof = _random.Next(2) == 0,
        };

    private bool ChooseSha256() => _random.Next(2) == 0;

    private async Task<string?> EnqueueAsync(SentJob job, bool isKeyed)
    {
        _history.RecordSend(job);
        string? key = isKeyed ? $"{_name}.{_sequence++}" : null;
        if (isKeyed)
        {
            await _sender.RetryAsync($"enqueue {key}", (node, timeout) => TryEnqueueAsync(job, node, key, timeout));
        }
        else
        {
            await TryEnqueueAsync(job, _sender.RandomNode(), key, _sender.RandomTimeout());
        }

        return SampleId(job);
    }

    private async Task<bool> TryEnqueueAsync(SentJob job, Uri node, string? key, TimeSpan timeout)
    {
        HttpContent body = new ByteArrayContent(Oracle.Body(job));
        if (job.Length % 2 == 1)
        {
            body = new MultipartFormDataContent { { body, "data", "file" } };
        }

        string path = $"enqueue?iterations={job.Iterations}" + (job.Batch.Length > 0 ? $"&batch={job.Batch}" : "")
            + (job.IsSha256 ? "&hash=sha256" : "") + (job.HasProof ? "&proof=true" : "");
        (Effect effect, string text, Attempt attempt) = await _sender.RequestAsync(
            "enqueue", HttpMethod.Put, path, node, timeout, key, body);
        job.MayExist |= effect != Effect.None;
        if (effect != Effect.Applied)
        {
            return false;
        }

        using JsonDocument json = JsonDocument.Parse(text);
        _history.RecordAccept(job, json.RootElement.GetProperty("id").GetString()!, attempt);
        return true;
    }

    /// <summary>
    /// Sends many jobs in one request, then retries those that were not accepted one by one, with the same keys.
    /// </summary>
    private async Task SendBatchAsync()
    {
        (SentJob Job, string Key)[] jobs =
            [.. Enumerable.Range(0, _random.Next(2, 20)).Select(_ => (NewJob(), $"{_name}.{_sequence++}"))];
        bool useDigests = _random.Next(2) == 0;
        string lines = string.Concat(jobs.Select(line =>
            (useDigests ? $"{{\"digest\":\"{Oracle.Digest(line.Job)}\","
                : $"{{\"data\":\"{Convert.ToBase64String(Oracle.Body(line.Job))}\",")
            + $"\"iterations\":{line.Job.Iterations},"
            + (line.Job.Batch.Length > 0 ? $"\"batch\":\"{line.Job.Batch}\"," : "")
            + (line.Job.IsSha256 ? "\"hash\":\"sha256\"," : "")
            + $"\"idempotencyKey\":\"{line.Key}\"}}\n"));
        Array.ForEach(jobs, line => _history.RecordSend(line.Job));
        (Effect effect, string text, Attempt attempt) = await _sender.RequestAsync(
            useDigests ? "digests" : "batch", HttpMethod.Post, "jobs", _sender.RandomNode(), _sender.RandomTimeout(),
            key: null, new StringContent(lines, Encoding.UTF8, "application/x-ndjson"));
        string[] responses = effect == Effect.Applied ? text.Split('\n', StringSplitOptions.RemoveEmptyEntries) : [];
        for (int i = 0; i < jobs.Length; i++)
        {
            (SentJob job, string key) = jobs[i];
            job.MayExist = true;
            using JsonDocument? json = i < responses.Length ? JsonDocument.Parse(responses[i]) : null;
            if (json?.RootElement.TryGetProperty("id", out JsonElement id) == true)
            {
                _history.RecordAccept(job, id.GetString()!, attempt);
            }
            else
            {
                await _sender.RetryAsync($"enqueue {key}", (node, timeout) => TryEnqueueAsync(job, node, key, timeout));
            }

            SampleId(job);
        }
    }

    /// <returns>The job's state, "unknown", or null if there was no response.</returns>
    private async Task<string?> ExpectResumedAsync(string id)
    {
        JobRow? row = await ReadAsync(id);
        if (row is { IsPaused: true })
        {
            _report.Fail(Anomaly.Other, $"job {id} is paused, although the last acknowledged request resumed it");
            await ChangeStateAsync("resume", id);
        }

        return row?.State;
    }

    /// <returns>The job, whose state may be "unknown", or null if there was no response.</returns>
    private async Task<JobRow?> ReadAsync(string id)
    {
        (Effect effect, string text, Attempt attempt) = await _sender.RequestAsync(
            "read", HttpMethod.Get, $"jobs/{id}", _sender.RandomNode(), _sender.RandomTimeout(), key: null);
        if (effect == Effect.Applied)
        {
            using JsonDocument json = JsonDocument.Parse(text);
            var row = JobRow.From(json.RootElement);
            _history.RecordRead(id, row, attempt);
            return row;
        }

        if (text.Contains("/problems/job-unknown", StringComparison.Ordinal))
        {
            _history.RecordRead(id, row: null, attempt);
            return new JobRow(id, "unknown", Result: null);
        }

        return null;
    }

    private async Task ListAsync()
    {
        (Effect effect, string text, Attempt attempt) = await _sender.RequestAsync(
            "list", HttpMethod.Get, "jobs?state=completed&limit=20", _sender.RandomNode(), _sender.RandomTimeout(), key: null);
        if (effect == Effect.Applied)
        {
            using JsonDocument json = JsonDocument.Parse(text);
            foreach (JobRow row in json.RootElement.GetProperty("jobs").EnumerateArray().Select(JobRow.From))
            {
                _history.RecordRead(row.Id, row, attempt);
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
        await _sender.RetryAsync($"cancel {id}", async (node, timeout) =>
        {
            (Effect effect, string text, Attempt attempt) = await _sender.RequestAsync(
                "cancel", HttpMethod.Delete, $"jobs/{id}", node, timeout, key: null);
            if (effect == Effect.Applied)
            {
                _history.RecordCancel(id, attempt);
            }

            return effect == Effect.Applied || text.Contains("/problems/already-finished", StringComparison.Ordinal);
        });
    }

    private Task ChangeStateAsync(string action, string id)
    {
        (string path, string key) = ($"jobs/{action}?search={id}", $"{_name}.{_sequence++}");
        return _sender.RetryAsync($"{action} {id}", async (node, timeout) =>
            (await _sender.RequestAsync(action, HttpMethod.Post, path, node, timeout, key)).Effect == Effect.Applied);
    }

    private string? SampleId(SentJob job)
    {
        if (job.Observed is { } observed)
        {
            if (_sampledIds.Count == MaxSampledIds)
            {
                _sampledIds.RemoveAt(_random.Next(MaxSampledIds));
            }

            _sampledIds.Add(observed.Id);
        }

        return job.Observed?.Id;
    }
}
