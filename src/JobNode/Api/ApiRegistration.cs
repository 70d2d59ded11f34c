using System.Text.Json.Serialization;
using JobNode.Api.BulkEnqueue;
using JobNode.Api.Changes;
using JobNode.Api.Config;
using JobNode.Api.Endpoints;
using JobNode.Api.Enqueuing;
using JobNode.Api.Legacy;
using JobNode.Api.Limiting;
using JobNode.Api.LongPolling;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Api.Sending;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Settings;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api;

internal static class ApiRegistration
{
    public static IServiceCollection AddApi(this IServiceCollection services, NodeOptions options)
    {
        // Origins that ApiTokens allows need CORS headers to read the responses.
        services.AddCors(cors => cors.AddDefaultPolicy(policy => policy
            .SetIsOriginAllowed(origin => ApiTokens.IsAllowed(origin, options))
            .AllowAnyMethod()
            .AllowAnyHeader()
            .WithExposedHeaders(
                ClusterHeaders.Node,
                ApiHeaders.Cluster,
                JobEndpoints.ReplayedHeader,
                JobEndpoints.WarningHeader,
                ApiHeaders.PreferenceApplied,
                HeaderNames.RetryAfter)
            .SetPreflightMaxAge(TimeSpan.FromHours(1))));
        services.ConfigureHttpJsonOptions(json =>
        {
            json.SerializerOptions.TypeInfoResolverChain.Insert(0, ApiJson.Default);

            // Otherwise the OpenAPI document declares every number as "number or string".
            json.SerializerOptions.NumberHandling = JsonNumberHandling.Strict;
        });
        return services
            .AddSingleton(provider => new ApiTokens(
                options,
                provider.GetRequiredService<AcceptedTokens>(),
                provider.GetRequiredService<ConfigSync>().TryRefreshAsync,
                () => provider.GetRequiredService<ClusterView>().Nodes,
                provider.GetRequiredService<TimeProvider>()))
            .AddSingleton(provider =>
                new MessageLanes(provider.GetRequiredService<KernelCatalog>().MessagePlanOf, new WorkQueue()))
            .AddSingleton(MemoryAllowance.Of(options))
            .AddKeyedSingleton(BulkResponseWriter.Budget, (provider, _) =>
                new MemoryAllowance(provider.GetRequiredService<MemoryAllowance>().Capacity / 2))
            .AddSingleton<Backpressure>()
            .AddSingleton<ProtocolGate>()
            .AddSingleton<ConfigGate>()
            .AddSingleton<GrantIssuer>()
            .AddSingleton<LegacyFields>()
            .AddSingleton<CheapChains>()
            .AddSingleton<CheapChainChecks>()
            .AddSingleton<Enqueuer>()
            .AddSingleton<RunService>()
            .AddSingleton<DisplacedSenders>()
            .AddSingleton<ChangeTickets>()
            .AddSingleton<ChangeSequencer>()
            .AddSingleton<BulkScheduler>()
            .AddSingleton<DryRuns>()
            .AddSingleton<BulkChanges>()
            .AddSingleton<BatchViews>()
            .AddLeaderService<SenderLeases>()
            .AddSingleton<JobWaiters>()
            .AddSingleton<ResultWaiters>()
            .AddSingleton<LeaderProxy>()
            .AddSingleton<EnrollmentEndpoints>()
            .AddSingleton<MemberRemoval>()
            .AddSingleton<StatusView>()
            .AddSingleton<VoterReadiness>()
            .AddSingleton<EventHistory>()
            .AddHostedSingleton<EventLog>()
            .AddHostedSingleton<EventHistorySync>()
            .AddOpenApi(ApiDescription.Configure);
    }

    /// <summary>Adds the checks of a client's request. They must follow routing.</summary>
    public static void UseApiChecks(this IApplicationBuilder app)
    {
        app.UseHttpsCheck();
        app.UseWhen(http => http.Request.Headers.Origin.Count > 0, pages => pages.UseCors());
        app.Use(RequestLimits.CheckAsync);
        app.UseRevocationCheck();
        app.Use(app.ApplicationServices.GetRequiredService<ConfigGate>().UpdateAsync);
        app.Use(app.ApplicationServices.GetRequiredService<ApiTokens>().CheckAsync);
        app.Use(FieldNames.ValidateQueryAsync);
        app.UseHaltCheck();
    }

    public static void MapApi(this WebApplication app)
    {
        RouteGroupBuilder api = app.MapGroup("");
        RouteGroupBuilder jobs = api.MapJobGroup();
        jobs.MapJobs();
        jobs.MapBulkChanges();
        jobs.MapResults();
        jobs.MapBatchResults();
        BulkEnqueueEndpoint.Map(jobs);
        jobs.MapSecretJobs();
        jobs.MapSenders();
        EarlierRun.Map(jobs);
        RouteGroupBuilder cluster = api.MapGroup("");
        cluster.MapCluster();
        cluster.MapEvents();
        cluster.MapConfig();
        app.Services.GetRequiredService<ApiTokens>().MapCaller(cluster);
        api.ProducesProblems();
        ((IEndpointConventionBuilder)api).Finally(FieldNames.AddTo);
        app.MapDashboard(Manual.Url);
        WorkEstimate.Map(app);
        app.MapApiDescription();
    }
}
