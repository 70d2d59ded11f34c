using System.Diagnostics;
using System.Diagnostics.Metrics;
using JobNode.Api;
using JobNode.Api.BulkEnqueue;
using JobNode.Api.Enqueuing;
using JobNode.Api.Limiting;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Runner;
using JobNode.Runner.Devices;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using OpenTelemetry;
using OpenTelemetry.Metrics;
using OpenTelemetry.Resources;
using OpenTelemetry.Trace;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// The node's observable metrics, computed on collection. They are exported to Prometheus at <c>/metrics</c>, along with those of
/// DotNext, ASP.NET Core and the runtime. If <see cref="OtlpVariables"/> name a collector, metrics and traces are also pushed.
/// </summary>
internal sealed class NodeMetrics : IDisposable
{
    private const string Name = "jobnode";

    private static readonly string[] HealthStates = ["well", "concern", "urgent", "down"];

    private readonly Meter _meter = new(Name);

    public NodeMetrics(
        StatusView view,
        DiskBudget disk,
        HashPool pool,
        CheapChains cheapChains,
        KernelCatalog kernel,
        Certificates certificates,
        IServiceProvider node)
    {
        RequestMetrics.AddTo(_meter);
        AddQueue(view, node.GetRequiredService<ReplicatedJobs>(), node.GetRequiredService<TimeProvider>());
        AddNodes(view);
        AddProgress(view, node.GetRequiredService<StallTracker>());
        AddData(node);
        AddAllowances(node);
        AddProcess();

        Gauge("lanes_busy", "Number of lanes currently computing a chain on this node", () => pool.LanesBusy);
        Gauge("lanes", "Number of chains this node can compute concurrently", () => kernel.Baseline.Lanes * pool.Threads);
        var devices = node.GetRequiredService<DeviceService>();
        AddDevices(devices);
        _meter.CreateObservableCounter(
            "jobnode.iterations",
            () => (long)pool.Work.Iterations + cheapChains.Iterations + devices.Slots.Sum(slot => (long)slot.Iterations),
            description: "Total number of iterations computed by this node");
        AddConditions(node.GetRequiredService<NodeConditions>(), disk, node.GetRequiredService<NodeLifetime>());
        Gauge("disk_low", "Whether the disk is too full to accept new jobs (1 or 0)", () => disk.IsTooFull ? 1 : 0);
        Gauges("certificate_expiry_timestamp_seconds", "Unix time at which each port's certificate or an issuer expires", () =>
            new[] { (Port: "api", End: certificates.ApiExpiry), (Port: "cluster", End: certificates.ClusterExpiry) }
                .Where(port => port.End is not null)
                .Select(port => new Measurement<long>(
                    new DateTimeOffset(port.End!.Value).ToUnixTimeSeconds(), Tag("port", port.Port))));
        string isa = kernel.Baseline.Name;
        Gauges("build_info", "Constant 1, labeled with the node's version and hash kernel", () => (Measurement<int>[])
            [new(1, Tag("version", BuildInfo.Version), Tag("isa", isa))]);
        _meter.CreateObservableCounter(
            "jobnode.otlp_dropped",
            () => OtlpHandler.Dropped.Select(signal => new Measurement<long>(signal.Value, Tag("signal", signal.Key))),
            description: "Total number of OTLP exports that the collector did not accept");
    }

    public static KeyValuePair<string, object?> Tag(string name, string value) => new(name, value);

    public void Dispose() => _meter.Dispose();

    public static void AddTelemetry(IServiceCollection services, string nodeId, OtlpVariables variables)
    {
        variables.RequireValidHeaders();
        services.AddSingleton<NodeMetrics>();
        IOpenTelemetryBuilder telemetry = services.AddOpenTelemetry()
            .ConfigureResource(node => node
                .AddService(Name, serviceVersion: BuildInfo.Version, serviceInstanceId: nodeId)
                .AddAttributes([new("host.name", Environment.MachineName)])
                // This comes last, so that OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES take precedence.
                .AddEnvironmentVariableDetector())
            .WithMetrics(metrics => metrics
                .AddMeter(Name, "DotNext.*", "Microsoft.AspNetCore.Hosting", "System.Runtime")
                .AddView(ConfigureStream)
                .AddPrometheusExporter());
        if (variables.Exports(OtlpVariables.Metrics))
        {
            OtlpHandler.Configure(services, variables, OtlpVariables.Metrics);
            telemetry.WithMetrics(metrics => metrics
                .AddInstrumentation(node => node.GetRequiredService<NodeMetrics>())
                .AddOtlpExporter(OtlpVariables.Metrics, configure: null));
        }

        if (variables.Exports(OtlpVariables.Traces))
        {
            OtlpHandler.Configure(services, variables, OtlpVariables.Traces);
            telemetry.WithTracing(traces => traces
                .AddSource("Microsoft.AspNetCore")
                .AddProcessor(new SpanSanitizer())
                .AddOtlpExporter(OtlpVariables.Traces, configure: null));
        }
    }

