using JobNode.Api.Changes;
using JobNode.Api.Config;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Health;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Transport;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Api.Endpoints;

internal static class ClusterEndpoints
{
    // These response headers describe a backup.
    public const string IndexHeader = "Jobnode-Index";
    public const string DigestHeader = "Jobnode-Digest";
    public const string JobsHeader = "Jobnode-Jobs";
    public const string ClusterHeader = "Jobnode-Backup-Cluster";

    public static void MapCluster(this IEndpointRouteBuilder routes)
    {
        routes.MapGet("/status", async (HttpContext http, StatusView status) =>
                new JsonResponse(await status.DescribeToAsync(Caller.Of(http), http.RequestAborted)))
            .Allow(Audience.Client)
            .WithMetadata(RouteCost.Quick)
            .WithName("ReadStatus")
            .WithSummary("Get the status of this node, the cluster and the queue")
            .Produces<ClusterStatus>();
        MapHealthChecks(routes);
        routes.MapProblemDocs();
        routes.MapPost("/drain", DrainAsync).RequireScope("admin")
            .WithName("Drain")
            .WithSummary("Stop this node gracefully")
            .WithDescription("The node hands over its work and stops. With leave=true, it is also removed from the voters.")
            .Produces<Done>();
        MapOnLeader(routes);
    }

    private static void MapHealthChecks(IEndpointRouteBuilder routes)
    {
        // The tag names their class in generated clients.
        RouteGroupBuilder checks = routes.MapGroup("").Allow(Audience.Public).WithMetadata(RouteCost.Quick).WithTags("jobnode");
        checks.MapGet("/livez", CheckAlive)
            .WithName("CheckAlive")
            .WithSummary("Check that the process is alive")
            .Produces<string>(contentType: "text/plain");
        checks.MapGet("/readyz", CheckReady).NeverRedirect()
            .WithName("CheckReady")
            .WithSummary("Check that this node can serve requests")
            .Produces<string>(contentType: "text/plain");
        checks.MapGet("/readyz/voter", CheckVoter).NeverRedirect()
            .WithName("CheckVoter")
            .WithSummary("Check that this node votes and has caught up, or is not needed as a voter")
            .Produces<string>(contentType: "text/plain");

        // HAProxy sends OPTIONS by default.
        checks.MapMethods("/livez", ["OPTIONS"], CheckAlive).ExcludeFromDescription();
        checks.MapMethods("/readyz", ["OPTIONS"], CheckReady).ExcludeFromDescription();
        checks.MapMethods("/readyz/voter", ["OPTIONS"], CheckVoter).ExcludeFromDescription();
    }

    /// <summary>Names the cluster, so that a client without TLS knows who is here before it sends its token.</summary>
    private static IResult CheckAlive(HttpContext http, ClusterIdentity cluster)
    {
        if (cluster.Id is { Length: > 0 } id)
        {
            http.Response.Headers[ApiHeaders.Cluster] = id;
        }

        return Results.Text("alive\n");
    }

    private static IResult CheckReady(NodeConditions conditions) => ReadyUnless(conditions.NotReadyReason);

    private static IResult CheckVoter(VoterReadiness voter) => ReadyUnless(voter.FindNotReadyReason());

    private static IResult ReadyUnless(string? reason) => reason is null ? Results.Text("ready\n") : Problems.NotReady(reason);

    private static void MapOnLeader(IEndpointRouteBuilder routes)
    {
        LeaderProxy proxy = routes.ServiceProvider.GetRequiredService<LeaderProxy>();
        routes.MapPost(
                "/members/{id}/release",
                (HttpContext http, string id, ChangeSequencer sequencer, ClusterView clusterView, EventLog log) =>
                {
                    // If no member matches, use the ID as given: a node stays quarantined after it has left the cluster.
                    string node = KnownNode.FindMember(clusterView.Nodes, id)?.Id ?? id;
                    return sequencer.RunAsync(http, (propose, _) => ReleaseAsync(http, node, propose, log));
                })
            .RequireScope("admin")
            .AddEndpointFilter(proxy.RunOnLeaderAsync)
            .WithName("ReleaseMember")
            .WithSummary("Release a node from quarantine")
            .Produces<Done>();
        routes.MapDelete("/members/{id}", (HttpContext http, string id, string? ifUnreachable, MemberRemoval removal) =>
                removal.RemoveAsync(http, id, Query.ParseBool(ifUnreachable, "ifUnreachable", Problems.ParameterInvalid)))
            .RequireScope("admin")
            .AddEndpointFilter(proxy.RunOnLeaderAsync)
            .WithName("RemoveMember")
            .WithSummary("Remove a permanently lost voter, or revoke a node that has joined with an invitation")
            .WithDescription("With ifUnreachable=true, a node that is running is neither revoked nor removed.")
            .Produces<Done>();
        routes.MapGet(
                "/certificates", (HttpContext http, MemberRemoval removal) => removal.ListCertificatesAsync(http.RequestAborted))
            .Allow(Audience.Client)
            .AddEndpointFilter(proxy.RunOnLeaderAsync)
            .WithName("ListCertificates")
            .WithSummary("List the valid certificates of the nodes from 'jobnode init' and 'jobnode join'")
            .Produces<List<CertificateView>>();
        routes.MapPost("/transfer", TransferAsync).RequireScope("admin")
            .AddEndpointFilter(proxy.RunOnLeaderAsync)
            .WithName("TransferLeadership")
            .WithSummary("Transfer leadership to another voter")
            .Produces<Done>();
        routes.MapGet("/backup", BackUp).RequireScope("admin")
            .AddEndpointFilter((context, next) =>
                HoldsLastCopy(context.HttpContext.RequestServices) ? next(context) : proxy.RunOnLeaderAsync(context, next))
            .WithName("BackUp")
            .WithSummary("Download a backup of the current state");
    }

