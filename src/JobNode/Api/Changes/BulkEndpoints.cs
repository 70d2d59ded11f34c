using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Client.Api;
using JobNode.Protocol;
using JobNode.Security;
using Microsoft.AspNetCore.Mvc;

namespace JobNode.Api.Changes;

/// <summary>The routes of <see cref="BulkChanges"/>.</summary>
internal static class BulkEndpoints
{
    public static void MapBulkChanges(this IEndpointRouteBuilder routes)
    {
        LeaderProxy proxy = routes.ServiceProvider.GetRequiredService<LeaderProxy>();
        RouteGroupBuilder group = routes.MapGroup("/jobs").RequireScope("enqueue", needsToken: true)
            .AddEndpointFilter(proxy.RunOnLeaderAsync);
        group.MapPost("/cancel", ([AsParameters] Selection selection, [AsParameters] BulkOptions options, HttpContext http) =>
                RunAsync(http, selection, options, new Change { Kind = ChangeKind.Cancel }))
            .WithName("CancelJobs")
            .WithSummary("Cancel all selected jobs")
            .Produces<ChangedJobs>();
        group.MapPost("/pause", ([AsParameters] Selection selection, [AsParameters] BulkOptions options, HttpContext http) =>
                RunAsync(http, selection, options, new Change { Kind = ChangeKind.Pause }))
            .WithName("PauseJobs")
            .WithSummary("Pause all selected jobs")
            .WithDescription("Running jobs checkpoint and stop. If only \"client\" or \"batch\" is given, matching jobs enqueued "
                + "later are also paused.")
            .Produces<ChangedJobs>();
        group.MapPost("/resume", ([AsParameters] Selection selection, [AsParameters] BulkOptions options, HttpContext http) =>
                RunAsync(http, selection, options, new Change { Kind = ChangeKind.Resume }))
            .WithName("ResumeJobs")
            .WithSummary("Resume all selected jobs that are paused")
            .Produces<ChangedJobs>();
        group.MapPost(
                "/priority",
                ([AsParameters] Selection selection, [AsParameters] BulkOptions options, string? priority, HttpContext http) =>
                    RunAsync(
                        http,
                        selection,
                        options,
                        new Change { Kind = ChangeKind.Priority, Priority = (uint)Query.ParsePriority(priority) }))
            .WithName("PrioritizeJobs")
            .WithSummary("Change the priority of all selected jobs")
            .Produces<ChangedJobs>();
    }

    private static Task<IResult> RunAsync(HttpContext http, Selection selection, BulkOptions options, Change change)
    {
        // An empty value is usually an unset variable in a script. It must not mean "all", "not a dry run" or "priority 0".
        if (http.Request.Query.FirstOrDefault(parameter => parameter.Key != "_" && string.IsNullOrWhiteSpace(parameter.Value))
            is { Key: { } empty })
        {
            throw new ProblemException(Problems.PageInvalid($"\"{empty}\" is empty, so nothing was changed: give it a value."));
        }

        if (selection == new Selection())
        {
            throw new ProblemException(Problems.PageInvalid(
                "Select jobs with \"id\", \"client\", \"batch\", \"search\" (part of the name) or \"state\": state=pending "
                + "selects all unfinished jobs."));
        }

        return http.RequestServices.GetRequiredService<BulkChanges>().RunAsync(http, selection, options, change);
    }
}

/// <summary>The query parameters of a bulk change, apart from its <see cref="Selection"/>.</summary>
internal sealed record BulkOptions
{
    [FromQuery(Name = "dryRun")]
    public string? DryRun { get; init; }

    [FromQuery(Name = "dryRunId")]
    public string? DryRunId { get; init; }

    [FromQuery(Name = "allClients")]
    public string? AllClients { get; init; }
}