    /// <summary>
    /// Defers creating the metrics until the first scrape, since most nodes on laptops and in tests are never scraped.
    /// </summary>
    public static void CreateOnFirstScrape(EndpointBuilder endpoint)
    {
        RequestDelegate scrape = endpoint.RequestDelegate!;
        endpoint.RequestDelegate = http =>
        {
            http.RequestServices.GetRequiredService<NodeMetrics>();
            return scrape(http);
        };
    }

    /// <summary>The library preallocates memory for as many label combinations as the limit allows. Its default is 2,000.
    /// </summary>
    private static MetricStreamConfiguration ConfigureStream(Instrument instrument)
    {
        if (instrument.Meter.Name.StartsWith("DotNext.Buffers.", StringComparison.Ordinal))
        {
            return MetricStreamConfiguration.Drop;
        }

        // Each of some 60 routes can answer with a dozen status codes.
        bool isByStatus = instrument.Name is RequestMetrics.CounterName or RefusalSeries.HistogramName;
        return new MetricStreamConfiguration { CardinalityLimit = isByStatus ? 2_000 : 200 };
    }

    private static Measurement<int> Condition(string name, bool isActive) => new(isActive ? 1 : 0, Tag("condition", name));

    private void AddConditions(NodeConditions conditions, DiskBudget disk, NodeLifetime lifetime)
    {
        Gauge("ready", "Whether /readyz responds with 200 (1 or 0)", () => conditions.NotReadyReason is null ? 1 : 0);
        Gauges("condition", "Whether each condition that impairs this node is active (1 or 0)", () => (Measurement<int>[])
        [
            .. ConditionTable.Kinds.Where(kind => kind != ConditionKind.Ready)
                .Select(kind => Condition(ConditionTable.NameOf(kind), IsActive(kind))),
            Condition("halted", conditions.Halt is not null),
            Condition("disk_blocked", lifetime.Failure is { IsLogFailure: true }),
            Condition("damaged_at_rest", LogMetrics.Corruptions > 0),
        ]);

        // The series disk_low also covers a worker, whose full disk does not change its state.
        bool IsActive(ConditionKind kind) => conditions.Has(kind) || (kind == ConditionKind.DiskLow && disk.IsTooFull);
    }

    private void AddQueue(StatusView view, ReplicatedJobs jobs, TimeProvider time)
    {
        jobs.Metrics.AddTo(_meter);
        Gauges("jobs", "Number of jobs in the cluster by state", () =>
        {
            QueueStatus queue = view.DescribeWork().Queue;
            return ((Measurement<long>[])
            [
                new(queue.Pending, Tag("state", JobStates.Pending)),
                new(queue.Running, Tag("state", JobStates.Running)),
                new(queue.Completed, Tag("state", JobStates.Completed)),
                new(queue.Pulled, Tag("state", JobStates.Pulled)),
                new(queue.Cancelled, Tag("state", JobStates.Cancelled)),
            ])
            .Where(jobs => jobs.Value >= 0);
        });
        Gauges("iterations_remaining", "Number of iterations left to compute in the cluster", () =>
        {
            double left = view.DescribeWork().Iterations;
            return left >= 0 ? (Measurement<double>[])[new(left)] : [];
        });
        Gauge("results_awaiting_retry", "Number of results that have failed at a consumer and await another delivery", () =>
            view.DescribeWork().Queue.AwaitingRetry);
        Gauge("history_seconds", "Age of the oldest retained pull or cancellation in seconds", () =>
            view.DescribeWork().Queue.HistorySeconds);
        Gauge("queue_memory_bytes", "Memory that the queue takes on each voter", () => view.DescribeWork().Queue.MemoryBytes);
        Gauge<double>("queue_room_bytes", "Size to which the voters' memory and disks let the queue grow", () =>
            view.DescribeWork().Queue.RoomBytes ?? double.NaN);

        Gauge<double>("oldest_pending_job_age_seconds", "Age of the oldest unfinished job in seconds", () =>
        {
            long? oldestMs = jobs.ReadClients((tables, account) => tables.Queues.OldestPendingMs(account)).Min();
            return oldestMs is null ? 0 : Math.Max(0, (time.GetUtcNow().ToUnixTimeMilliseconds() - oldestMs.Value) / 1e3);
        });
        _meter.CreateObservableCounter(
            "jobnode.result_mismatches",
            () => (long)jobs.Read(tables => tables.DifferentResults),
            description: "Total number of duplicate results that differed from a job's first result");
    }

