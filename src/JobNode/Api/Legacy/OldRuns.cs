// Needed for runs of 'jobnode enqueue --hash sha256' that version 0.13 began.
using JobNode.Api.Proxying;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Security;

namespace JobNode.Api.Legacy;

/// <summary>Tells the CLI whether the cluster may hold such a run, since looking for one takes a long listing.</summary>
internal static class OldRuns
{
    public const string Path = "/old-runs";

    public static void MapOldRuns(this IEndpointRouteBuilder routes) => routes.MapGet(Path, MayExist)
        .Allow(Audience.Client)
        .AddEndpointFilter(routes.ServiceProvider.GetRequiredService<LeaderProxy>().RunOnLeaderAsync)
        .ExcludeFromDescription();

    private static IResult MayExist(ReplicatedJobs jobs) => Results.Json<bool?>(
        jobs.Read(tables => tables.LegacyRules.MayHaveSha256Keys && tables.Jobs.Functions.Contains(HashKind.Sha256)),
        ApiJson.Default.NullableBoolean);
}
