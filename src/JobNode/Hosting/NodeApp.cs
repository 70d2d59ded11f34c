using System.Net;
using JobNode.Api;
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
using JobNode.Security.Enrollment;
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
    private const string GrpcPath = "/jobnode.Nodes";

    /// <summary>Builds one run of a node. The caller holds the lock on the data directory.</summary>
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

            // Slow uploads are allowed. Stalled ones are aborted by Uploads.WithIdleTimeout.
            kestrel.Limits.MinRequestBodyDataRate = null;
            kestrel.Limits.MinResponseDataRate = new MinDataRate(bytesPerSecond: 240, gracePeriod: options.IdleTimeout);
            kestrel.AddServerHeader = false;
            var certificates = kestrel.ApplicationServices.GetRequiredService<Certificates>();
            var time = kestrel.ApplicationServices.GetRequiredService<TimeProvider>();
            var logger = kestrel.ApplicationServices.GetRequiredService<ILogger<ConnectionLimits>>();
            Ports.Listen(kestrel, options.Listen, port =>
            {
                new ConnectionLimits(options.MaxConnections, time, logger).UseOn(port);
                AddFeatures(port);
                certificates.UseOnApiPort(port);
            });
            Ports.Listen(kestrel, options.ClusterListen, port =>
            {
                port.Protocols = HttpProtocols.Http2;
                new ConnectionLimits(max: null, time, logger).UseOn(port);
                AddFeatures(port);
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
            .AddSingleton<IMemoryPoolFactory<byte>, ReceiveBuffers>()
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
            .AddHostedSingleton<RequestThreads>();
        NodeMetrics.AddTelemetry(builder.Services, directory.NodeId, telemetry);

        WebApplication app = builder.Build();
        OtlpHandler.WarnOfIgnored(telemetry, app.Services.GetRequiredService<ILogger<OtlpHandler>>());
        int clusterPort = options.ClusterListen.Port;
        UsePortChecks(app, clusterPort);
        app.Use((http, next) =>
        {
            http.Response.Headers[ClusterHeaders.Node] = self.Api;
            http.Response.Headers.CacheControl = "no-store";
            return System.Diagnostics.Activity.Current is { } trace ? TraceStatusAsync(trace, http, next) : next(http);
        });
        app.Use(ConnectionLimits.CheckAsync);
        app.Use((http, next) => http.Connection.LocalPort == clusterPort ? next(http) : RequestMetrics.CountAsync(http, next));
        app.Use(ProblemException.HandleAsync);
        app.UseHttpsCheck(options);
        app.UseRaft();
        app.UseApi();
        app.MapGrpcService<NodesService>().AllowAnonymous();
        app.MapPrometheusScrapingEndpoint().Add(NodeMetrics.CreateOnFirstScrape);
        return app;
    }

    /// <summary>Restricts the cluster port to this cluster's nodes, and the node-to-node routes to that port.</summary>
    private static void UsePortChecks(WebApplication app, int clusterPort)
    {
        var joinToken = app.Services.GetRequiredService<JoinToken>();
        var certificates = app.Services.GetRequiredService<Certificates>();
        var identity = app.Services.GetRequiredService<ClusterIdentity>();

        // Creating it sets this node's address, which must come before any service starts.
        var learner = app.Services.GetRequiredService<AddressLearner>();
        app.Use((http, next) => http.Connection.LocalPort == clusterPort && http.Request.Path == TokenProof.Path
            ? joinToken.ProveAsync(http, certificates.Binding)
            : RouteByPort(http, next, clusterPort));
        app.UseWhen(http => http.Connection.LocalPort == clusterPort, nodes =>
        {
            nodes.Use(joinToken.CheckAsync);
            nodes.Use(app.Services.GetRequiredService<Revocation>().CheckAsync);
            nodes.Use((http, next) => certificates.MayVote(http.Features.Get<NodeIdentity>()) || !IsForVoters(http.Request.Path)
                ? next(http)
                : Problems.Forbidden("A compute-only node takes no part in raft.").ExecuteAsync(http));
            nodes.Use(identity.CheckAsync);
            nodes.Use(learner.ObserveAsync);
        });
    }

    /// <summary>Routing ignores case, so this must too.</summary>
    private static bool IsForNodes(PathString path) =>
        path.StartsWithSegments(DotNextSetup.Path, StringComparison.OrdinalIgnoreCase)
        || path.StartsWithSegments(GrpcPath, StringComparison.OrdinalIgnoreCase);

    /// <summary>With these routes, a compute-only node could forge a log, and in it an invitation that gets it the signing key.
    /// </summary>
    private static bool IsForVoters(PathString path) =>
        path.StartsWithSegments(DotNextSetup.Path, StringComparison.OrdinalIgnoreCase)
        || path.StartsWithSegments($"{GrpcPath}/Admit", StringComparison.OrdinalIgnoreCase)
        || path.StartsWithSegments($"{GrpcPath}/StandBy", StringComparison.OrdinalIgnoreCase);

    /// <summary>Sets the features that all requests on a connection share.</summary>
    private static void AddFeatures(ListenOptions port) => port.Use(next => connection =>
    {
        // All services are singletons, so a request needs no DI scope.
        connection.Features.Set<IServiceProvidersFeature>(
            new ServiceProvidersFeature { RequestServices = port.ApplicationServices });
        connection.Features.Set(Caller.Of((connection.RemoteEndPoint as IPEndPoint)?.Address));
        return next(connection);
    });

    /// <summary>Adds the status code to the span, which ASP.NET Core omits, and hides a secret in its path.</summary>
    private static async Task TraceStatusAsync(System.Diagnostics.Activity trace, HttpContext http, RequestDelegate next)
    {
        await next(http);
        trace.SetTag("http.response.status_code", http.Response.StatusCode);
        if (!http.IsJobRoute() && trace.GetTagItem("url.path") is string path)
        {
            trace.SetTag("url.path", Printable.WithoutSecrets(path));
        }
    }

    /// <summary>
    /// Restricts each port to its own routes. Uses the connection's local port, because the Host header can be spoofed. The
    /// cluster port also serves forwarded API requests, with the same token checks.
    /// </summary>
    private static Task RouteByPort(HttpContext http, RequestDelegate next, int clusterPort)
    {
        PathString path = http.Request.Path;
        if (http.Connection.LocalPort != clusterPort)
        {
            return IsForNodes(path) ? Problems.PathUnknown().ExecuteAsync(http) : next(http);
        }

        if (path.StartsWithSegments(LeaderProxy.Prefix, StringComparison.Ordinal, out PathString rest))
        {
            LeaderProxy.AcceptForwarded(http, rest);
            return IsForNodes(rest) ? Problems.PathUnknown().ExecuteAsync(http) : next(http);
        }

        if (IsForNodes(path))
        {
            return LeaderProxy.NamesCaller(http.Request) ? Problems.PathUnknown().ExecuteAsync(http) : next(http);
        }

        const string Detail = "This is the port for the other nodes of the cluster. Clients must use the API port "
            + "(5000 by default).";
        return Problems.RequestMalformed(Detail).ExecuteAsync(http);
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
