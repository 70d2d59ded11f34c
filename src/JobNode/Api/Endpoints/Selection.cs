using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Endpoints;

/// <summary>A job filter, in the query parameters of <c>GET /jobs</c>.</summary>
internal sealed record Selection
{
    private const string Running = "running";
    private const string Paused = "paused";

    [FromQuery(Name = "state")]
    public string? State { get; init; }

    [FromQuery(Name = "batch")]
    public string? Batch { get; init; }

    [FromQuery(Name = "search")]
    public string? Search { get; init; }

    [FromQuery(Name = "client")]
    public string? Client { get; init; }

    public bool IsEmpty => string.IsNullOrEmpty(State + Batch + Search + Client);

    /// <summary>A phrase to follow a job count, such as " of client a in batch b".</summary>
    public string Description => (string.IsNullOrEmpty(Client) ? "" : $" of client {Client}")
        + (string.IsNullOrEmpty(Batch) ? "" : $" in batch {Batch}")
        + (string.IsNullOrEmpty(Search) ? "" : JobId.TryParse(Search, out _) ? $" {Search}" : $" with \"{Search}\" in the name");

    /// <exception cref="ProblemException">The state or order is invalid.</exception>
    public async Task<JobReader> CreateReaderAsync(
        ReplicatedJobs jobs, SchedulerService scheduler, string? order, CancellationToken token)
    {
        string? state = State?.ToLowerInvariant();
        JobState jobState = state switch
        {
            null or Running => JobState.None,
            "pending" or Paused => JobState.Pending,
            "completed" => JobState.Completed,
            "pulled" => JobState.Pulled,
            "cancelled" => JobState.Cancelled,
            _ => throw new ProblemException(
                Problems.PageInvalid("\"state\" must be pending, running, paused, completed, pulled or cancelled.")),
        };
        (bool isNewestFirst, bool isOneList) = Query.ParseListOrder(order);
        UInt128[]? batches = string.IsNullOrEmpty(Batch) ? null : LegacySpellings.BatchKeys(Batch);
        string text = UnicodeNfc.Compose(Search ?? "");
        string decomposed = UnicodeNfc.Decompose(text);
        var filter = new JobFilter(
            jobState,
            isNewestFirst ? batches?.Reverse().ToArray() : batches,
            text,
            decomposed == text ? "" : decomposed,
            string.IsNullOrEmpty(Client) ? null : jobs.Read(tables => tables.FindClients(Client)),
            isNewestFirst,
            state == Paused,
            isOneList);
        JobId[]? running = state == Running
            ? await scheduler.QueryAsync(dispatcher => dispatcher.ListRunning(), token) ?? [] : null;
        return new JobReader(filter, isNewestFirst ? running?.Reverse().ToArray() : running);
    }
}

/// <summary>Reads the selected jobs in pages.</summary>
/// <param name="Filter">Which jobs to read.</param>
/// <param name="Running">The IDs of the running jobs if only those are selected; otherwise null.</param>
internal sealed record JobReader(JobFilter Filter, JobId[]? Running)
{
    public PageCursor Start => Running is null ? Filter.Start : default;

    public (List<JobRecord> Jobs, PageCursor? Next) Read(JobTables tables, int limit, PageCursor from) => Running is null
        ? tables.ReadPage(Filter, limit, from)
        : tables.ReadPage(Running, Filter, limit, from);
}
