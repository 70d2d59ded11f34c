using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>Reads batches and clients, either whole or restricted to one client (<see cref="Ownership"/>).</summary>
internal sealed class BatchViews(ReplicatedJobs jobs, SchedulerService scheduler, EtaService eta, SenderLeases leases)
{
    /// <summary>About a millisecond of work under the state lock.</summary>
    public const int BatchesPerRead = 1_000;

    /// <summary>Keeps the progress below 100% while a sender may add jobs.</summary>
    private const double MaxProgressWhileSending = 0.99;

    /// <summary>Says that a batch does not exist, and suggests the nearest one, among a client's if that is given.</summary>
    public static string DescribeUnknown(JobTables tables, string name, string? client)
    {
        IEnumerable<string> names = tables.Labels.BatchesByKey.Keys
            .Where(key => client is null || tables.HasJobsOf(client, key))
            .Select(tables.BatchNameOf);
        return $"There is no batch named \"{Query.Excerpt(name)}\""
            + (Spelling.FindNearest(name, names) is { } nearest ? $"; did you mean \"{nearest}\"?" : ".");
    }

    public async Task<IResult> ListAsync(HttpContext http, string? client)
    {
        string? owner = new Selection { Client = client }.WithOwner(http, jobs).Client;
        UInt128[] keys = jobs.Read(tables => tables.Labels.BatchesByKey.Keys.Union(tables.Senders.Batches).ToArray());
        return new JsonResponse(await ReadAsync(http, keys, owner));
    }

    public async Task<IResult> GetAsync(HttpContext http, string? client)
    {
        Selection selection = new Selection { Client = client, Batch = Query.LastPathSegment(http) }.WithOwner(http, jobs);
        return await ReadAsync(http, selection.ParseBatch() ?? [], selection.Client) is [var batch, ..]
            ? new JsonResponse(batch)
            : Problems.BatchUnknown(jobs.Read(tables => DescribeUnknown(tables, selection.Batch!, selection.Client)));
    }

    public IResult ListClients(HttpContext http)
    {
        string? owner = new Selection().WithOwner(http, jobs).Client;
        return new JsonResponse(jobs.Read(tables =>
            (owner is null ? tables.Clients.All : tables.Clients.NumbersOf(owner).Select(number => tables.Clients[number]))
            .Where(client => client.Outstanding > 0)
            .Select(client => new ClientView(
                tables.Clients.NameOf(client.Number),
                client.Pending,
                client.Results.Queue.Count,
                client.Pending == 0 ? null : eta.OfClient(client.Number),
                client.Paused))
            .ToList()));
    }

    /// <summary>Merges the parts of a batch whose name or client older versions stored in several ways.</summary>
    private static BatchView Merge(string name, Part[] parts)
    {
        (int pending, int paused) = (parts.Sum(part => part.View.Pending), parts.Sum(part => part.View.Paused));
        long lastCancelledMs = parts.Max(part => part.LastCancelledMs);
        SenderView[] senders = [.. parts.SelectMany(part => part.View.Senders ?? [])];
        var batch = new BatchView(
            name,
            pending,
            parts.Sum(part => part.View.Completed),
            parts.Sum(part => part.View.Pulled),
            parts.Sum(part => part.View.Cancelled),
            pending == 0 ? 1 : parts.Sum(part => part.Done) / parts.Sum(part => part.Iterations),
            paused,
            parts.Select(part => part.View.Client).LastOrDefault(client => client is not null),
            parts.Max(part => part.View.EtaSeconds),
            Array.Exists(senders, sender => sender.Stopped) ? "incomplete"
                : pending > paused ? "running"
                : pending > 0 ? "paused"
                : senders.Length > 0 ? "sending"
                : lastCancelledMs > 0 && lastCancelledMs >= parts.Max(part => part.LastCompletedMs) ? "cancelled"
                : "done",
            [.. parts.SelectMany(part => part.View.Owners!).Distinct().Order(StringComparer.Ordinal)],
            parts.Sum(part => part.View.Expired),
            parts.Select(part => part.View.EnqueuedAt).Max(StringComparer.Ordinal),
            senders);
        long expected = Math.Max(1, Math.Max(batch.Total, senders.Sum(sender => sender.Files)));
        double progress = batch.Progress * (batch.Total - batch.Cancelled) / expected;
        return batch with { Progress = senders.Length > 0 ? Math.Min(progress, MaxProgressWhileSending) : progress };
    }

