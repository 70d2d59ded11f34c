using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using Unsaved = System.Linq.ILookup<System.UInt128, (int Client, double Iterations)>;

namespace JobNode.Api.Endpoints;

/// <summary>Reads batches and clients, either whole or restricted to one client (<see cref="Ownership"/>).</summary>
internal sealed class BatchViews(ReplicatedJobs jobs, SchedulerService scheduler, EtaService eta, SenderLeases leases)
    : IDisposable
{
    /// <summary>About a millisecond of work under the state lock.</summary>
    public const int BatchesPerRead = 1_000;

    /// <summary>Keeps the progress below 100% while a sender may add jobs.</summary>
    private const double MaxProgressWhileSending = 0.99;

    /// <summary>A client's part names the batch's other owners only up to this many, since each of them may poll it.</summary>
    private const int MaxOwnersOfPart = 100;

    /// <summary>A read ends early after this many owners and senders.</summary>
    private const int OwnersPerRead = 10_000;
    private const int RunningJobsPerRead = 2_048;

    /// <summary>Building a list takes as much memory as the batches in it, so long ones are built one at a time.</summary>
    private readonly SemaphoreSlim _longList = new(1);

    public void Dispose() => _longList.Dispose();

    public async Task<IResult> ListAsync(HttpContext http, string? client)
    {
        string? owner = new Selection { Client = client }.WithOwner(http, jobs).Client;
        IEnumerable<UInt128> keys =
            jobs.ReadPages<UInt128, UInt128>((tables, first) => tables.ReadBatchKeys(owner, first, BatchesPerRead));
        Unsaved unsaved = await ReadUnsavedAsync(http.RequestAborted);
        return await RespondAsync(keys.Skip(BatchesPerRead).Any(), () => Merge(ReadParts(http, [.. keys], owner, unsaved)));
    }

    public async Task<IResult> ListPageAsync(HttpContext http, string? client, BatchScan scan)
    {
        string? owner = new Selection { Client = client }.WithOwner(http, jobs).Client;
        Unsaved unsaved = await ReadUnsavedAsync(http.RequestAborted);
        (Dictionary<UInt128, string> names, string? cursor) = scan.Find(jobs, owner);
        UInt128[] keys = [.. names.Keys.Union(names.Values.SelectMany(LegacySpellings.KeysListedAs))];
        return new JsonResponse(new BatchPage(Merge(ReadParts(http, keys, owner, unsaved).Where(IsOnPage)), cursor));

        // A batch that is stored under several keys is listed at the first that the scan finds.
        bool IsOnPage(IEnumerable<Part> parts) => parts
            .Where(part => !scan.IsUnfinishedOnly || part.View.Pending + part.Senders.Length > 0)
            .MinBy(part => part.Key) is { } first && names.ContainsKey(first.Key);
    }

    public async Task<IResult> GetAsync(HttpContext http, string? client)
    {
        Selection selection = new Selection { Client = client, Batch = Query.LastPathSegment(http) }.WithOwner(http, jobs);
        Unsaved unsaved = await ReadUnsavedAsync(http.RequestAborted);
        return Merge(ReadParts(http, selection.ParseBatch() ?? [], selection.Client, unsaved)) is [var batch, ..]
            ? new JsonResponse(batch)
            : Problems.BatchUnknown(NearestNames.DescribeUnknownBatch(jobs, selection.Batch!, selection.Client));
    }

    public Task<IResult> ListClientsAsync(HttpContext http)
    {
        string? owner = new Selection().WithOwner(http, jobs).Client;
        IEnumerable<(int Number, ClientView View)> clients = owner is null
            ? jobs.ReadClients(Read)
            : jobs.Read(tables => Array.ConvertAll(tables.Clients.NumbersOf(owner), own => Read(tables, tables.Clients[own])));
        return RespondAsync(owner is null && jobs.Read(tables => tables.Clients.Count) > BatchesPerRead, () => clients
            .Where(client => client.View.Pending + client.View.Completed > 0)
            .Select(client => client.View with { EtaSeconds = client.View.Pending == 0 ? null : eta.OfClient(client.Number) })
            .ToList());

        static (int, ClientView) Read(JobTables tables, ClientAccount client) => (client.Number, new ClientView(
            tables.Clients.NameOf(client.Number), client.Pending, client.Results.Queue.Count, EtaSeconds: null, client.Paused));
    }

    /// <summary>Builds and serializes a long list off the thread pool, which has only one thread per core.</summary>
    private async Task<IResult> RespondAsync(bool isLong, Func<object> build)
    {
        if (!isLong)
        {
            return new JsonResponse(build());
        }

        await _longList.WaitAsync();
        try
        {
            return new LongResponse(new JsonResponse(await DedicatedThread.RunAsync(build)));
        }
        finally
        {
            _longList.Release();
        }
    }

    private List<BatchView> Merge(IEnumerable<IGrouping<string, Part>> batches) =>
        [.. batches.Select(batch => Merge(batch.Key, [.. batch])).OrderBy(batch => batch.Name, StringComparer.Ordinal)];

    /// <summary>Merges the parts of a batch whose name or client older versions stored in several ways.</summary>
    private BatchView Merge(string name, Part[] parts)
    {
        (int pending, int paused) = (parts.Sum(part => part.View.Pending), parts.Sum(part => part.View.Paused));
        long lastCancelledMs = parts.Max(part => part.View.Cancelled > 0 ? part.LastCancelledMs : 0);
        List<SenderView> senders = leases.ToViews(parts.SelectMany(part => part.Senders));
        var batch = new BatchView(
            name,
            pending,
            parts.Sum(part => part.View.Completed),
            parts.Sum(part => part.View.Pulled),
            parts.Sum(part => part.View.Cancelled),
            pending == 0 ? 1 : parts.Sum(part => part.Done) / parts.Sum(part => part.Iterations),
            paused,
            parts.Select(part => part.View.Client).LastOrDefault(client => client is not null),
            parts.Max(part => part.View.Pending == 0 ? null : eta.OfBatch(part.Key, part.Client)),
            senders.Exists(sender => sender.Stopped) ? BatchStates.Incomplete
                : pending > paused ? BatchStates.Running
                : pending > 0 ? BatchStates.Paused
                : senders.Count > 0 ? BatchStates.Sending
                : lastCancelledMs > 0 && lastCancelledMs >= parts.Max(part => part.LastCompletedMs) ? BatchStates.Cancelled
                : BatchStates.Done,
            [.. parts.SelectMany(part => part.View.Owners!).Distinct().Order(StringComparer.Ordinal)],
            parts.Sum(part => part.View.Expired),
            parts.Max(part => part.LastEnqueuedMs) is { } enqueuedMs ? IsoTime.Format(enqueuedMs) : null,
            senders,
            parts.Sum(part => part.View.Superseded));
        long expected = Math.Max(1, Math.Max(batch.Total, senders.Sum(sender => sender.Files)));
        double progress = batch.Progress * (batch.Total - batch.Cancelled) / expected;
        return batch with { Progress = senders.Count > 0 ? Math.Min(progress, MaxProgressWhileSending) : progress };
    }

    /// <summary>Reads by batch what the running jobs have computed since their checkpoints.</summary>
    private async Task<Unsaved> ReadUnsavedAsync(CancellationToken token)
    {
        IReadOnlyCollection<(JobId, double)> running =
            await scheduler.QueryAsync(dispatcher => dispatcher.SinceCheckpoints(), token) ?? [];

        // A large cluster runs hundreds of thousands of jobs, so they are looked up in pages, and summed by client.
        return running.Chunk(RunningJobsPerRead)
            .SelectMany(page => jobs.Read(tables => tables.Jobs.GroupByBatch(page)))
            .SelectMany(batch => batch, (batch, job) => (Batch: batch.Key, job.Client, job.Iterations))
            .AggregateBy(job => (job.Batch, job.Client), 0.0, (sum, job) => sum + job.Iterations)
            .ToLookup(total => total.Key.Batch, total => (total.Key.Client, total.Value));
    }

    private IEnumerable<IGrouping<string, Part>> ReadParts(HttpContext http, UInt128[] keys, string? owner, Unsaved unsaved)
    {
        bool isConfined = Caller.Of(http).IsConfined;
        IEnumerable<Part> parts = jobs.ReadPages<Part, int>((tables, first) =>
        {
            http.RequestAborted.ThrowIfCancellationRequested();
            int?[] clients = owner is null ? [null] : [.. tables.Clients.NumbersOf(owner).Select(number => (int?)number)];
            var page = new List<Part>();
            int next = first;
            for (int owners = 0; next < Math.Min(keys.Length, first + BatchesPerRead) && owners < OwnersPerRead; next++)
            {
                UInt128 key = keys[next];
                foreach (Part part in clients.Select(client => ReadPart(tables, key, client, unsaved[key], isConfined))
                    .Append(ReadSenders(tables, key, owner)).OfType<Part>())
                {
                    page.Add(part);
                    owners += part.View.Owners!.Count;
                }
            }

            return (page, next < keys.Length ? next : null);
        });
        return parts.GroupBy(part => LegacySpellings.DisplayName(part.View.Name));
    }

    /// <summary>A batch's senders form a part without jobs, since they may not have sent any yet.</summary>
    private static Part? ReadSenders(JobTables tables, UInt128 key, string? owner)
    {
        if (tables.Senders.Of(key, owner).ToArray() is not [var first, ..] senders)
        {
            return null;
        }

        string[] owners = Array.ConvertAll(senders, sender => sender.Client);
        return new Part(new BatchView(first.Batch, 0, 0, 0, 0, 0, Owners: owners), 0, 0, 0, 0) { Key = key, Senders = senders };
    }

    /// <returns>Null if the batch does not exist, or has no jobs of this client.</returns>
    private static Part? ReadPart(
        JobTables tables, UInt128 key, int? client, IEnumerable<(int Client, double Iterations)> unsaved, bool hideOthers)
    {
        if (tables.Batches.Find(key) is not { } batch
            || (client is null ? batch.Totals : batch.Parts.GetValueOrDefault(client.Value)) is not { } totals)
        {
            return null;
        }

        IEnumerable<int> owners =
            client is { } own && (hideOthers || batch.Parts.Count > MaxOwnersOfPart) ? [own] : batch.Parts.Keys;
        var listed = new Listing(
            totals, tables.Runs.TotalsOf(key, client is null ? null : tables.Clients[client.Value].Name));
        var view = new BatchView(
            tables.Batches.NameOf(key),
            listed[JobState.Pending],
            listed[JobState.Completed],
            listed[JobState.Pulled] + listed.Evicted.Pulled,
            listed[JobState.Cancelled] + listed.Evicted.Cancelled,
            Progress: 1,
            listed.Paused,
            client is null ? tables.Jobs.LastClientOf(batch) : tables.Clients.NameOf(client.Value),
            Owners: [.. owners.Select(tables.Clients.NameOf).OfType<string>()],
            Expired: listed.Evicted.Unpulled,
            Superseded: listed.Superseded.Retained);
        double done = listed.IterationsDone
            + unsaved.Where(job => (client ?? job.Client) == job.Client).Sum(job => job.Iterations);
        return new Part(view, done, listed.Iterations, totals.LastCompletedMs, totals.LastCancelledMs)
        {
            Key = key,
            Client = client,
            LastEnqueuedMs = totals.LastEnqueuedMs,
        };
    }

    private sealed class LongResponse(JsonResponse json) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext) =>
            DedicatedThread.RunAsync(() => json.ExecuteAsync(httpContext)).Unwrap();
    }

    /// <summary>What is copied under the lock. Sorting, formatting and estimates wait for the merge.</summary>
    private sealed record Part(BatchView View, double Done, double Iterations, long LastCompletedMs, long LastCancelledMs)
    {
        public UInt128 Key { get; init; }

        public int? Client { get; init; }

        public long? LastEnqueuedMs { get; init; }

        public Sender[] Senders { get; init; } = [];
    }
}
