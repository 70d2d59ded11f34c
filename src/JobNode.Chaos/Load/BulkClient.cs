using System.Text.Json;
using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>How a <see cref="BulkClient"/> selects all jobs of a round.</summary>
internal enum BulkScope
{
    Batch = 0,
    Client = 1,
    ClientAndBatch = 2,
}

/// <summary>
/// Works in rounds: enqueues a batch of jobs that take days, changes them in every way, and cancels them. After each response, it
/// lists them and compares them with a <see cref="BulkModel"/>. They have no results, so they stay out of the history.
/// </summary>
/// <param name="name">The prefix of its batches and idempotency keys.</param>
/// <param name="address">The address that it connects from, which no other client may use.</param>
/// <param name="sender">Sends its requests.</param>
/// <param name="report">Receives the anomalies.</param>
/// <param name="random">Chooses the changes.</param>
internal sealed class BulkClient(string name, string address, RequestSender sender, Report report, Random random)
{
    /// <summary>More than one command holds, so that a fault can interrupt a change halfway.</summary>
    private const int LargeBatchJobs = 5_000;
    private const int SmallBatchJobs = 5;

    /// <summary>A node waits ten seconds for a leader before it refuses. A client that gives up sooner never sees that.</summary>
    private static readonly TimeSpan RefusalTimeout = TimeSpan.FromSeconds(25);

    private readonly Queue<Func<Task>> _steps = new();
    private BulkModel _model = new();
    private BulkScope _scope;
    private int _round;
    private int _sequence;
    private bool _hasDiverged;

    /// <summary>Every how many rounds the batch is large; 0 for never. Its jobs stay in all later snapshots.</summary>
    public int LargeBatchInterval { get; init; }

    private string Batch => $"{name}.b{_round}";

    /// <summary>Makes one change, and checks its effect.</summary>
    public Task StepAsync()
    {
        if (_steps.Count == 0)
        {
            Func<Task>[] changes =
            [
                .. Enum.GetValues<ChangeKind>().Select(kind => (Func<Task>)(() => ChangeAsync(NewChange(kind, ChooseIds())))),
                .. Enum.GetValues<ChangeKind>().Where(kind => kind != ChangeKind.Cancel)
                    .Select(kind => (Func<Task>)(() => ChangeAsync(NewChange(kind, ids: null)))),
                () => EnqueueAsync(1),
            ];
            random.Shuffle(changes);
            Array.ForEach([() => BeginRoundAsync((BulkScope)(_round % 3)), .. changes, EndRoundAsync], _steps.Enqueue);
        }

        return _steps.Dequeue()();
    }

    /// <summary>Begins a round, and leaves its jobs paused until <see cref="ReleaseAsync"/>.</summary>
    public async Task HoldAsync(BulkScope scope)
    {
        await BeginRoundAsync(scope);
        foreach (ChangeKind kind in (ChangeKind[])[ChangeKind.Priority, ChangeKind.Cancel, ChangeKind.Pause])
        {
            await ChangeAsync(NewChange(kind, ChooseIds()));
        }

        await ChangeAsync(new BulkChange(ChangeKind.Pause), mayGiveUp: false);
    }

    /// <summary>Checks that the pause still holds old and new jobs, and that it can be lifted.</summary>
    public async Task ReleaseAsync()
    {
        await EnqueueAsync(1);
        await ChangeAsync(new BulkChange(ChangeKind.Resume), mayGiveUp: false);
        await EnqueueAsync(1);
        await EndRoundAsync();
    }

    /// <summary>Cancels the round's jobs, and lifts its pause.</summary>
    public async Task EndRoundAsync()
    {
        _steps.Clear();
        if (_model.Unfinished.Length > 0)
        {
            await ChangeAsync(new BulkChange(ChangeKind.Cancel));
        }

        if (_model.Unfinished.Length > 0)
        {
            await ChangeAsync(new BulkChange(ChangeKind.Cancel), mayGiveUp: false);
        }

        if (_model.HoldsNewJobs)
        {
            await ChangeAsync(new BulkChange(ChangeKind.Resume), mayGiveUp: false);
        }
    }

