using JobNode.Api.Endpoints;
using JobNode.Api.Legacy;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Api.Sending;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using Unsaved = System.Linq.ILookup<System.UInt128, (int ClientNumber, double Iterations)>;

namespace JobNode.Api.Queries;

/// <summary>Reads batches and clients, either whole or restricted to one client (<see cref="Ownership"/>).</summary>
internal sealed class BatchViews(ReplicatedJobs jobs, SchedulerService scheduler, EtaService eta, SenderLeases leases)
    : IDisposable
{
    /// <summary>Reading this many batches holds the state lock for about a millisecond.</summary>
    public const int BatchesPerRead = 1_000;

    /// <summary>Keeps the progress below 100% while a sender may add jobs.</summary>
    private const double MaxProgressWhileSending = 0.99;

    /// <summary>
    /// If a batch has more owners than this, one client's view of it omits the others. Every owner may be polling its own view,
    /// so listing them all would have a quadratic cost.
    /// </summary>
    private const int MaxOwnersOfPart = 100;

    /// <summary>A read ends early after this many owners and senders.</summary>
    private const int OwnersPerRead = 10_000;
    private const int RunningJobsPerRead = 2_048;

    /// <summary>A long list takes a thread, and several times the memory of its JSON, so one is built at a time.</summary>
    private readonly SemaphoreSlim _longList = new(1);

    public void Dispose() => _longList.Dispose();

    public async Task<IResult> ListAsync(HttpContext http, string? client)
    {
        string? owner = new Selection { Client = client }.WithOwner(http, jobs).Client;
        IEnumerable<UInt128> keys =
            jobs.ReadPages<UInt128, UInt128>((tables, first) => tables.ReadBatchKeys(owner, first, BatchesPerRead));
        bool isLong = keys.Skip(BatchesPerRead).Any();
        await RequestMemory.Of(http).ReserveListAsync(isLong ? jobs.Read(tables => tables.Batches.Count) : keys.Count());
        Unsaved unsaved = await ReadUnsavedAsync(owner, http.RequestAborted);
        return await RespondAsync(isLong, () => Merge(ReadParts(http, [.. keys], owner, unsaved)));
    }

    public async Task<IResult> ListPageAsync(HttpContext http, string? client, BatchScan scan)
    {
        string? owner = new Selection { Client = client }.WithOwner(http, jobs).Client;
        await RequestMemory.Of(http).ReserveListAsync(Math.Min(scan.Limit, jobs.Read(tables => tables.Batches.Count)));
        Unsaved unsaved = await ReadUnsavedAsync(owner, http.RequestAborted);
        (Dictionary<UInt128, string> names, string? cursor) = scan.Find(jobs, owner);
        UInt128[] keys = [.. names.Keys.Union(names.Values.SelectMany(LegacySpellings.KeysListedAs))];
        return new JsonResponse(new BatchPage(Merge(ReadParts(http, keys, owner, unsaved).Where(IsOnPage)), cursor));

        // A batch that is stored under several keys is listed at the first that the scan finds.
        bool IsOnPage(IEnumerable<Part> parts)
        {
            Part? first = parts.Where(part => !scan.IsUnfinishedOnly || part.IsUnfinished).MinBy(part => part.Key);
            return first is not null && names.ContainsKey(first.Key);
        }
    }

    public async Task<IResult> GetAsync(HttpContext http, string? client)
    {
        Selection selection = new Selection { Client = client, Batch = Query.LastPathSegment(http) }
            .WithOwnerOrKey(http, jobs, SecretKey.Of(http.Request));
        Unsaved unsaved = await ReadUnsavedAsync(selection.Client, http.RequestAborted);
        List<BatchView> batches = Merge(ReadParts(http, selection.ParseBatch() ?? [], selection.Client, unsaved));
        if (batches.Count == 0)
        {
            return Problems.BatchUnknown(NearestNames.DescribeUnknownBatch(jobs, selection.Batch!, selection.Client));
        }

        return new JsonResponse(batches[0]);
    }

    public async Task<IResult> ListClientsAsync(HttpContext http)
    {
        string? owner = new Selection().WithOwner(http, jobs).Client;
        IEnumerable<(int Number, ClientView View)> clients = owner is null
            ? jobs.ReadClients(Read)
            : jobs.Read(tables => Array.ConvertAll(tables.Clients.NumbersOf(owner), own => Read(tables, tables.Clients[own])));
        int count = owner is null ? jobs.Read(tables => tables.Clients.Count) : 1;
        await RequestMemory.Of(http).ReserveListAsync(count);
        return await RespondAsync(isLong: count > BatchesPerRead, () => clients
            .Where(client => client.View.Pending + client.View.Completed + client.View.Secret > 0)
            .Select(client => client.View with { EtaSeconds = client.View.Pending == 0 ? null : eta.OfClient(client.Number) })
            .ToList());

        static (int, ClientView) Read(JobTables tables, ClientAccount account)
        {
            string? name = tables.Clients.NameOf(account.Number);
            int retries = tables.Deliveries.Leases.Retries.Count(client: account.Number);
            int secret = account.Results.CountIn(tables.SecretBatches.Keys);
            var view = new ClientView(
                name, account.Pending, account.Results.Queue.Count - secret, EtaSeconds: null, account.Paused, retries, secret);
            return (account.Number, view);
        }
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
        int pending = parts.Sum(part => part.View.Pending);
        int paused = parts.Sum(part => part.View.Paused);
        List<SenderView> senders = leases.ToViews(parts.SelectMany(part => part.Senders));
        double done = parts.Sum(part => part.Done);
        double iterations = parts.Sum(part => part.Iterations);
        double jobProgress = pending == 0 ? 1 : done / iterations;
        double? etaSeconds = parts.Max(part => part.View.Pending == 0 ? null : eta.OfBatch(part.Key, part.ClientNumber));
        long? lastEnqueuedMs = parts.Max(part => part.LastEnqueuedMs);
        var batch = new BatchView(
            name,
            pending,
            parts.Sum(part => part.View.Completed),
            parts.Sum(part => part.View.Pulled),
            parts.Sum(part => part.View.Cancelled),
            jobProgress,
            paused,
            parts.Select(part => part.View.Client).LastOrDefault(client => client is not null),
            etaSeconds,
            StateOf(parts, senders, pending, paused),
            [.. parts.SelectMany(part => part.View.Owners!).Distinct().Order(StringComparer.Ordinal)],
            parts.Sum(part => part.View.Expired),
            lastEnqueuedMs is null ? null : IsoTime.Format(lastEnqueuedMs.Value),
            senders,
            parts.Sum(part => part.View.Superseded),
            parts.Aggregate(default(ListCounts), (sum, part) => sum + part.Counts).ToLastRunView(),
            parts.Sum(part => part.View.AwaitingRetry),
            Array.Exists(parts, part => part.View.Secret),
            EndlessIterationsDone: pending > 0 && iterations >= Limits.MinEndlessIterations ? done : null,
            SupersededPending: parts.Sum(part => part.View.SupersededPending));

        // Cancelled jobs, and files that are announced but not sent yet, count as not done.
        long expected = Math.Max(1, Math.Max(batch.Total, senders.Sum(sender => sender.Files)));
        double progress = jobProgress * (batch.Total - batch.Cancelled) / expected;
        return batch with { Progress = senders.Count > 0 ? Math.Min(progress, MaxProgressWhileSending) : progress };
    }

    private static string StateOf(Part[] parts, List<SenderView> senders, int pending, int paused)
    {
        if (senders.Exists(sender => sender.Stopped))
        {
            return BatchStates.Incomplete;
        }

        if (pending > paused)
        {
            return BatchStates.Running;
        }

        if (pending > 0)
        {
            return BatchStates.Paused;
        }

        if (senders.Count > 0)
        {
            return BatchStates.Sending;
        }

        long lastCancelledMs = parts.Max(part => part.View.Cancelled > 0 ? part.LastCancelledMs : 0);
        bool endedByCancellation = lastCancelledMs > 0 && lastCancelledMs >= parts.Max(part => part.LastCompletedMs);
        return endedByCancellation ? BatchStates.Cancelled : BatchStates.Done;
    }

    /// <summary>Reads the iterations that the running jobs have computed since their checkpoints, grouped by batch.</summary>
    private async Task<Unsaved> ReadUnsavedAsync(string? owner, CancellationToken token)
    {
        // Thousands of clients may each poll their own part, so its cost must not depend on the jobs of the others.
        int[]? clientNumbers = owner is null ? null : jobs.Read(tables => tables.Clients.NumbersOf(owner));
        IReadOnlyCollection<(JobId, double)> running =
            await scheduler.QueryAsync(dispatcher => dispatcher.SinceCheckpoints(clientNumbers), token) ?? [];

        // A large cluster runs hundreds of thousands of jobs, so they are looked up in pages, and summed by client.
        return running.Chunk(RunningJobsPerRead)
            .SelectMany(page => jobs.Read(tables => tables.Jobs.GroupByBatch(page)))
            .SelectMany(batch => batch, (batch, job) => (Batch: batch.Key, job.ClientNumber, job.Iterations))
            .AggregateBy(job => (job.Batch, job.ClientNumber), 0.0, (sum, job) => sum + job.Iterations)
            .ToLookup(total => total.Key.Batch, total => (total.Key.ClientNumber, total.Value));
    }

    private IEnumerable<IGrouping<string, Part>> ReadParts(HttpContext http, UInt128[] keys, string? owner, Unsaved unsaved)
    {
        bool isConfined = Caller.Of(http).IsConfined;
        IEnumerable<Part> parts = jobs.ReadPages<Part, int>((tables, first) =>
        {
            http.RequestAborted.ThrowIfCancellationRequested();
            int?[] clientNumbers = owner is null ? [null] : [.. tables.Clients.NumbersOf(owner).Select(number => (int?)number)];
            var page = new List<Part>();
            int end = Math.Min(keys.Length, first + BatchesPerRead);
            int next = first;
            int owners = 0;
            while (next < end && owners < OwnersPerRead)
            {
                UInt128 key = keys[next];
                IEnumerable<Part?> partsOfBatch = clientNumbers
                    .Select(clientNumber => ReadPart(tables, key, clientNumber, unsaved[key], isConfined))
                    .Append(ReadSenders(tables, key, owner));
                foreach (Part part in partsOfBatch.OfType<Part>())
                {
                    page.Add(part);
                    owners += part.View.Owners!.Count;
                }

                next++;
            }

            return (page, next < keys.Length ? next : null);
        });
        return parts.GroupBy(part => LegacySpellings.DisplayName(part.View.Name));
    }

    /// <summary>A batch's senders form a part without jobs, since they may not have sent any yet.</summary>
    private Part? ReadSenders(JobTables tables, UInt128 key, string? owner)
    {
        Sender[] senders = leases.Of(tables, key, owner);
        if (senders.Length == 0)
        {
            return null;
        }

        string[] owners = Array.ConvertAll(senders, sender => sender.Client);
        var view = new BatchView(
            senders[0].Batch, Pending: 0, Completed: 0, Pulled: 0, Cancelled: 0, Progress: 0, Owners: owners);
        return new Part(view, Done: 0, Iterations: 0, LastCompletedMs: 0, LastCancelledMs: 0) { Key = key, Senders = senders };
    }

    /// <returns>Null if the batch does not exist, or has no jobs of this client.</returns>
    private static Part? ReadPart(
        JobTables tables,
        UInt128 key,
        int? clientNumber,
        IEnumerable<(int ClientNumber, double Iterations)> unsaved,
        bool hideOthers)
    {
        if (tables.Batches.Find(key) is not { } batch)
        {
            return null;
        }

        BatchTotals? totals = clientNumber is null ? batch.Totals : batch.Parts.GetValueOrDefault(clientNumber.Value);
        if (totals is null)
        {
            return null;
        }

        bool omitsOtherOwners = hideOthers || batch.Parts.Count > MaxOwnersOfPart;
        IEnumerable<int> owners = clientNumber is not null && omitsOtherOwners ? [clientNumber.Value] : batch.Parts.Keys;
        string? clientName = clientNumber is null ? null : tables.Clients[clientNumber.Value].Name;
        var listed = new Listing(totals, tables.Runs.TotalsOf(key, clientName));
        var view = new BatchView(
            tables.Batches.NameOf(key),
            listed[JobState.Pending],
            listed[JobState.Completed],
            listed[JobState.Pulled] + listed.Evicted.Pulled,
            listed[JobState.Cancelled] + listed.Evicted.Cancelled,
            Progress: 1,
            listed.Paused,
            clientNumber is null ? tables.Jobs.LastClientOf(batch) : tables.Clients.NameOf(clientNumber.Value),
            Owners: [.. owners.Select(tables.Clients.NameOf).OfType<string>()],
            Expired: listed.Evicted.Unpulled,
            Superseded: listed.Superseded.Retained,
            AwaitingRetry: tables.Deliveries.Leases.Retries.Count(key, clientNumber),
            Secret: tables.SecretBatches.Contains(key),
            SupersededPending: listed.Superseded[JobState.Pending]);
        double done = listed.IterationsDone
            + unsaved.Where(job => clientNumber is null || job.ClientNumber == clientNumber).Sum(job => job.Iterations);
        return new Part(view, done, listed.Iterations, totals.LastCompletedMs, totals.LastCancelledMs)
        {
            Key = key,
            ClientNumber = clientNumber,
            LastEnqueuedMs = totals.LastEnqueuedMs,
            Counts = tables.Lists.Count(key, clientName),
        };
    }

    private sealed class LongResponse(JsonResponse json) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext) =>
            DedicatedThread.RunAsync(() => json.ExecuteAsync(httpContext)).Unwrap();
    }

    /// <summary>The data that is copied under the state lock. Sorting, formatting and estimates wait for the merge.</summary>
    private sealed record Part(BatchView View, double Done, double Iterations, long LastCompletedMs, long LastCancelledMs)
    {
        public UInt128 Key { get; init; }

        public int? ClientNumber { get; init; }

        public long? LastEnqueuedMs { get; init; }

        public ListCounts Counts { get; init; }

        public Sender[] Senders { get; init; } = [];

        public bool IsUnfinished => View.Pending + Senders.Length > 0;
    }
}
