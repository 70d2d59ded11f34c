using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Text.Json.Serialization;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Http;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Api.Parsing;
using JobNode.Api.Status;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Health;
using JobNode.Hosting.Telemetry;
using JobNode.Membership;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;
using JobNode.Worker;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Net.Http.Headers;

namespace JobNode.Hosting;

/// <summary>
/// A node is an ASP.NET Core application on two ports: one for the API, the other for raft (DotNext) and gRPC between nodes.
/// </summary>
internal static class NodeApp
{
    /// <summary>The caller has locked the folder.</summary>
    public static WebApplication Create(
        NodeOptions options,
        DataDirectory directory,
        ChainKernel kernel,
        NetworkHooks? hooks = null)
    {
        NodeAddress self = AddressOf(options);
        directory.ResolveVoterName(new Uri($"{SchemeOf(options)}://{self.Cluster}/"));

        // The other builders also read ASPNETCORE_ variables and the appsettings.json of the current directory, which may be
        // another program's. They can open ports, or let a header say where a call comes from.
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.Configuration.AddInMemoryCollection(NodeMetrics.ReadVariables());
        builder.Logging.AddNodeLogging(options);
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            // --max-body is the limit.
            kestrel.Limits.MaxRequestBodySize = null;
            kestrel.Limits.RequestHeadersTimeout = options.IdleTimeout;

            // A slow client may take its time, but not a silent one (Uploads.OrCutAsync).
            kestrel.Limits.MinRequestBodyDataRate = null;
            kestrel.Limits.MinResponseDataRate = new MinDataRate(bytesPerSecond: 240, gracePeriod: options.IdleTimeout);
            kestrel.AddServerHeader = false;
            var certificates = kestrel.ApplicationServices.GetRequiredService<Certificates>();
            var logger = kestrel.ApplicationServices.GetRequiredService<ILogger<ConnectionLimits>>();
            Ports.Listen(kestrel, options.Listen, port =>
            {
                new ConnectionLimits(options.MaxConnections, logger).UseOn(port);
                AddFeatures(port);
                certificates.UseOnApiPort(port);
            });
            Ports.Listen(kestrel, options.ClusterListen, port =>
            {
                port.Protocols = HttpProtocols.Http2;
                new ConnectionLimits(max: null, logger).UseOn(port);
                AddFeatures(port);
                certificates.UseOnClusterPort(port);
            });
        });
        builder.Services.Configure<HostOptions>(host =>
        {
            host.ShutdownTimeout = TimeSpan.FromSeconds(4);

            // The API already answers while the log is being read.
            host.ServicesStartConcurrently = true;

            // Kestrel takes a second or two to close its connections, and raft must not wait for that.
            host.ServicesStopConcurrently = true;
        });
        builder.Services
            .AddSingleton(options)
            .AddSingleton(directory)
            .AddSingleton(kernel)
            .AddSingleton(self)
            .AddSingleton(new DebouncedClock(TimeProvider.System))
            .AddSingleton<TimeProvider>(services => services.GetRequiredService<DebouncedClock>())
            .AddSingleton<Certificates>()
            .AddSingleton<ApiTokens>()
            .AddSingleton<JoinToken>()
            .AddSingleton<PeerAuthenticator>()
            .AddSingleton<PeerAuthFailures>()
            .AddSingleton<WarningSource>(services => () => services.GetRequiredService<Certificates>().Warnings)
            .AddSingleton<NodeLifetime>()
            .AddSingleton<IHostLifetime, NoopLifetime>()
            .AddSingleton(services => CreateNetwork(services, options))
            .AddSingleton(hooks ?? new NetworkHooks(calls => calls, (_, plain) => plain))
            .AddSingleton<PeerDialer>()
            .AddSingleton<EntryConnector>(services => services.GetRequiredService<PeerDialer>().Connect)
            .AddSingleton<IConnectionListenerFactory, PeerListener>()
            .AddSingleton<IHttpMessageHandlerFactory>(services => services.GetRequiredService<ClusterNetwork>());
        AddCluster(builder, options, directory, self);
        AddApi(builder.Services, options);
        NodeMetrics.AddTo(builder.Services, directory.NodeId);

        WebApplication app = builder.Build();
        int clusterPort = options.ClusterListen.Port;
        UsePortChecks(app, clusterPort);
        app.Use((http, next) =>
        {
            http.Response.Headers[ClusterNetwork.NodeHeader] = self.Api;
            http.Response.Headers.CacheControl = "no-store";
            return System.Diagnostics.Activity.Current is { } trace ? TraceStatusAsync(trace, http, next) : next(http);
        });
        app.Use(ConnectionLimits.CheckAsync);
        app.Use((http, next) => http.Connection.LocalPort == clusterPort ? next(http) : RequestMetrics.CountAsync(http, next));
        app.Use(ProblemException.HandleAsync);
        app.UseWhen(
            http => http.Request.Path.StartsWithSegments(RaftPath, StringComparison.Ordinal),
            raft =>
            {
                raft.Use(NodeMetrics.DropTraceAsync);
                raft.Use((http, next) => FilterRaftMessage(http, next, app.Services));
                raft.Use((http, next) => RaisePreVoteTerm(http, next, app.Services.GetRequiredService<RaftLog>()));
                raft.Use(RaftRequestBody.UseAsync);
                raft.UseConsensusProtocolHandler();
            });
        app.Use((http, next) =>
        {
            // Monitors send HEAD, for which Kestrel leaves out the body, or OPTIONS, as HAProxy does.
            http.Request.Method = HttpMethods.IsHead(http.Request.Method)
                || (HttpMethods.IsOptions(http.Request.Method) && http.Request.Headers.Origin.Count == 0
                    && http.Request.Path.Value is "/" or "/livez" or "/readyz") ? HttpMethods.Get : http.Request.Method;
            return next(http);
        });
        app.UseWhen(http => http.Request.Headers.Origin.Count > 0, pages => pages.UseCors());
        app.UseRouting();
        app.Use(app.Services.GetRequiredService<ApiTokens>().CheckAsync);
        app.Use(FieldNames.ValidateQueryAsync);
        app.MapGrpcService<NodesService>().AllowAnonymous();
        RouteGroupBuilder api = app.MapGroup("");
        api.MapJobs();
        BulkEndpoints.Map(api);
        api.MapResults();
        api.MapBatch();
        api.MapCluster();
        api.MapEvents();
        app.Services.GetRequiredService<ApiTokens>().MapCaller(api);
        api.ProducesProblems();
        ((IEndpointConventionBuilder)api).Finally(FieldNames.AddTo);
        app.MapDashboard();
        app.MapPrometheusScrapingEndpoint().Add(NodeMetrics.CreateOnFirstScrape);
        app.MapOpenApi("/openapi.json").AllowAnonymous();
        return app;
    }

    private const string RaftPath = "/cluster-consensus";
    private const string GrpcPath = "/jobnode.Nodes";

    /// <summary>Lets only the nodes of this cluster use the cluster port, and them only that.</summary>
    private static void UsePortChecks(WebApplication app, int clusterPort)
    {
        var joinToken = app.Services.GetRequiredService<JoinToken>();
        var certificates = app.Services.GetRequiredService<Certificates>();
        var identity = app.Services.GetRequiredService<ClusterIdentity>();
        app.Use((http, next) => http.Connection.LocalPort == clusterPort && http.Request.Path == TokenProof.Path
            ? joinToken.ProveAsync(http, certificates.Binding)
            : RouteByPort(http, next, clusterPort));
        app.UseWhen(http => http.Connection.LocalPort == clusterPort, nodes =>
        {
            nodes.Use(joinToken.CheckAsync);
            nodes.Use(identity.CheckAsync);
        });
    }

    /// <summary>Gives a connection what is the same for all its calls.</summary>
    private static void AddFeatures(ListenOptions port) => port.Use(next => connection =>
    {
        // All services live as long as the node, so a call needs no scope of its own.
        connection.Features.Set<IServiceProvidersFeature>(
            new ServiceProvidersFeature { RequestServices = port.ApplicationServices });
        connection.Features.Set(Caller.Of((connection.RemoteEndPoint as IPEndPoint)?.Address));
        return next(connection);
    });

    /// <summary>The framework itself only traces what was asked.</summary>
    private static async Task TraceStatusAsync(System.Diagnostics.Activity trace, HttpContext http, RequestDelegate next)
    {
        await next(http);
        trace.SetTag("http.response.status_code", http.Response.StatusCode);
    }

    /// <summary>
    /// Each port serves only its own calls. The port is that of the connection, since callers can put anything into the Host
    /// header. The cluster port also serves the API, for calls that nodes forward, and checks tokens in the same way.
    /// </summary>
    private static Task RouteByPort(HttpContext http, RequestDelegate next, int clusterPort)
    {
        PathString path = http.Request.Path;
        bool isForNodes = path.StartsWithSegments(RaftPath, StringComparison.Ordinal)
            || path.StartsWithSegments(GrpcPath, StringComparison.Ordinal);
        if (http.Connection.LocalPort != clusterPort)
        {
            return isForNodes ? Problems.PathUnknown().ExecuteAsync(http) : next(http);
        }

        if (path.StartsWithSegments(LeaderProxy.Prefix, StringComparison.Ordinal, out PathString rest))
        {
            LeaderProxy.AcceptForwarded(http, rest);
            return next(http);
        }

        return isForNodes
            ? next(http)
            : Problems.RequestMalformed(
                "This is the port for the other nodes of the cluster. Clients must use the API port (5000 by default).")
                .ExecuteAsync(http);
    }

    /// <summary>Refuses the raft messages of strangers. While the disk hangs, it refuses all: they would never get an answer, and
    /// every election and heartbeat would wait for its timeout.</summary>
    private static Task FilterRaftMessage(HttpContext http, RequestDelegate next, IServiceProvider node)
    {
        if (!node.GetRequiredService<StallTracker>().IsDiskHung && node.GetRequiredService<ClusterJoiner>().Accepts(
            http.Request.Headers[ClusterNetwork.ToHeader].ToString(),
            http.Request.Headers[ClusterNetwork.ClusterIdHeader].ToString()))
        {
            return next(http);
        }

        http.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
        return Task.CompletedTask;
    }

    /// <summary>
    /// Before an election, DotNext asks who would vote for a node. The others refuse if it has missed two elections, and it never
    /// learns why. If only this node had the newest entries, there would be no leader any more. So it is asked as if it knew the
    /// term, which it then learns in the election.
    /// </summary>
    private static Task RaisePreVoteTerm(HttpContext http, RequestDelegate next, RaftLog log)
    {
        const string TermHeader = "X-Raft-Term";
        IHeaderDictionary headers = http.Request.Headers;
        if (headers["X-Raft-Message-Type"] == "PreVote" && long.TryParse(headers[TermHeader], out long term) && term < log.Term)
        {
            headers[TermHeader] = $"{log.Term}";
        }

        return next(http);
    }

    private static void AddCluster(WebApplicationBuilder builder, NodeOptions options, DataDirectory directory, NodeAddress self)
    {
        builder.JoinCluster((raft, _, _) =>
        {
            raft.PublicEndPoint = directory.VoterName!;
            raft.ProtocolVersion = DotNext.Net.Http.HttpProtocolVersion.Http2;
            raft.ProtocolVersionPolicy = HttpVersionPolicy.RequestVersionExact;
            raft.LowerElectionTimeout = RaftSettings.MinElectionMs;
            raft.UpperElectionTimeout = RaftSettings.MaxElectionMs;

            // About the longest that HttpClient allows. ClusterNetwork enforces the real timeouts.
            raft.RequestTimeout = TimeSpan.FromDays(24);
            raft.RpcTimeout = TimeSpan.FromDays(24);

            // A node without other peers becomes leader at once.
            raft.ColdStart = self.Peers.All(peer => peer == self.Cluster);
        });
        builder.Services
            .UsePersistentConfigurationStorage(directory.Voters)
            .AddSingleton(services => new ReplicatedJobs(
                directory.Snapshots,
                error => services.GetRequiredService<NodeLifetime>().Restart(
                    $"{NodeLifetime.SnapshotFailed}: {error.Message}", archiveLog: false),
                options.EntriesPerSnapshot))
            .AddSingleton(services => new RaftLog(directory, options.JournalSegmentBytes, services.GetRequiredService<TimeProvider>()))
            .AddSingleton<EntryClock>()
            .AddSingleton<LogApplier>()
            .AddSingleton<IPersistentState, LogAdapter>()
            .AddSingleton<BackgroundWriter>()
            .AddSingleton<EventHistory>()
            .AddSingleton<ClusterMonitor>()
            .AddSingleton<AddressBook>()
            .AddSingleton<ClusterIdentity>()
            .AddSingleton<StallTracker>()
            .AddSingleton<LeaderDiscovery>()
            .AddSingleton<CommandRouter>()
            .AddSingleton<LeadershipTransfer>()
            .AddSingleton<RaftNode>()
            .AddSingleton<Proposer>()
            .AddSingleton<Replicator>()
            .AddSingleton<Bootstrap>()
            .AddHosted<ClusterJoiner>()
            .AddHosted<NodeHealth>()
            .AddSingleton<SchedulerService>()
            .AddSingleton<ResultWaiters>()
            .AddSingleton<RetentionSweeper>()
            .AddSingleton<EtaService>()
            .AddSingleton<ClockCorrection>()
            .AddSingleton<VoterReconciler>()
            .AddHosted<LeaderServiceHost>()
            .AddHosted<AdaptiveElectionTimeout>()
            .AddHosted<Watchdog>()
            .AddSingleton(services => new HashPool(
                services.GetRequiredService<NodeHealth>().Threads,
                services.GetRequiredService<ChainKernel>(),
                services.GetRequiredService<ILogger<HashPool>>()))
            .AddHosted<WorkerService>()
            .AddGrpc(grpc =>
            {
                // Otherwise gRPC's catch-all route matches any path with two segments, which hides 404 and 405 answers.
                grpc.IgnoreUnknownServices = true;
                grpc.MaxReceiveMessageSize = ClusterNetwork.MaxRequestBytes;
            });
    }

    private static void AddApi(IServiceCollection services, NodeOptions options)
    {
        // Pages of other sites that may call this node (ApiTokens) must also be able to read the answers.
        services.AddCors(cors => cors.AddDefaultPolicy(policy => policy
            .SetIsOriginAllowed(origin => ApiTokens.IsAllowed(origin, options))
            .AllowAnyMethod()
            .AllowAnyHeader()
            .WithExposedHeaders(ClusterNetwork.NodeHeader, JobEndpoints.ReplayedHeader, HeaderNames.RetryAfter)
            .SetPreflightMaxAge(TimeSpan.FromHours(1))));
        services.ConfigureHttpJsonOptions(json =>
        {
            json.SerializerOptions.TypeInfoResolverChain.Insert(0, ApiJson.Default);

            // Otherwise, the description of the API says that every number may also be a string.
            json.SerializerOptions.NumberHandling = JsonNumberHandling.Strict;
        });
        services
            .AddSingleton<IMemoryPoolFactory<byte>, ReceiveBuffers>()
            .AddSingleton(provider => new MessageLanes(provider.GetRequiredService<ChainKernel>().MessagePlan, new WorkQueue()))
            .AddSingleton<Backpressure>()
            .AddSingleton<Enqueuer>()
            .AddSingleton<ChangeSequencer>()
            .AddSingleton<BulkEndpoints>()
            .AddSingleton<JobWaiters>()
            .AddSingleton<LeaderProxy>()
            .AddSingleton<StatusView>()
            .AddHosted<EventLog>()
            .AddHosted<EventHistorySync>()
            .AddOpenApi(ApiDescription.Configure);
    }

    private static IServiceCollection AddHosted<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>(
        this IServiceCollection services)
        where T : class, IHostedService =>
        services.AddSingleton<T>().AddHostedService(provider => provider.GetRequiredService<T>());

    private static ClusterNetwork CreateNetwork(IServiceProvider services, NodeOptions options)
    {
        var token = services.GetRequiredService<JoinToken>();
        var peers = services.GetRequiredService<PeerAuthenticator>();
        var identity = services.GetRequiredService<ClusterIdentity>();
        var authFailures = services.GetRequiredService<PeerAuthFailures>();
        var hooks = services.GetRequiredService<NetworkHooks>();
        var nodes = new ClusterNetwork(
            SchemeOf(options),
            () => authFailures.CreateHandler(identity.CreateHandler(peers.CreateHandler(hooks.Http))),
            services.GetRequiredService<NodeAddress>(),
            services.GetRequiredService<RaftLog>(),
            services.GetRequiredService<AddressBook>(),
            services.GetRequiredService<TimeProvider>());
        token.Rotated += nodes.Reconnect;
        return nodes;
    }

    private static string SchemeOf(NodeOptions options) => options.ClusterTls is null ? "http" : "https";

    private static NodeAddress AddressOf(NodeOptions options)
    {
        HostPort cluster = options.Advertise ?? options.ClusterListen;
        if (cluster.IsWildcard)
        {
            cluster = cluster with { Host = LocalAddress.Find(options.Peers) };
        }

        HostPort listening = options.ClusterListen.IsWildcard
            ? options.ClusterListen with { Host = IPAddress.Loopback.ToString() }
            : options.ClusterListen;
        HostPort api = options.Listen.IsWildcard ? options.Listen with { Host = cluster.Host } : options.Listen;
        return new NodeAddress(
            cluster.ToString(),
            listening.ToString(),
            api.ToString(),
            [.. options.Peers.Select(peer => peer.ToString()).Order()]);
    }

    /// <summary>The framework's own lifetime would stop the node on a signal, before it has handed over its work
    /// (NodeHost).</summary>
    private sealed class NoopLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}

/// <summary>What tests put between nodes, to lose and delay messages.</summary>
/// <param name="Http">Wraps the handler of HTTP calls.</param>
/// <param name="Framed">Wraps a plain connection to a port.</param>
internal sealed record NetworkHooks(Func<HttpMessageHandler, HttpMessageHandler> Http, Func<int, Stream, Stream> Framed);
