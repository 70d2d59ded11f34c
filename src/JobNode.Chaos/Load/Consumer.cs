using System.Text;
using System.Text.Json;
using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>Pulls results, for good or with a lease, and waits for them if there are none.</summary>
internal sealed class Consumer(string name, Caller caller, Ledger ledger, Report report, Random random, bool leases)
{
    /// <summary>Shorter than many faults, so that results often come back while a consumer still works on them.</summary>
    public const int LeaseSeconds = 3;

    private const int WaitSecondsMax = 3;

    private int _number;

    public Task StepAsync() => leases && random.Next(2) == 0 ? LeaseAsync() : PullForGoodAsync();

    public Task PullNowAsync() => PullAsync(NewPull() with { Wait = 0 });

    /// <summary>Pulls until every accepted job is accounted for, or nothing has come for as long as three leases last: each
    /// change of leader may renew those of dead consumers.</summary>
    public async Task PullAllAsync()
    {
        double last = ledger.Now;
        for (int empty = 0; empty < 4 || (ledger.FindOpen().Count > 0 && ledger.Now - last < 3 * (LeaseSeconds + 1));)
        {
            await Task.Delay(empty < 4 ? 0 : 250);
            bool isEmpty = (await PullAsync(NewPull() with { Top = 1_000, Batch = "", Wait = 0 })).Length == 0;
            (empty, last) = isEmpty ? (empty + 1, last) : (0, ledger.Now);
        }
    }

    private async Task PullForGoodAsync()
    {
        ClientCall pull = NewPull();
        await PullAsync(pull);
        if (random.Next(10) == 0)
        {
            await PullAsync(pull);
        }
    }

    /// <summary>Leases results and acknowledges them. Some consumers are slow, and some die in the middle.</summary>
    private async Task LeaseAsync()
    {
        ClientCall pull = NewPull() with { Lease = LeaseSeconds };
        string[] ids = await PullAsync(pull);
        if (random.Next(4) == 0)
        {
            await Task.Delay(random.Next(2_000 * LeaseSeconds));
            ids = random.Next(2) == 0 ? ids : await PullAsync(pull);
        }

        if (ids.Length > 0 && random.Next(4) == 0)
        {
            ids = ids[..^random.Next(1, ids.Length + 1)];
            report.Count("consumer died");
        }

        if (ids.Length > 0)
        {
            await AcknowledgeAsync($"{pull.Key}.ack", ids);
        }
    }

    private ClientCall NewPull() => new(CallKind.Pull, 0, 0)
    {
        Key = $"{ClientCall.Once}{name}.r{_number++}",
        Top = random.Next(1, 100),
        Batch = random.Next(4) == 0 ? SentJob.AnyBatch(random) : "",
        Wait = random.Next(3) == 0 ? random.Next(1, WaitSecondsMax + 1) : 0,
    };

    /// <returns>The ids of the results that this key has now.</returns>
    public async Task<string[]> PullAsync(ClientCall pull)
    {
        ledger.Open(pull.Key);
        string path = $"pullCompleted?top={pull.Top}"
            + (pull.Batch.Length > 0 ? $"&batch={pull.Batch}" : "")
            + (pull.Wait > 0 ? $"&wait={pull.Wait}s" : "")
            + (double.IsFinite(pull.Lease) ? $"&lease={pull.Lease}s" : "");
        string what = $"{(double.IsFinite(pull.Lease) ? "lease" : "pull")} {pull.Key}";
        string[] ids = [];
        await caller.UntilKnownAsync(what, async (node, limit) =>
        {
            limit += TimeSpan.FromSeconds(pull.Wait);
            (Effect effect, string text, Call call) = await caller.CallAsync(
                what, HttpMethod.Post, path, node, limit, pull.Key, onLate: NoteLate);
            if (effect != Effect.Done)
            {
                ledger.Miss(pull, effect, call);
                return false;
            }

            JobRow[] jobs = JobRow.ParseAll(text);
            ids = [.. jobs.Select(job => job.Id)];
            ledger.Pull(pull with { Begin = call.Begin, End = call.End, Jobs = ids }, jobs, call);
            return true;
        });
        return ids;

        void NoteLate(Effect effect, string text, Call call) =>
            ledger.PullLate(pull, effect == Effect.Done ? [.. JobRow.ParseAll(text).Select(job => job.Id)] : [], call);
    }

    private Task AcknowledgeAsync(string key, string[] ids)
    {
        ledger.Open(key);
        return caller.UntilKnownAsync($"ack {key}", (node, limit) => TryAcknowledgeAsync(key, ids, node, limit));
    }

    private async Task<bool> TryAcknowledgeAsync(string key, string[] ids, Uri node, TimeSpan limit)
    {
        var body = new StringContent(JsonSerializer.Serialize(ids), Encoding.UTF8, "application/json");
        (Effect effect, string text, Call call) = await caller.CallAsync(
            $"ack {key}", HttpMethod.Post, "ack", node, limit, key, body);
        if (effect == Effect.Done)
        {
            ledger.Acknowledge(key, ids, JsonSerializer.Deserialize<string[]>(text)!, call);
        }
        else
        {
            ledger.Miss(new ClientCall(CallKind.Acknowledge, 0, 0) { Key = key, Jobs = ids }, effect, call);
        }

        return effect == Effect.Done;
    }
}