    private void AddNodes(StatusView view)
    {
        Gauge("has_leader", "Whether this node knows a leader (1 or 0)", () => view.Describe().Leader is null ? 0 : 1);
        Gauge("is_leader", "Whether this node is the leader (1 or 0)", () => view.Describe().Node.IsLeader ? 1 : 0);
        Gauge("leader_saturated", "Whether lanes are idle because the leader is the limit (1 or 0)", () =>
            view.IsLeaderSaturated ? 1 : 0);
        Gauges("nodes", "Number of nodes by role and liveness, as seen by the leader", () =>
        {
            MemberStatus[] voters = [.. view.Describe().Nodes.Where(node => node.IsVoter)];
            int alive = voters.Count(node => node.Alive);
            Totals totals = view.Totals ?? new Totals();
            return ((Measurement<int>[])
            [
                new(alive, Tag("role", Roles.Voter), Tag("alive", "true")),
                new(voters.Length - alive, Tag("role", Roles.Voter), Tag("alive", "false")),
                new((int)totals.Workers, Tag("role", Roles.Worker), Tag("alive", "true")),
                new((int)totals.UnreachableWorkers, Tag("role", Roles.Worker), Tag("alive", "false")),
            ])
            .Where(group => group.Value > 0);
        });
        Gauge(
            "nodes_wanted",
            "Number of nodes needed to finish each job within --drain-target, or give it a lane",
            () => view.Describe().NodesWanted);
        Gauges("workers_wanted", "Number of workers needed beside the voters to meet --drain-target", () =>
            view.WorkersWanted is { } wanted ? (Measurement<int>[])[new(wanted)] : []);
        Gauges("entries_behind", "Replication lag of each voter in log entries", () =>
            view.Describe().Nodes.Where(node => node is { Alive: true, EntriesBehind: not null }).Select(
                node => new Measurement<long>(node.EntriesBehind!.Value, Tag("node", node.Name!))));
        Gauges("quarantined_nodes", "Number of nodes quarantined for computing wrong results", () =>
            view.Totals is { } totals ? (Measurement<int>[])[new((int)totals.Quarantined)] : []);
        Gauge("differing_voters", "Number of voters whose state has diverged from the others", () =>
            view.Describe().Nodes.Count(node => node.Differs is not null));
    }

    private void AddProgress(StatusView view, StallTracker stalls)
    {
        Gauges("health", "Whether the verdict of 'jobnode status' is well, concern, urgent or down (1 or 0)", () =>
        {
            string current = view.Verdict switch
            {
                { Health: ClusterHealth.Well } => "well",
                { Health: ClusterHealth.Down } => "down",
                { Urgent: true } => "urgent",
                _ => "concern",
            };
            return HealthStates.Select(state => new Measurement<int>(state == current ? 1 : 0, Tag("state", state)));
        });
        Gauge("commit_stall_seconds", "Seconds that pending commands have had no reply", () => stalls.CommitStall.TotalSeconds);
        Gauge("disk_stall_seconds", "Seconds that the log has been waiting for the disk", () => stalls.DiskStall.TotalSeconds);
    }

    private void AddAllowances(IServiceProvider node)
    {
        var requests = node.GetRequiredService<MemoryAllowance>();
        var responses = node.GetRequiredKeyedService<MemoryAllowance>(BulkResponseWriter.Budget);
        Add("allowance_bytes", "Memory that large requests, or unread bulk responses, may hold", pool => pool.Capacity);
        Add("allowance_used_bytes", "Memory that large requests, or unread bulk responses, hold", pool => pool.Load.UsedBytes);
        Add("allowance_waiting_requests", "Number of requests that wait for memory", pool => pool.Load.Waiting);

        void Add(string name, string description, Func<MemoryAllowance, long> read) => Gauges(name, description, () =>
            (Measurement<long>[])
                [new(read(requests), Tag("pool", "requests")), new(read(responses), Tag("pool", BulkResponseWriter.Budget))]);
    }

