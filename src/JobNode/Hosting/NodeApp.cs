using System.Net;
using Grpc.AspNetCore.Server;
using JobNode.Api;
using JobNode.Api.Limiting;
using JobNode.Api.Proxying;
using JobNode.Forwarding;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Hosting.Telemetry;
using JobNode.Membership;
using JobNode.Membership.Config;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runner;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace JobNode.Hosting;

/// <summary>
/// A node is an ASP.NET Core application on two ports: one for the API, the other for raft (DotNext) and gRPC between nodes.
/// </summary>
internal static class NodeApp
{
    /// <summary>
    /// Builds one instance of a node, which <see cref="NodeInstance"/> starts. The caller has locked the directory.
    /// </summary>
    public static WebApplication Create(
        NodeOptions options,
        DataDirectory directory,
        KernelCatalog kernel,
        TimeProvider clock,
        NetworkHooks? hooks = null,
        TimeProvider? failureClock = null)
    {
        CertificateRenewal.Prepare(options, clock.GetUtcNow());
        OwnAddresses self = OwnAddresses.Of(options);
        directory.ResolveVoterName(new Uri($"{self.Scheme}://{self.Cluster}/"));

        // The other builders also read ASPNETCORE_ variables and the working directory's appsettings.json, which may belong to
        // another application. Those settings can open ports or enable forwarded headers.
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        var telemetry = new OtlpVariables(Environment.GetEnvironmentVariables());
        builder.Configuration.AddInMemoryCollection(telemetry.Configuration);
        builder.Logging.AddNodeLogging(options, isTerminal: !Console.IsOutputRedirected);
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel =>
        {
            // --max-body is enforced instead.
            kestrel.Limits.MaxRequestBodySize = null;
            kestrel.Limits.RequestHeadersTimeout = options.IdleTimeout;
            RequestLimits.Raise(kestrel.Limits);

            // Slow uploads are allowed. Stalled ones are aborted by RequestBody.ReceiveAsync.
            kestrel.Limits.MinRequestBodyDataRate = null;
            kestrel.Limits.MinResponseDataRate = new MinDataRate(bytesPerSecond: 240, gracePeriod: options.IdleTimeout);
            kestrel.AddServerHeader = false;
            var certificates = kestrel.ApplicationServices.GetRequiredService<Certificates>();
            var time = kestrel.ApplicationServices.GetRequiredService<TimeProvider>();
            var logger = kestrel.ApplicationServices.GetRequiredService<ILogger<ConnectionLimits>>();
            var memory = MemoryShares.Of(options);
            PortBinding.Listen(kestrel, options.Listen, port =>
            {
                // An HTTP/2 connection carries 100 requests, and Kestrel buffers their bodies before any limit of ours applies.
                port.Protocols = HttpProtocols.Http1;
                ConnectionCounts max = options.MaxConnections is { } total
                    ? ConnectionCounts.Of(total, memory)
                    : ConnectionCounts.DefaultFor(memory, hasTls: certificates.ApiExpiry is not null);
                new ConnectionLimits(max, time, logger).UseOn(port);
                AddFeatures(port, ListenerKind.Api);
                certificates.UseOnApiPort(port);
            });
            PortBinding.Listen(kestrel, options.ClusterListen, port =>
            {
                port.Protocols = HttpProtocols.Http2;
                var max = ConnectionCounts.Of(ConnectionCounts.Ceiling, memory);
                new ConnectionLimits(max, time, logger).UseOn(port);
                AddFeatures(port, ListenerKind.Cluster);
                certificates.UseOnClusterPort(port);
            });
        });
        builder.Services.Configure<HostOptions>(host =>
        {
            host.ShutdownTimeout = TimeSpan.FromSeconds(4);

            // This lets the API respond while the log is still being replayed.
            host.ServicesStartConcurrently = true;

            // Kestrel takes a second or two to close its connections, and raft must not wait for that.
            host.ServicesStopConcurrently = true;
        });
        builder.AddRaft(options, directory);
        builder.Services
            .AddSingleton(options)
            .AddSingleton<EffectiveSettings>()
            .AddSingleton<IHostLifetime, NoopLifetime>()
            .AddSingleton<IMemoryPoolFactory<byte>>(
                provider => new ReceiveBuffers(MemoryShares.Of(options).ReadAhead, provider.GetRequiredService<TimeProvider>()))
            .AddSingleton<IConnectionListenerFactory, ReadAhead>()
            .AddRuntime(clock, failureClock ?? clock)
            .AddStorage(directory)
            .AddSecurity()
            .AddTransport(self, hooks ?? NetworkHooks.None)
            .AddForwarding()
            .AddMembership()
            .AddHealth()
            .AddScheduler()
            .AddRunner(kernel)
            .AddApi(options)
            .AddSingleton<RpcFailureLog>()
            .Configure<GrpcServiceOptions>(grpc => grpc.Interceptors.Add<RpcFailureLog>())
            .AddHostedSingleton<RequestThreads>()
            .AddFaultSources();
        NodeMetrics.AddTelemetry(builder.Services, directory.NodeId, telemetry);

