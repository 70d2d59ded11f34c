using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Transport;

namespace JobNode.Api.Status;

/// <summary>Something that happened to the cluster, or that somebody did to it.</summary>
/// <param name="Kind">For programs.</param>
/// <param name="Time">When this node noticed it.</param>
/// <param name="Node">Id of the node that it is about; empty if it is about all of them.</param>
/// <param name="Text">The same in words.</param>
/// <param name="Topic">What other nodes may have noticed, too (<see cref="EventHistory"/>); empty if only this one can.</param>
internal sealed record ClusterEvent(EventKind Kind, DateTimeOffset Time, string Node, string Text, string Topic = "");

/// <summary>The names are in the JSON log, so they never change.</summary>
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
}

/// <summary>Logs each event once, at every node, and notes it in the logbook.</summary>
internal sealed partial class EventLog(
    StatusView view,
    VoterSet voters,
    EventHistory history,
    NodeAddress self,
    TimeProvider time,
    ILogger<EventLog> logger) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Logs what the caller did, such as "removed 10.0.0.4:5000", and the id of the node that it was about.</summary>
    public void Add(HttpContext http, string action, string node = "") =>
        Add(new ClusterEvent(EventKind.Request, time.GetUtcNow(), node, $"{Caller.Of(http).Name} {action}"));

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        NodeStatus local = view.Describe().Node;
        Add(new ClusterEvent(
            EventKind.Started, time.GetUtcNow(), local.Id, $"{local.ApiAddress} has started with jobnode {local.Version}"));
        StatusChanges changes = new();
        for (bool wasVoter = false; ; await Task.Delay(PollInterval, time, stoppingToken))
        {
            // Workers only watch the voters. Otherwise, what a node costs would grow with their number.
            bool isVoter = voters.IsVoter;
            if (isVoter != wasVoter)
            {
                (wasVoter, changes) = (isVoter, new StatusChanges());
            }

            ClusterStatus status = isVoter ? await view.DescribeAllAsync(stoppingToken) : view.Describe();
            foreach (ClusterEvent change in changes.Detect(status, time.GetUtcNow()))
            {
                Add(change);
            }
        }
    }

    private void Add(ClusterEvent clusterEvent)
    {
        LogEvent(
            logger,
            clusterEvent.Kind is EventKind.Lost or EventKind.Refusing ? LogLevel.Warning : LogLevel.Information,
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
            Topic = clusterEvent.Topic,
        };
        history.Add(new EventHistoryData { Events = { entry } });
    }

#pragma warning disable SYSLIB1015 // Kind and node are only in the JSON log, for programs.
    [LoggerMessage(EventId = 1, Message = "{sentence}", EventName = "LogEvent")]
    private static partial void LogEvent(ILogger logger, LogLevel level, string sentence, EventKind kind, string node);
}
