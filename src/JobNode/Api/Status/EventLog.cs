using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Transport;

namespace JobNode.Api.Status;

/// <summary>Something that happened to the cluster, or that somebody did to it.</summary>
/// <param name="Kind">For programs.</param>
/// <param name="Time">When this node noticed it.</param>
/// <param name="Node">Id of the node that it is about; empty if it is about all of them.</param>
/// <param name="Sentence">The same in words.</param>
/// <param name="Topic">What other nodes may have noticed, too (<see cref="Logbook"/>); empty if only this one can.</param>
internal sealed record ClusterEvent(EventKind Kind, DateTimeOffset Time, string Node, string Sentence, string Topic = "");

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
    Formation formation,
    Logbook logbook,
    NodeAddress self,
    TimeProvider time,
    ILogger<EventLog> logger) : BackgroundService
{
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    /// <summary>Logs what the caller did, such as "removed 10.0.0.4:5000", and the id of the node that it was about.</summary>
    public void Add(HttpContext http, string deed, string node = "") =>
        Add(new ClusterEvent(EventKind.Request, time.GetUtcNow(), node, $"{Caller.Of(http).Name} {deed}"));

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        NodeStatus me = view.Describe().Node;
        Add(new ClusterEvent(
            EventKind.Started, time.GetUtcNow(), me.Id, $"{me.ApiAddress} has started with jobnode {me.Version}"));
        StatusChanges changes = new();
        for (bool knewAll = false; ; await Task.Delay(Pause, time, stoppingToken))
        {
            // Workers only watch the voters. Otherwise, what a node costs would grow with their number.
            bool knowsAll = formation.IsVoter;
            if (knowsAll != knewAll)
            {
                (knewAll, changes) = (knowsAll, new StatusChanges());
            }

            ClusterStatus status = knowsAll ? await view.DescribeAllAsync(stoppingToken) : view.Describe();
            foreach (ClusterEvent change in changes.Find(status, time.GetUtcNow()))
            {
                Add(change);
            }
        }
    }

    private void Add(ClusterEvent happened)
    {
        LogEvent(
            logger,
            happened.Kind is EventKind.Lost or EventKind.Refusing ? LogLevel.Warning : LogLevel.Information,
            happened.Sentence,
            happened.Kind,
            happened.Node);
        var noted = new PastEvent
        {
            TimeMs = happened.Time.ToUnixTimeMilliseconds(),
            Kind = happened.Kind.ToString().ToLowerInvariant(),
            Node = happened.Node,
            Text = happened.Sentence,
            SeenBy = self.Api,
            Topic = happened.Topic,
        };
        logbook.Add(new LogbookPages { Events = { noted } });
    }

#pragma warning disable SYSLIB1015 // Kind and node are only in the JSON log, for programs.
    [LoggerMessage(EventId = 1, Message = "{sentence}", EventName = "LogEvent")]
    private static partial void LogEvent(ILogger logger, LogLevel level, string sentence, EventKind kind, string node);
}