    private static JsonResponse Ok(string detail) => new(new Done(detail));

    private static async Task<JsonResponse> DrainAsync(HttpContext http, string? leave, NodeLifetime lifetime, StatusView view)
    {
        bool isLeaving = false;
        if (leave is not null && !InputParser.TryParseBool(leave, out isLeaving))
        {
            throw new ProblemException(Problems.LeaveInvalid($"\"leave\" is '{leave}', but it must be true or false."));
        }

        // Only the leader knows the workers, one of which may replace a voter that leaves.
        ClusterStatus status = isLeaving ? await view.DescribeAllAsync(http.RequestAborted) : view.Describe();
        MemberStatus? missing = FindMissingVoter(status, isLeaving);
        if (isLeaving && missing is not null)
        {
            // Suggest removing the missing voter by its ID, if known. An address is ambiguous once one node has replaced another
            // there.
            string name = missing.Id.Length > 0 ? missing.Id : missing.Address;
            throw new ProblemException(Problems.MembershipRefused(
                $"{status.NameOfSelf()} keeps running, because the other voters would have no majority without it. First bring "
                + $"back {Verdict.NameOf(missing)}, or run 'jobnode members remove {name}' if that is gone for good."));
        }

        lifetime.IsLeaving = isLeaving;
        string action = isLeaving ? "drained this node permanently" : "drained this node";
        lifetime.Stop($"{Caller.Of(http).Name} {action}");
        string warning = missing is not null
            ? $" {Verdict.NameOf(missing)} is down too, so the cluster is unavailable until a majority of its voters is back."
            : VoterLoss.Warn(status.Nodes, status.Nodes.FirstOrDefault(node => isLeaving && node.Id == status.Node.Id));
        return Ok($"{status.NameOfSelf()} is handing over its work and will then stop.{warning}");
    }

    /// <summary>Returns a voter that is down, if the others therefore have no majority without this node.</summary>
    private static MemberStatus? FindMissingVoter(ClusterStatus status, bool isLeaving)
    {
        MemberStatus[] others = [.. status.Nodes.Where(node => node.IsVoter && node.Address != status.Node.Address)];
        MemberStatus[] down = [.. others.Where(node => !node.Alive || node.Stalled)];
        int voters = isLeaving ? others.Length : others.Length + 1;
        bool keepsMajority = RaftSettings.ToleranceOf(voters, live: others.Length - down.Length) >= 0;
        if (!status.Node.IsVoter || keepsMajority)
        {
            return null;
        }

        return down.FirstOrDefault();
    }

    private static async Task<IResult> ReleaseAsync(
        HttpContext http, string id, Func<Command, Task<Outcome>> propose, EventLog log)
    {
        // Redact any secret that was pasted as the ID, because the command enters the raft log even if no node matches.
        id = Printable.WithoutSecrets(id);
        Outcome outcome = await propose(new Command { Release = id });
        if (outcome.Code != Code.Ok)
        {
            return Ok($"{id} is not in quarantine.");
        }

        log.Add(http, $"released {id} from quarantine", id);
        return Ok($"{id} was released from quarantine.");
    }