    private async Task<List<BatchView>> ReadAsync(HttpContext http, UInt128[] keys, string? owner)
    {
        IReadOnlyCollection<(JobId, double)> running =
            await scheduler.QueryAsync(dispatcher => dispatcher.SinceCheckpoints(), http.RequestAborted) ?? [];
        ILookup<UInt128, (int Client, double Iterations)> unsaved = jobs.Read(tables => tables.GroupByBatch(running));
        bool isConfined = Caller.Of(http).IsConfined;
        var parts = new List<Part>();
        foreach (UInt128[] chunk in keys.Chunk(BatchesPerRead))
        {
            await http.YieldLockAsync(isFirst: chunk[0] == keys[0]);
            parts.AddRange(jobs.Read(tables =>
            {
                int?[] clients = owner is null ? [null] : [.. tables.Clients.NumbersOf(owner).Select(number => (int?)number)];
                return chunk.SelectMany(key => clients.Select(client => ReadPart(tables, key, client, unsaved[key], isConfined)))
                    .Concat(chunk.Select(key => ReadSenders(tables, key, owner)))
                    .OfType<Part>()
                    .ToList();
            }));
        }

        return
        [
            .. parts.GroupBy(part => LegacySpellings.DisplayName(part.View.Name))
                .Select(batch => Merge(batch.Key, [.. batch]))
                .OrderBy(batch => batch.Name, StringComparer.Ordinal),
        ];
    }

    /// <summary>A batch's senders form a part without jobs, since they may not have sent any yet.</summary>
    private Part? ReadSenders(JobTables tables, UInt128 key, string? owner)
    {
        if (tables.Senders.Of(key, owner).ToArray() is not [var first, ..] senders)
        {
            return null;
        }

        string[] owners = Array.ConvertAll(senders, sender => sender.Client);
        return new Part(new BatchView(first.Batch, 0, 0, 0, 0, 0, Owners: owners, Senders: leases.ToViews(senders)), 0, 0, 0, 0);
    }

    /// <returns>Null if the batch does not exist, or has no jobs of this client.</returns>
    private Part? ReadPart(
        JobTables tables, UInt128 key, int? client, IEnumerable<(int Client, double Iterations)> unsaved, bool hideOthers)
    {
        if (tables.Labels.FindBatch(key) is not { } batch
            || (client is null ? batch.Totals : batch.Parts.GetValueOrDefault(client.Value)) is not { } totals)
        {
            return null;
        }

        IEnumerable<int> owners = batch.Parts.Keys.Where(owner => !hideOthers || owner == client);
        var view = new BatchView(
            tables.BatchNameOf(key),
            totals[JobState.Pending],
            totals[JobState.Completed],
            totals[JobState.Pulled] + (totals.Evicted?.Pulled ?? 0),
            totals[JobState.Cancelled] + (totals.Evicted?.Cancelled ?? 0),
            Progress: 1,
            totals.Paused,
            client is null ? tables.ClientNameOf(batch) : tables.Clients.NameOf(client.Value),
            totals[JobState.Pending] == 0 ? null : eta.OfBatch(key, client),
            Owners: [.. owners.Select(tables.Clients.NameOf).OfType<string>()],
            Expired: totals.Evicted?.Unpulled ?? 0,
            EnqueuedAt: Query.ToIso(totals.LastEnqueuedMs));
        double done = totals.IterationsDone
            + unsaved.Where(job => (client ?? job.Client) == job.Client).Sum(job => job.Iterations);
        return new Part(view, done, totals.Iterations, totals.LastCompletedMs, totals.LastCancelledMs);
    }

    private sealed record Part(BatchView View, double Done, double Iterations, long LastCompletedMs, long LastCancelledMs);
}
