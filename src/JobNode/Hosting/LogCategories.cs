using System.Collections.Frozen;
using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Hashing;
using JobNode.Health;
using JobNode.Hosting.Telemetry;
using JobNode.Membership;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Security;
using JobNode.Transport;
using JobNode.Worker;

namespace JobNode.Hosting;

/// <summary>Log pipelines filter by category, so categories stay the same when a type is renamed or moved. For the same reason,
/// every <see cref="LoggerMessageAttribute"/> sets its event name.</summary>
internal static class LogCategories
{
    public static FrozenDictionary<Type, string> ByType { get; } = new Dictionary<Type, string>
    {
        [typeof(ApiTokens)] = "JobNode.Hosting.ApiTokens",
        [typeof(Certificates)] = "JobNode.Hosting.Certificates",
        [typeof(ChainKernel)] = "JobNode.Hashing.ChainKernel",
        [typeof(ClusterTime)] = "JobNode.Cluster.ClusterTime",
        [typeof(Collector)] = "JobNode.Hosting.Collector",
        [typeof(ConnectionLimits)] = "JobNode.Hosting.ConnectionLimits",
        [typeof(EventLog)] = "JobNode.Api.EventLog",
        [typeof(Forecaster)] = "JobNode.Work.Forecaster",
        [typeof(Formation)] = "JobNode.Cluster.Formation",
        [typeof(HashPool)] = "JobNode.Work.HashPool",
        [typeof(JoinToken)] = "JobNode.Hosting.JoinToken",
        [typeof(Logbook)] = "JobNode.Cluster.Logbook",
        [typeof(MemberKeeper)] = "JobNode.Cluster.MemberKeeper",
        [typeof(NodeCondition)] = "JobNode.Cluster.NodeCondition",
        [typeof(NodeLife)] = "JobNode.Cluster.NodeLife",
        [typeof(PlainPort)] = "JobNode.Hosting.PlainPort",
        [typeof(ProblemException)] = "JobNode.Api.ProblemException",
        [typeof(Replicator)] = "JobNode.Cluster.Replicator",
        [typeof(StatusView)] = "JobNode.Api.StatusView",
        [typeof(Watchdog)] = "JobNode.Cluster.Watchdog",
        [typeof(WorkDesk)] = "JobNode.Work.WorkDesk",
        [typeof(WorkerService)] = "JobNode.Work.Worker",
    }.ToFrozenDictionary();
}

/// <summary>Replaces the framework's <see cref="Logger{T}"/>, and takes its category from <see cref="LogCategories"/>.</summary>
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
        _inner.Log(logLevel, eventId, state, exception, formatter);
}
