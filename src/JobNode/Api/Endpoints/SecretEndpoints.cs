using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Scheduler;
using JobNode.Security;
using JobNode.Settings.Text;

namespace JobNode.Api.Endpoints;

/// <summary><c>DELETE /secret-jobs</c>: erases the jobs of a <see cref="SecretKey"/>, which is all the authority it takes.
/// </summary>
/// <remarks>For a new key it logs nothing, so the CLI of 0.35 calls it to learn whether the cluster keeps secrets.</remarks>
internal static class SecretEndpoints
{
    public static void MapSecretJobs(this IEndpointRouteBuilder routes) =>
        routes.MapDelete("/secret-jobs", EraseAsync).RequireScope("enqueue")
            .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
            .ExcludeFromDescription();

    private static async Task<IResult> EraseAsync(
        HttpContext http, string? id, ReplicatedJobs jobs, SchedulerService scheduler, CommandRouter router)
    {
        var selection = new Selection { Batch = SecretKey.Require(http.Request).Batch, Id = id };
        JobReader reader = await selection.CreateReaderAsync(jobs, scheduler, order: null, http.RequestAborted);
        long erased = 0;
        PageCursor? next = reader.Start;
        while (next is { } from)
        {
            (List<JobRecord> page, next) = jobs.ReadAfterOthers(tables => reader.Read(tables, Limits.MaxJobsPerCommand, from));
            var cancel = new Change { Kind = ChangeKind.Cancel };
            cancel.Jobs.Add(page.Where(job => job.IsSecret).Select(job => job.Id.ToBytes()));
            if (cancel.Jobs.Count > 0)
            {
                erased += (await router.SendAsync(new Command { Change = cancel, Caller = Caller.Of(http).Name }, http)).Changed;
            }
        }

        return new JsonResponse(new Done($"{HumanFormat.Count(erased, "secret job")} erased."));
    }
}
