using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Scheduler;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Queries;

/// <summary>A job filter, in the query parameters of <c>GET /jobs</c> and of the bulk changes.</summary>
internal sealed record Selection
{
    /// <summary>This many IDs fit into a request line of 8 KB.</summary>
    private const int MaxIds = 100;

    [FromQuery(Name = "state")]
    public string? State { get; init; }

    [FromQuery(Name = "batch")]
    public string? Batch { get; init; }

    [FromQuery(Name = "search")]
    public string? Search { get; init; }

    [FromQuery(Name = "client")]
    public string? Client { get; init; }

    /// <summary>Job IDs, separated by commas.</summary>
    [FromQuery(Name = "id")]
    public string? Id { get; init; }

    public bool IsSuperseded => JobStates.Superseded.Equals(State, StringComparison.OrdinalIgnoreCase);

    /// <summary>Returns a phrase to follow a job count, such as " of client a in batch b".</summary>
    public string Describe()
    {
        string phrase = IsSuperseded ? " from superseded runs" : "";
        if (!string.IsNullOrEmpty(Client))
        {
            phrase += $" of client {Client}";
        }

        if (!string.IsNullOrEmpty(Batch))
        {
            phrase += $" in batch {Batch}";
        }

        if (!string.IsNullOrEmpty(Search))
        {
            bool isJobId = JobId.TryParse(Search, out _);
            phrase += isJobId ? $" {Search}" : $" with \"{Search}\" in the name";
        }

        if (ParseIds() is [var only])
        {
            phrase += $" with the ID {only}";
        }

        return phrase;
    }

    /// <summary>Returns the jobs that are named by ID, or null.</summary>
    /// <exception cref="ProblemException">An ID is invalid.</exception>
    public JobId[]? ParseIds()
    {
        if (Id is null)
        {
            return null;
        }

        string[] texts = Id.Split(',', StringSplitOptions.TrimEntries);
        if (texts.Length > MaxIds)
        {
            throw new ProblemException(Problems.PageInvalid($"\"id\" has {texts.Length} IDs: send at most {MaxIds}."));
        }

        return [.. texts.Select(ParseId).Distinct()];
    }

    /// <summary>Returns the keys of the selected batch, or null.</summary>
    public UInt128[]? ParseBatch() => string.IsNullOrEmpty(Batch) ? null : LegacySpellings.BatchKeys(Batch);

    /// <summary>Returns a copy whose <see cref="Client"/> is the one that a read is restricted to, if any.</summary>
    public Selection WithOwner(HttpContext http, ReplicatedJobs jobs)
    {
        string? asked = Ownership.Filter(http, jobs, this);
        return this with { Client = Ownership.Authorize(Caller.Of(http), JobAction.Read, asked) };
    }

    /// <summary>Like <see cref="WithOwner"/>, but a key restricts the read to its batch, in place of a client.</summary>
    public Selection WithOwnerOrKey(HttpContext http, ReplicatedJobs jobs, SecretKey? key) =>
        key is null ? WithOwner(http, jobs) : this with { Batch = key.Batch, Client = null };

    /// <exception cref="ProblemException">The state or order is invalid.</exception>
    public async Task<JobReader> CreateReaderAsync(
        ReplicatedJobs jobs, SchedulerService scheduler, string? order, CancellationToken token)
    {
        string? state = State?.ToLowerInvariant();
        JobState jobState = state switch
        {
            null or JobStates.Superseded => JobState.None,
            JobStates.Pending or JobStates.Running or JobStates.Paused => JobState.Pending,
            JobStates.Completed => JobState.Completed,
            JobStates.Pulled => JobState.Pulled,
            JobStates.Cancelled => JobState.Cancelled,
            _ => throw new ProblemException(
                Problems.PageInvalid("\"state\" must be pending, running, paused, completed, pulled, cancelled or superseded.")),
        };
        (bool isNewestFirst, bool isOneList) = Query.ParseListOrder(order);
        UInt128[]? batches = ParseBatch();
        if (isNewestFirst)
        {
            batches = batches?.Reverse().ToArray();
        }

        JobSearch? search = string.IsNullOrEmpty(Search) ? null : new JobSearch(Search);
        int[]? clients = Client is null ? null : jobs.Read(tables => tables.Clients.NumbersOf(Client));
        var filter = new JobFilter(
            jobState,
            batches,
            search,
            clients,
            isNewestFirst,
            IsPausedOnly: state == JobStates.Paused,
            IsChronological: isOneList,
            IsSuperseded: IsSuperseded ? true : null);
        JobId[]? ids = ParseIds();
        if (isNewestFirst)
        {
            ids = ids?.Reverse().ToArray();
        }

        if (state != JobStates.Running)
        {
            return new JobReader(filter, ids, Client);
        }

        JobId[] running = await scheduler.ListRunningAsync(token);
        JobId[] candidates = ids is null ? running : [.. ids.Intersect(running)];
        Comparer<JobId> idOrder = OrderOfRunning(ids, isNewestFirst);
        Array.Sort(candidates, idOrder);
        return new JobReader(filter, candidates, Client, idOrder);
    }