    private static async Task<IResult> TransferAsync(
        HttpContext http, string? to, StatusView view, ClusterView clusterView, LeadershipTransfer transfer, EventLog log)
    {
        Member? named = to is null ? null : KnownNode.FindMember(clusterView.Nodes, to)?.Info?.Member;
        IReadOnlyList<MemberStatus> nodes = (await view.DescribeAllAsync(http.RequestAborted)).Nodes;

        // The status may predate the node's first heartbeat, and then lacks its ID.
        MemberStatus? target = nodes.Where(node => node.Address == named?.Address && (node.Id == named.Id || node.Id is ""))
            .MaxBy(node => node.Id.Length);
        if (to is not null && target is null)
        {
            return Problems.MemberUnknown(to);
        }

        if (target is { IsLeader: true })
        {
            return Ok($"{Verdict.NameOf(target)} is already the leader.");
        }

        MemberStatus[] voters = [.. nodes.Where(node => node.IsVoter && !node.IsLeader)];
        MemberStatus[] candidates = target is null ? voters : [target];
        if (FindTransferBlocker(candidates) is { } reason)
        {
            return Problems.MembershipRefused(reason);
        }

        IEnumerable<string>? excluded = target is null ? null : voters.Where(node => node != target).Select(node => node.Address);
        string? address = await transfer.TransferAsync(excluded);
        if (nodes.FirstOrDefault(node => node.Address == address) is not { } next)
        {
            return Problems.MembershipRefused(
                "No other voter took over in time. Try again when 'jobnode status' says that all is well.");
        }

        string name = Verdict.NameOf(next);
        log.Add(http, $"transferred leadership to {name}", next.Id);
        if (target is not null && next != target)
        {
            return Problems.MembershipRefused(
                $"{name} is the leader now, because {Verdict.NameOf(target)} was too slow. Try again.");
        }

        return Ok($"{name} is the leader now.");
    }

    /// <summary>Returns why none of these nodes can take over leadership, or null if one can.</summary>
    internal static string? FindTransferBlocker(IEnumerable<MemberStatus> candidates)
    {
        List<string> reasons = [];
        foreach (MemberStatus node in candidates)
        {
            string? reason = FindReasonNotToLead(node);
            if (reason is null)
            {
                return null;
            }

            reasons.Add($"{Verdict.NameOf(node)} {reason}");
        }

        if (reasons.Count == 0)
        {
            return "This is the only voter, so no other node can lead.";
        }

        return $"No other node can lead: {string.Join(", ", reasons)}.";
    }

    private static string? FindReasonNotToLead(MemberStatus node) => node switch
    {
        { IsVoter: false } => "is not a voter",
        { Alive: false } => "is unreachable",
        { Draining: true } => "is shutting down",
        { Failure: not null } => "just restarted after a failure",
        { Stalled: true } => "is stalled",
        { EntriesBehind: > 0 } => "is behind on the log",
        _ => null,
    };

    /// <summary>Whether this voter has lost its files, and knows no leader with a newer state than the one in its memory.
    /// </summary>
    private static bool HoldsLastCopy(IServiceProvider node) =>
        node.GetRequiredService<NodeLifetime>().HaltReason is not null
        && node.GetRequiredService<RaftLog>().IsOpen
        && node.GetRequiredService<VoterSet>().IsVoter
        && node.GetRequiredService<LeaderDiscovery>().Current is null;

    private static IResult BackUp(
        HttpContext http, ReplicatedJobs jobs, ClusterIdentity cluster, DiskBudget disk, DataDirectory data, EventLog log)
    {
        log.Add(http, "started a backup");
        (FrozenStates.State state, long index) = jobs.Freeze(cluster.Id);
        http.Response.RegisterForDispose(state);
        (int count, UInt128 checksum) = state.Snapshot.Summary;
        http.Response.Headers[IndexHeader] = $"{index}";
        http.Response.Headers[DigestHeader] = $"{checksum:x32}";
        http.Response.Headers[JobsHeader] = $"{count}";
        http.Response.Headers[ClusterHeader] = cluster.Id;

        // Snapshots are written synchronously, on a dedicated thread.
        http.Features.GetRequiredFeature<IHttpBodyControlFeature>().AllowSynchronousIO = true;
        return Results.Stream(WriteAsync, "application/octet-stream", "jobnode.backup");

        // Write the backup through a temporary spool file if possible. The frozen state retains the old value of every record
        // that changes, and a spool releases it at the speed of the disk, however slow the client is. If no spool can be created,
        // stream directly: a full or failing disk must not prevent a backup.
        async Task WriteAsync(Stream stream)
        {
            await using FileStream? spool = await TryCreateSpoolAsync();
            try
            {
                if (spool is null)
                {
                    await DedicatedThread.RunAsync(() => WriteAndThaw(stream, guard: null));
                    return;
                }

                Action guard = disk.Space!.GuardJournal(data.Root);
                await Spool.CopyAsync(
                    file => WriteAndThaw(file, guard), spool, http.Response.BodyWriter, http.Time, http.RequestAborted);
            }
            catch (IOException error)
            {
                log.Add(http, $"lost a backup. {error.Message.TrimEnd('.')}");
                http.Abort();
            }
        }

        async Task<FileStream?> TryCreateSpoolAsync()
        {
            long queueBytes = jobs.Read(tables => tables.Footprint.Bytes);
            bool fits = disk.Space?.IsTightFor(queueBytes) == false && queueBytes < ResourceLimits.FileBytes;
            return fits ? await DedicatedThread.RunAsync(() => Spool.TryCreate(data.Snapshots)) : null;
        }

        void WriteAndThaw(Stream stream, Action? guard)
        {
            using (state)
            {
                state.Write(stream, guard);
            }
        }
    }
}
