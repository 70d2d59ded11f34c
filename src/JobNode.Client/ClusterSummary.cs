using JobNode.Client.Api;

namespace JobNode.Client;

/// <summary>The state of a cluster and its queue, as one node sees it. A count is -1 if that node does not know it.</summary>
public sealed record ClusterSummary
{
    /// <summary>Whether nothing needs attention.</summary>
    public bool IsHealthy { get; init; }

    /// <summary>The cluster's health in a few sentences, with a remedy for each problem.</summary>
    public required string Description { get; init; }

    /// <summary>The API address of the leader; null while there is none.</summary>
    public string? Leader { get; init; }

    /// <summary>The number of nodes that are reachable.</summary>
    public int LiveNodes { get; init; }

    /// <summary>The number of jobs that wait for a lane, or are paused.</summary>
    public long Pending { get; init; }

    /// <summary>The number of jobs that are being computed.</summary>
    public long Running { get; init; }

    /// <summary>The number of results that no consumer has taken yet.</summary>
    public long Completed { get; init; }

    /// <summary>The estimated time until the queue is empty; null if that is unknown.</summary>
    public TimeSpan? TimeLeft { get; init; }

    internal static ClusterSummary Of(StatusResponse status) => new()
    {
        IsHealthy = status.Verdict?.Health == "well",
        Description = status.Verdict?.ToString() ?? "",
        Leader = status.Leader,
        LiveNodes = status.Nodes.Count(node => node.Alive),
        Pending = status.Queue.Pending,
        Running = status.Queue.Running,
        Completed = status.Queue.Completed,
        TimeLeft = Fields.ToDuration(status.EtaSeconds),
    };
}