    /// <summary>Jobs that a request names keep their order. Others are listed by ID, which is by age.</summary>
    private static Comparer<JobId> OrderOfRunning(JobId[]? named, bool isNewestFirst)
    {
        if (named is not null)
        {
            return Comparer<JobId>.Create((left, right) => Array.IndexOf(named, left) - Array.IndexOf(named, right));
        }

        return isNewestFirst ? Comparer<JobId>.Create((left, right) => right.CompareTo(left)) : Comparer<JobId>.Default;
    }

    private static JobId ParseId(string text)
    {
        if (JobId.TryParse(text, out JobId id))
        {
            return id;
        }

        throw new ProblemException(
            Problems.JobIdInvalid($"'{Query.Excerpt(text)}' is not a job ID: send the whole UUID that the enqueue returned."));
    }
}

/// <summary>Reads the selected jobs in pages.</summary>
/// <param name="Filter">Which jobs to read.</param>
/// <param name="Ids">The only jobs to consider, or null.</param>
/// <param name="Client">The selected client's name, or null.</param>
/// <param name="IdOrder">How the IDs are sorted, if they can differ from one request to the next.</param>
internal sealed record JobReader(JobFilter Filter, JobId[]? Ids, string? Client, IComparer<JobId>? IdOrder = null)
{
    public PageCursor Start => Ids is null ? Filter.Start : default;

    /// <summary>
    /// Returns where to continue from an earlier request's cursor. Every job that has started or stopped since then has shifted
    /// the positions of the running jobs, so the cursor's job ID decides.
    /// </summary>
    public PageCursor Seek(PageCursor cursor)
    {
        if (Ids is null || IdOrder is null)
        {
            return cursor;
        }

        if (cursor.Job == default)
        {
            throw Query.InvalidCursor();
        }

        int index = Array.BinarySearch(Ids, new JobId(cursor.Job), IdOrder);
        int position = index >= 0 ? index : ~index;
        return cursor with { Position = (ulong)position };
    }

    /// <summary>A batch's list leaves out superseded jobs, unless they are asked for. Changes and pulls include them.</summary>
    public JobReader OfList()
    {
        bool hidesSuperseded = Filter is { Batches: not null, IsSuperseded: null };
        return hidesSuperseded ? this with { Filter = Filter with { IsSuperseded = false } } : this;
    }

    /// <summary>Returns an upper bound of the selected jobs, without a scan.</summary>
    public int CountCandidates(JobTables tables) =>
        Ids?.Length ?? Filter.Batches?.Sum(key => tables.Batches.Find(key)?.Totals.Retained ?? 0) ?? tables.Jobs.Count;

    public JobReader IgnoringPauses() => this with { Filter = Filter with { IsPausedOnly = false } };

    public (List<JobRecord> Jobs, PageCursor? Next) Read(JobTables tables, int limit, PageCursor from) =>
        PagesOf(tables).Read(limit, from);

    /// <summary>Like <see cref="Read"/>, but fills an empty list with the jobs' slots instead of copying them.</summary>
    public PageCursor? Find(JobTables tables, int limit, PageCursor from, List<int> slots) =>
        PagesOf(tables).Find(limit, from, slots);

    /// <summary>Finds the selected jobs among those of one page.</summary>
    public void FindAmong(JobTables tables, JobId[] page, List<int> slots)
    {
        JobReader reader = this with { Ids = Ids is null ? page : [.. page.Intersect(Ids)] };
        reader.Find(tables, page.Length, from: default, slots);
    }

    /// <summary>
    /// Returns the pager for one read. The client's number is looked up each time, because between two pages, the client may be
    /// forgotten and its number given to another.
    /// </summary>
    private JobPages PagesOf(JobTables tables)
    {
        JobFilter filter = Client is null ? Filter : Filter with { Clients = tables.Clients.NumbersOf(Client) };
        return new JobPages(tables, filter, Ids);
    }
}