    /// <summary>Adds the log, snapshot and disk metrics.</summary>
    private void AddData(IServiceProvider node)
    {
        var directory = node.GetRequiredService<DataDirectory>();
        var jobs = node.GetRequiredService<ReplicatedJobs>();
        var options = node.GetRequiredService<NodeOptions>();
        var proposer = node.GetRequiredService<Proposer>();
        var log = node.GetRequiredService<RaftLog>();
        var disk = node.GetRequiredService<DiskBudget>();
        Gauge("disk_free_bytes", "Free space on the file system of --data-dir in bytes", () => disk.Space?.FreeBytes ?? 0);
        Gauge("disk_room_bytes", "The largest queue that the disk of --data-dir can keep in bytes", () => disk.Space?.Room ?? 0);
        Gauge<double>(
            "disk_free_wanted_bytes", "Free space in bytes below which new jobs are rejected", () => options.MinFreeDiskBytes);
        Gauge<double>("log_bytes", "Size of the journal on disk in bytes", () =>
            new DirectoryInfo(directory.Journal) is { Exists: true } journal
                ? journal.EnumerateFiles().Sum(file => file.Length)
                : 0);
        Gauge<double>("snapshot_bytes", "Size of the latest snapshot in bytes", () => jobs.Snapshot?.File.Length ?? 0);
        Gauges("snapshot_timestamp_seconds", "Unix timestamp of the latest snapshot", () => jobs.Snapshot is { } snapshot
            ? (Measurement<long>[])[new(new DateTimeOffset(snapshot.File.LastWriteTimeUtc).ToUnixTimeSeconds())]
            : []);
        Gauge<double>("proposals_pending", "Number of commands queued for the raft log", () => proposer.QueueLength);
        Gauge<double>("raft_commit_index", "Index of the last committed log entry", () => log.CommitIndex);
        long leaderChanges = 0;
        node.GetRequiredService<RaftNode>().LeaderElected += () => leaderChanges++;
        _meter.CreateObservableCounter(
            "jobnode.leader_changes", () => leaderChanges, description: "Total number of leader changes seen by this node");
    }

    /// <summary>Adds the standard process metrics of the Prometheus client libraries.</summary>
    private void AddProcess()
    {
        using var self = Process.GetCurrentProcess();
        double started = new DateTimeOffset(self.StartTime).ToUnixTimeMilliseconds() / 1e3;
        long limit = ResourceLimits.OpenFiles;
        double maxFiles = limit == long.MaxValue ? double.PositiveInfinity : limit;
        _meter.CreateObservableGauge("process.start_time_seconds", () => started);
        _meter.CreateObservableGauge("process.max_fds", () => maxFiles);
        _meter.CreateObservableGauge("process.open_fds", ResourceLimits.CountOpenFiles);
        _meter.CreateObservableGauge("process.resident_memory_bytes", () => Environment.WorkingSet);
        _meter.CreateObservableCounter("process.cpu_seconds", () => Environment.CpuUsage.TotalTime.TotalSeconds);
    }

    private void AddDevices(DeviceService devices)
    {
        Gauges(
            "gpu_lanes",
            "Number of chains each GPU can compute concurrently; 0 while it has a problem",
            () => Measure(slot => slot.Describe().Lanes));
        Gauges(
            "gpu_lanes_busy",
            "Number of lanes currently computing on each GPU",
            () => Measure(slot => slot.Describe().LanesBusy));
        _meter.CreateObservableCounter(
            "jobnode.gpu_iterations",
            () => Measure(slot => (long)slot.Iterations),
            description: "Total number of iterations computed by each GPU");

        IEnumerable<Measurement<long>> Measure(Func<DeviceSlot, long> read) =>
            devices.Slots.Select(slot => new Measurement<long>(read(slot), Tag("gpu", $"{slot.Number}")));
    }

    private void Gauge<T>(string name, string description, Func<T> read)
        where T : struct => _meter.CreateObservableGauge($"jobnode.{name}", read, description: description);

    private void Gauges<T>(string name, string description, Func<IEnumerable<Measurement<T>>> read)
        where T : struct => _meter.CreateObservableGauge($"jobnode.{name}", read, description: description);
}