    /// <summary>Compares the jobs with the model, and reports the first difference of each round.</summary>
    /// <param name="occasion">Begins the report.</param>
    /// <param name="reader">Reaches the cluster to check, which may be a restored copy.</param>
    public async Task VerifyAsync(string occasion, RequestSender reader)
    {
        var listed = new Dictionary<string, JobSettings>();
        for (string? page = ""; page is not null;)
        {
            string path = $"jobs?batch={Batch}&limit=1000{page}";
            if (await reader.CallAsync($"bulk-list {Batch}", HttpMethod.Get, path) is not { } text)
            {
                return;
            }

            using JsonDocument json = JsonDocument.Parse(text);
            foreach (JsonElement job in json.RootElement.GetProperty("jobs").EnumerateArray())
            {
                var row = JobRow.From(job);
                listed[row.Id] = new JobSettings(row.State == "cancelled", row.IsPaused, job.GetProperty("priority").GetInt32());
            }

            page = json.RootElement.GetProperty("nextCursor").GetString() is { } cursor
                ? $"&cursor={Uri.EscapeDataString(cursor)}"
                : null;
        }

        if (_model.FindDifference(listed) is { } difference && !(_hasDiverged && reader == sender))
        {
            _hasDiverged |= reader == sender;
            report.Fail(Anomaly.Other, $"{occasion}, in batch {Batch} {difference}");
        }
    }

    private Task BeginRoundAsync(BulkScope scope)
    {
        (_model, _scope, _hasDiverged) = (new BulkModel(), scope, false);
        _round++;
        return EnqueueAsync(LargeBatchInterval > 0 && _round % LargeBatchInterval == 0 ? LargeBatchJobs : SmallBatchJobs);
    }

    private BulkChange NewChange(ChangeKind kind, string[]? ids) => new(kind, ids, random.Next(1, 10));

    private string[] ChooseIds() => [.. random.GetItems(_model.Unfinished, 2).Distinct()];

    private async Task EnqueueAsync(int count)
    {
        string lines = string.Concat(Enumerable.Range(0, count).Select(
            _ => $"{{\"text\":\"\",\"idempotencyKey\":\"{name}.{_sequence++}\"}}\n"));
        Array.ForEach(
            await sender.EnqueueAllAsync($"bulk-enqueue {Batch}", $"jobs?iterations=1000000000000&batch={Batch}", lines),
            _model.Add);
        await VerifyAsync("after an enqueue", sender);
    }

    /// <summary>
    /// Retries a change until it is acknowledged. If its first attempt is refused, it must have had no effect: that is checked,
    /// and with <paramref name="mayGiveUp"/> it is not sent again, so that a late effect shows too.
    /// </summary>
    private async Task ChangeAsync(BulkChange change, bool mayGiveUp = true)
    {
        (string label, HttpMethod method, string path) = ToRequest(change);
        string key = $"{name}.{_sequence++}";
        bool mayHaveApplied = false;
        await sender.RetryAsync($"{label} {key}", async (node, timeout) =>
        {
            timeout = random.Next(4) == 0 ? timeout : RefusalTimeout;
            (Effect effect, string text, Attempt attempt) = await sender.RequestAsync(
                $"{label} {key}", method, path, node, timeout, key);
            mayHaveApplied |= effect == Effect.Unknown;
            if (effect == Effect.Applied)
            {
                int selected = _model.Apply(change);
                using JsonDocument json = JsonDocument.Parse(text);
                if (json.RootElement.TryGetProperty("jobs", out JsonElement count) && count.GetInt32() > selected)
                {
                    report.Fail(Anomaly.Other, $"{attempt} selected {selected} jobs, but reports more: {text}");
                }

                await VerifyAsync($"after {attempt} returned {text.Trim()}", sender);
                return true;
            }

            // Without a response, the request never reached a node.
            if (mayHaveApplied || text.Length == 0)
            {
                return false;
            }

            report.Count("refused bulk changes checked");
            await VerifyAsync($"after {attempt} was refused with {text.Trim()}", sender);
            return mayGiveUp;
        });
    }

    private (string Label, HttpMethod Method, string Path) ToRequest(BulkChange change)
    {
        if (change is { Kind: ChangeKind.Cancel, Ids: null } && _scope == BulkScope.Batch && random.Next(2) == 0)
        {
            return ("delete-batch", HttpMethod.Delete, $"batches/{Batch}");
        }

        (string by, string filter) = (change.Ids, _scope) switch
        {
            ({ } ids, _) => ("id", $"id={string.Join(',', ids)}"),
            (_, BulkScope.Batch) => ("batch", $"batch={Batch}"),
            (_, BulkScope.Client) => ("client", $"client={address}"),
            _ => ("client-and-batch", $"client={address}&batch={Batch}"),
        };
        string verb = change.Kind.ToString().ToLowerInvariant();
        string priority = change.Kind == ChangeKind.Priority ? $"&priority={change.Priority}" : "";
        return ($"{verb}-by-{by}", HttpMethod.Post, $"jobs/{verb}?{filter}{priority}");
    }
}
