using System.Collections.Frozen;
using JobNode.Api;
using JobNode.Api.Enqueuing;
using JobNode.Api.Limiting;
using JobNode.Api.Status;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Raft.Replication;
using JobNode.Runner;
using JobNode.Runner.Devices;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Security;
using JobNode.Settings.Text;
using JobNode.Transport;

namespace JobNode.Hosting.Telemetry;

/// <summary>
/// Pins the log categories, which log pipelines filter on, so that renaming or moving a type does not change them. For the same
/// reason, every <see cref="LoggerMessageAttribute"/> sets its event name.
/// </summary>
internal static class LogCategories
{
    public static FrozenDictionary<Type, string> ByType { get; } = new Dictionary<Type, string>
    {
        [typeof(ApiTokenFile)] = "JobNode.Hosting.ApiTokens",
        [typeof(Certificates)] = "JobNode.Hosting.Certificates",
        [typeof(KernelCatalog)] = "JobNode.Hashing.ChainKernel",
        [typeof(CheapChainChecks)] = "JobNode.Work.WorkDesk",
        [typeof(ClockCorrection)] = "JobNode.Cluster.ClusterTime",
        [typeof(ClusterJoiner)] = "JobNode.Cluster.Formation",
        // This was split off from SchedulerService, whose category its event must keep.
        [typeof(ClusterMonitor)] = "JobNode.Work.WorkDesk",
        [typeof(ConnectionLimits)] = "JobNode.Hosting.ConnectionLimits",
        [typeof(EtaService)] = "JobNode.Work.Forecaster",
        [typeof(EventHistory)] = "JobNode.Cluster.Logbook",
        [typeof(EventLog)] = "JobNode.Api.EventLog",
        [typeof(FrozenStates)] = "JobNode.Cluster.Snapshots",
        [typeof(DeviceService)] = "JobNode.Work.Gpus",
        [typeof(HashPool)] = "JobNode.Work.HashPool",
        [typeof(SelfQuarantine)] = "JobNode.Work.SelfQuarantine",
        [typeof(JoinToken)] = "JobNode.Hosting.JoinToken",
        [typeof(NodeHealth)] = "JobNode.Cluster.NodeCondition",
        [typeof(NodeLifetime)] = "JobNode.Cluster.NodeLife",
        [typeof(ObserverLoop)] = "JobNode.Cluster.NodeLife",
        [typeof(OtlpHandler)] = "JobNode.Hosting.Collector",
        [typeof(PeerListener)] = "JobNode.Hosting.PlainPort",
        [typeof(ProblemException)] = "JobNode.Api.ProblemException",
        [typeof(Replicator)] = "JobNode.Cluster.Replicator",
        [typeof(SchedulerService)] = "JobNode.Work.WorkDesk",
        [typeof(VoterReconciler)] = "JobNode.Cluster.MemberKeeper",
        [typeof(VoterStorage)] = "JobNode.Cluster.MemberKeeper",
        [typeof(Watchdog)] = "JobNode.Cluster.Watchdog",
        [typeof(RunnerService)] = "JobNode.Work.Worker",
    }.ToFrozenDictionary();
}

/// <summary>
/// Replaces the framework's <see cref="Logger{T}"/>, taking the category from <see cref="LogCategories"/>. Messages quote users
/// and peers, so they are made printable.
/// </summary>
internal sealed class PinnedLogger<T>(ILoggerFactory factory) : ILogger<T>
{
    private readonly ILogger _inner = LogCategories.ByType.TryGetValue(typeof(T), out string? category)
        ? factory.CreateLogger(category)
        : factory.CreateLogger<T>();

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => _inner.BeginScope(state);

    public bool IsEnabled(LogLevel logLevel) => _inner.IsEnabled(logLevel);

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        _inner.Log(logLevel, eventId, state, exception, (values, error) => Printable.Of(formatter(values, error)));
}
