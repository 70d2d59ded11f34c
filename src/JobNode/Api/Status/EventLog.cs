using JobNode.Health;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Api.Status;

/// <summary>A cluster event or an operator action.</summary>
/// <param name="Kind">Machine-readable type.</param>
/// <param name="Time">When this node observed it.</param>
/// <param name="Node">ID of the affected node; empty for cluster-wide events.</param>
/// <param name="Text">Human-readable description.</param>
/// <param name="Topic">Deduplication key for events that several nodes observe (<see cref="EventHistory"/>); empty for local
/// events.</param>
internal sealed record ClusterEvent(EventKind Kind, DateTimeOffset Time, string Node, string Text, string Topic = "");

/// <summary>These names appear in the JSON log and must not change.</summary>
internal enum EventKind
{
    Started,
    Joined,
    Replaced,
    Moved,
    Lost,
    Returned,
    Left,
    Voter,
    Leader,
    Refusing,
    Accepting,
    Request,
    Halted,
    SetAside,
    Overruled,
    Evicted,
    Well,
    Concern,
    Down,
}

/// <summary>Detects cluster events on every node, logs each once, and records it in the <see cref="EventHistory"/>.</summary>
internal sealed partial class EventLog(
    StatusView view,
    VoterSet voters,
    EventHistory history,
    ReplicatedJobs jobs,
    EvictionNotices evictions,
    DataWatch data,
    NodeLifetime lifetime,
    OwnAddresses self,
    NodeOptions flags,
    EffectiveSettings settings,
    ObserverLoop loop,
    TimeProvider time,
    ILogger<EventLog> logger) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>The texts of the events about this node's data that this instance has recorded.</summary>
    private readonly HashSet<string> _reported = [];

    /// <summary>Records an action by the caller, such as "removed 10.0.0.4:5000", with the ID of the affected node.</summary>
    public void Add(HttpContext http, string action, string node = "")
    {
        Caller caller = Caller.Of(http);
        var request = new ClusterEvent(EventKind.Request, time.GetUtcNow(), node, $"{caller.Name} {action}");
        Add(request, confinedClient: caller.IsConfined ? caller.Name : "");
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        bool hasStarted = false;
        StatusChangeDetector changes = new();
        VerdictChangeDetector verdicts = new();
        bool wasVoter = false;
        return loop.RunAsync("record events", PollInterval, PollAsync, stoppingToken);

        async Task PollAsync(CancellationToken token)
        {
            if (!hasStarted)
            {
                string text = $"{self.Name} has started with jobnode {BuildInfo.Version}";
                Add(new ClusterEvent(EventKind.Started, time.GetUtcNow(), view.Describe().Node.Id, text));
                hasStarted = true;
            }

            // Workers watch only the voters. Otherwise each node's overhead would grow with the size of the cluster.
            bool isVoter = voters.IsVoter;
            if (isVoter != wasVoter)
            {
                wasVoter = isVoter;
                changes = new StatusChangeDetector();
            }

            ClusterStatus status = isVoter ? await view.DescribeAllAsync(token) : view.Describe();
            foreach (ClusterEvent change in changes.Detect(status, time.GetUtcNow()))
            {
                Add(change);
            }

            if (verdicts.Detect(status, time.GetUtcNow()) is { } verdict)
            {
                Add(verdict);
            }

            if (jobs.Read(evictions.Take) is { } eviction)
            {
                Add(new ClusterEvent(EventKind.Evicted, time.GetUtcNow(), Node: "", eviction));
            }

            ReportData(status.Node.Id);
        }
    }

    /// <summary>
    /// Records, once each, that this node has set data aside, has halted, or ignores a flag in favor of a stored setting. A
    /// restarted node finds the same facts again, so each event has a topic, by which the history drops the repetition.
    /// </summary>
    private void ReportData(string node)
    {
        foreach (SetAsideData folder in data.SetAside)
        {
            string reason = folder.Reason is null ? "" : $", because {folder.Reason}";
            AddOnce(EventKind.SetAside, $"{self.Name} has set its data aside in {folder.Path}{reason}", $"{node} {folder.Path}");
        }

        if (lifetime.HaltReason is { } halt)
        {
            AddOnce(EventKind.Halted, $"{self.Name} has halted. {halt}", $"halt of {node}");
        }

        foreach (ClusterSetting setting in settings.Overruled)
        {
            AddOnce(
                EventKind.Overruled,
                $"{self.Name} ignores its --{setting.Flag} {setting.Format(flags)}, because the cluster has stored "
                + setting.Format(settings.Current),
                $"{setting.Flag} of {node}");
        }

        void AddOnce(EventKind kind, string text, string topic)
        {
            if (_reported.Add(text))
            {
                Add(new ClusterEvent(kind, time.GetUtcNow(), node, text, topic));
            }
        }
    }

    private void Add(ClusterEvent clusterEvent, string confinedClient = "")
    {
        bool isProblem = clusterEvent.Kind
            is EventKind.Lost or EventKind.Refusing or EventKind.Halted or EventKind.Overruled or EventKind.Evicted
                or EventKind.Down;
        LogEvent(
            logger,
            isProblem ? LogLevel.Warning : LogLevel.Information,
            clusterEvent.Text,
            clusterEvent.Kind,
            clusterEvent.Node);
        var entry = new HistoryEvent
        {
            TimeMs = clusterEvent.Time.ToUnixTimeMilliseconds(),
            Kind = clusterEvent.Kind.ToString().ToLowerInvariant(),
            Node = clusterEvent.Node,
            Text = clusterEvent.Text,
            SeenBy = self.Api,
            SeenByName = self.Name == self.Api ? "" : self.Name,
            Topic = clusterEvent.Topic,
            ConfinedClient = confinedClient,
        };
        history.Add(new EventHistoryData { Events = { entry } });
    }

#pragma warning disable SYSLIB1015 // Kind and node are structured fields that appear only in the JSON log.
    [LoggerMessage(EventId = 1, Message = "{sentence}", EventName = "LogEvent")]
    private static partial void LogEvent(ILogger logger, LogLevel level, string sentence, EventKind kind, string node);
}
