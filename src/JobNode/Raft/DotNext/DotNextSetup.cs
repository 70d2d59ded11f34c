using System.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Http;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using DotNext.Net.Http;
using JobNode.Protocol;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Raft.DotNext;

/// <summary>Configures DotNext's raft, and guards its HTTP endpoint.</summary>
/// <remarks>
/// Works around: DotNext checks neither the cluster nor the intended receiver of a message
/// (<see cref="FollowerEndpoint.Accepts"/>), never replies while the disk hangs, and rejects pre-votes with a stale term
/// (<see cref="RaisePreVoteTerm"/>).
/// </remarks>
internal static class DotNextSetup
{
    /// <summary>DotNext's default.</summary>
    public const string Path = "/cluster-consensus/raft";

    public static void AddDotNext(this WebApplicationBuilder builder, DataDirectory directory)
    {
        builder.Services.AddSingleton<RaftHttpTransport>()
            .AddSingleton<IHttpMessageHandlerFactory>(provider => provider.GetRequiredService<RaftHttpTransport>());
        builder.JoinCluster((raft, _, _) =>
        {
            raft.PublicEndPoint = directory.VoterName!;
            raft.ProtocolVersion = HttpProtocolVersion.Http2;
            raft.ProtocolVersionPolicy = HttpVersionPolicy.RequestVersionExact;
            raft.LowerElectionTimeout = RaftSettings.MinElectionMs;
            raft.UpperElectionTimeout = RaftSettings.MaxElectionMs;

            // This is about the most that HttpClient allows. RaftHttpTransport enforces the real timeouts.
            raft.RequestTimeout = TimeSpan.FromDays(24);
            raft.RpcTimeout = TimeSpan.FromDays(24);
            raft.ColdStart = false;
        });

        // RaftStartup takes the place of the hosted service that DotNext has just added.
        builder.Services.Remove(builder.Services.Last(service => service.ServiceType == typeof(IHostedService)));
        builder.Services
            .AddHostedSingleton<RaftStartup>()
            .AddSingleton<VoterStorage>()
            .AddSingleton<IClusterConfigurationStorage<UriEndPoint>>(provider => provider.GetRequiredService<VoterStorage>())
            .AddSingleton<IPersistentState, LogAdapter>()
            .AddSingleton<AdaptiveElectionTimeout>()
            .AddSingleton<RaftNode>();
    }

    /// <summary>Maps DotNext's messages, and the polls for the <see cref="TransferProgress"/>.</summary>
    public static void MapRaft(this IEndpointRouteBuilder routes)
    {
        var log = routes.ServiceProvider.GetRequiredService<RaftLog>();
        IApplicationBuilder messages = CreateGuardedPipeline(routes);
        messages.Use(RaftRequestBody.UseAsync).UseConsensusProtocolHandler();
        routes.Map(Path, messages.Build()).Allow(Audience.Voter);

        IApplicationBuilder polls = CreateGuardedPipeline(routes);
        polls.Run(http =>
        {
            http.Response.Headers[TransferProgress.Header] = $"{log.Progress.Steps}";
            return Task.CompletedTask;
        });
        routes.Map(TransferProgress.Path, polls.Build()).Allow(Audience.Voter);
    }

    private static IApplicationBuilder CreateGuardedPipeline(IEndpointRouteBuilder routes)
    {
        var follower = routes.ServiceProvider.GetRequiredService<FollowerEndpoint>();
        var stalls = routes.ServiceProvider.GetRequiredService<StallTracker>();
        var log = routes.ServiceProvider.GetRequiredService<RaftLog>();
        var voters = routes.ServiceProvider.GetRequiredService<VoterSet>();
        var storage = routes.ServiceProvider.GetRequiredService<VoterStorage>();
        var node = routes.ServiceProvider.GetRequiredService<RaftNode>();
        IApplicationBuilder raft = routes.CreateApplicationBuilder();
        raft.Use((http, next) =>
        {
            // Heartbeats would flood the traces.
            Activity.Current?.ActivityTraceFlags &= ~ActivityTraceFlags.Recorded;

            // While the disk hangs, DotNext never replies, and every election and heartbeat would wait for its timeout.
            IHeaderDictionary headers = http.Request.Headers;
            if (stalls.IsDiskHung
                || !follower.Accepts(headers[ClusterHeaders.To].ToString(), headers[ClusterHeaders.ClusterId].ToString()))
            {
                http.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
                return Task.CompletedTask;
            }

            RaisePreVoteTerm(headers, log.Term);
            return next(http);
        });
        return raft.Use(async (http, next) =>
        {
            byte[] configuration = Convert.FromBase64String(http.Request.Headers[ClusterHeaders.Voters].ToString());
            await storage.RepairAsync(configuration);
            if (http.Request.Headers[RaftHeaders.Type] == RaftHeaders.PreVote)
            {
                // Ask raft who leads, instead of testing the leadership token: a new leader gets that token only with its first
                // commit, but must ignore candidates' configurations from the moment that it is elected.
                await storage.LearnFromCandidateAsync(configuration, isLeader: node.Leader == voters.Self);
            }

            http.Response.Headers[ClusterHeaders.Voters] = Convert.ToBase64String(voters.Configuration.Bytes.Span);
            await next(http);
        });
    }

    /// <summary>
    /// DotNext rejects the pre-vote of a node that has missed two elections, without telling it the current term. If only that
    /// node has the newest entries, no leader is ever elected. So the request is treated as if it carried the current term, which
    /// the candidate then learns in the real vote.
    /// </summary>
    private static void RaisePreVoteTerm(IHeaderDictionary headers, long currentTerm)
    {
        if (headers[RaftHeaders.Type] == RaftHeaders.PreVote
            && long.TryParse(headers[RaftHeaders.Term], out long term)
            && term < currentTerm)
        {
            headers[RaftHeaders.Term] = $"{currentTerm}";
        }
    }
}
