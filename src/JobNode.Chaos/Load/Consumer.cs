using System.Text;
using System.Text.Json;
using JobNode.Chaos.Checking;

namespace JobNode.Chaos.Load;

/// <summary>Pulls results, with or without a lease, and sometimes long-polls for them.</summary>
internal sealed class Consumer(string name, RequestSender sender, History history, Report report, Random random)
{
    /// <summary>Shorter than many faults, so results are often redelivered while a consumer is still processing them.</summary>
    public const int LeaseSeconds = 3;

    private const int MaxWaitSeconds = 3;

    private int _sequence;

    public Task StepAsync() => random.Next(2) == 0 ? LeaseAsync() : PullWithoutLeaseAsync();

    public Task PullNowAsync() => PullAsync(NewPull() with { Wait = 0 });

    /// <summary>
    /// Pulls until every accepted job is accounted for, or nothing has arrived for three lease durations: each leader change may
    /// renew the leases of dead consumers.
    /// </summary>
    public async Task PullAllAsync()
    {
        double lastResultAt = history.Now;
        for (int empty = 0;
            empty < 4 || (history.FindOutstanding().Count > 0 && history.Now - lastResultAt < 3 * (LeaseSeconds + 1));)
        {
            await Task.Delay(empty < 4 ? 0 : 250);
            bool isEmpty = (await PullAsync(NewPull() with { Top = 1_000, Batch = "", Wait = 0 })).Length == 0;
            (empty, lastResultAt) = isEmpty ? (empty + 1, lastResultAt) : (0, history.Now);
        }
    }

    /// <summary>Leases some results, and reports each as failed.</summary>
    /// <returns>Their IDs.</returns>
    public async Task<string[]> FailAsync(int delaySeconds)
    {
        ClientOp pull = NewPull() with { Lease = LeaseSeconds, Batch = "", Wait = MaxWaitSeconds };
        string[] ids = await PullAsync(pull);
        foreach (string[] some in ids.Chunk(10))
        {
            await NackAsync(pull.Key, some, delaySeconds);
        }

        return ids;
    }

    private async Task PullWithoutLeaseAsync()
    {
        ClientOp pull = NewPull();
        await PullAsync(pull);
        if (random.Next(10) == 0)
        {
            await PullAsync(pull);
        }
    }

    /// <summary>Leases results and acknowledges them or hands them back. Some consumers are slow, and some die.</summary>
    private async Task LeaseAsync()
    {
        ClientOp pull = NewPull() with { Lease = LeaseSeconds };
        string[] ids = await PullAsync(pull);
        if (random.Next(4) == 0)
        {
            await Task.Delay(random.Next(2_000 * LeaseSeconds));
            ids = random.Next(2) == 0 ? ids : await PullAsync(pull);
        }

        while (ids.Length > 0 && random.Next(3) == 0)
        {
            int kept = random.Next(ids.Length);
            await NackAsync(pull.Key, ids[kept..], delay: random.Next(2) == 0 ? null : random.Next(LeaseSeconds + 1));
            ids = ids[..kept];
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

    private ClientOp NewPull() => new(OpKind.Pull, 0, 0)
    {
        Key = $"{ClientOp.OncePrefix}{name}.r{_sequence++}",
        Top = random.Next(1, 100),
        Batch = random.Next(4) == 0 ? SentJob.RandomBatch(random) : "",
        Wait = random.Next(3) == 0 ? random.Next(1, MaxWaitSeconds + 1) : 0,
    };

    /// <returns>The IDs of the results that this key currently holds.</returns>
    public async Task<string[]> PullAsync(ClientOp pull)
    {
        history.RecordInvoke(pull.Key);
        string path = $"pullCompleted?top={pull.Top}"
            + (pull.Batch.Length > 0 ? $"&batch={pull.Batch}" : "")
            + (pull.Wait > 0 ? $"&wait={pull.Wait}s" : "")
            + (double.IsFinite(pull.Lease) ? $"&lease={pull.Lease}s" : "");
        string label = $"{(double.IsFinite(pull.Lease) ? "lease" : "pull")} {pull.Key}";
        string[] ids = [];
        await sender.RetryAsync(label, async (node, timeout) =>
        {
            timeout += TimeSpan.FromSeconds(pull.Wait);
            (Effect effect, string text, Attempt attempt) = await sender.RequestAsync(
                label, HttpMethod.Post, path, node, timeout, pull.Key, onLate: RecordLate);
            if (effect != Effect.Applied)
            {
                history.RecordFailure(pull, effect, attempt);
                return false;
            }

            JobRow[] jobs = JobRow.ParseAll(text);
            ids = [.. jobs.Select(job => job.Id)];
            history.RecordPull(pull with { Begin = attempt.Begin, End = attempt.End, Jobs = ids }, jobs, attempt);
            return true;
        });
        return ids;

        void RecordLate(Effect effect, string text, Attempt attempt) => history.RecordLatePull(
            pull, effect == Effect.Applied ? [.. JobRow.ParseAll(text).Select(job => job.Id)] : [], attempt);
    }

    private Task NackAsync(string key, string[] ids, int? delay)
    {
        var nack = new ClientOp(OpKind.Nack, history.Now, double.PositiveInfinity)
        {
            Key = key,
            Jobs = ids,
            Delay = delay,
            IsAhead = delay is not null && random.Next(2) == 0,
        };
        history.RecordNack(nack);
        string path = delay is null ? "nack?unstarted=true" : $"nack?delay={delay}s";
        return sender.RetryAsync($"nack {key}", async (node, timeout) =>
        {
            StringContent body = ToBody(ids);
            if (nack.IsAhead)
            {
                body.Headers.Add("Prefer", "first-retry-ahead");
            }

            (Effect effect, string text, Attempt attempt) = await sender.RequestAsync(
                $"nack {key}", HttpMethod.Post, path, node, timeout, key, body);
            if (effect == Effect.Applied)
            {
                string[] returned = JsonSerializer.Deserialize<string[]>(text)!;
                report.Count("results handed back", returned.Length);
                history.RecordNack(nack with { End = attempt.End, Jobs = returned });
            }

            return effect == Effect.Applied;
        });
    }

    private static StringContent ToBody(string[] ids) => new(JsonSerializer.Serialize(ids), Encoding.UTF8, "application/json");

    private Task AcknowledgeAsync(string key, string[] ids)
    {
        history.RecordInvoke(key);
        return sender.RetryAsync($"ack {key}", (node, timeout) => TryAcknowledgeAsync(key, ids, node, timeout));
    }

    private async Task<bool> TryAcknowledgeAsync(string key, string[] ids, Uri node, TimeSpan timeout)
    {
        (Effect effect, string text, Attempt attempt) = await sender.RequestAsync(
            $"ack {key}", HttpMethod.Post, "ack", node, timeout, key, ToBody(ids));
        if (effect == Effect.Applied)
        {
            history.RecordAck(key, ids, JsonSerializer.Deserialize<string[]>(text)!, attempt);
        }
        else
        {
            history.RecordFailure(new ClientOp(OpKind.Acknowledge, 0, 0) { Key = key, Jobs = ids }, effect, attempt);
        }

        return effect == Effect.Applied;
    }
}