        WebApplication app = builder.Build();
        telemetry.WarnOfInvalid(app.Services.GetRequiredService<ILogger<OtlpHandler>>());
        UseMiddleware(app, self);
        MapEndpoints(app);
        return app;
    }

    /// <summary>Routing comes before every check, so that each can go by the endpoint that will serve the request.</summary>
    private static void UseMiddleware(WebApplication app, OwnAddresses self)
    {
        app.Use(new RefusalSeries().LimitAsync);
        app.Use(LeaderProxy.AcceptForwardedAsync);
        app.Use((http, next) =>
        {
            // Kestrel still omits the body.
            if (HttpMethods.IsHead(http.Request.Method))
            {
                http.Request.Method = HttpMethods.Get;
            }

            return next(http);
        });
        app.UseRouting();
        app.UseAccessControl();
        app.Use((http, next) =>
        {
            if (!http.IsForNodes)
            {
                http.Response.Headers[ClusterHeaders.Node] = self.Api;
                http.Response.Headers.CacheControl = "no-store";
            }

            return System.Diagnostics.Activity.Current is { } trace ? TraceStatusAsync(trace, http, next) : next(http);
        });
        app.Use(ConnectionLimits.CheckAsync);
        app.Use((http, next) => ListenerKind.Of(http) == ListenerKind.Api ? RequestMetrics.CountAsync(http, next) : next(http));
        app.Use(ProblemException.HandleAsync);
        app.UseWhen(http => !http.IsForNodes, clients => clients.UseApiChecks());
    }

    private static void MapEndpoints(WebApplication app)
    {
        var joinToken = app.Services.GetRequiredService<JoinToken>();
        var certificates = app.Services.GetRequiredService<Certificates>();
        app.Map(TokenProof.Path, http => joinToken.ProveAsync(http, certificates.Binding))
            .Allow(Audience.UnprovenNode)
            .WithMetadata(RouteCost.Quick);
        app.MapRaft();
        app.MapApi();
        app.MapGrpcService<NodesService>();
        app.MapPrometheusScrapingEndpoint().Allow(Audience.Client).Add(NodeMetrics.CreateOnFirstScrape);
        app.RequireAudiences();
    }

    /// <summary>Sets the features that all requests on a connection share.</summary>
    private static void AddFeatures(ListenOptions port, ListenerKind kind) => port.Use(next => connection =>
    {
        connection.Features.Set(kind);

        // All services are singletons, so a request needs no DI scope.
        connection.Features.Set<IServiceProvidersFeature>(
            new ServiceProvidersFeature { RequestServices = port.ApplicationServices });
        connection.Features.Set(Caller.Of((connection.RemoteEndPoint as IPEndPoint)?.Address));
        return next(connection);
    });

    /// <summary>Adds the status code to the span, which ASP.NET Core omits.</summary>
    private static async Task TraceStatusAsync(System.Diagnostics.Activity trace, HttpContext http, RequestDelegate next)
    {
        await next(http);
        trace.SetTag("http.response.status_code", http.Response.StatusCode);
    }

    /// <summary>
    /// The default lifetime would stop the host on a signal, before <see cref="NodeDrain"/> has drained the node.
    /// </summary>
    private sealed class NoopLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
