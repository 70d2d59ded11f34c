using JobNode.Protocol;
using JobNode.Raft;

namespace JobNode.Membership.Reports;

/// <summary>
/// What this node knows of its cluster. Any service may read it, but only <see cref="ReportReceiver"/> and
/// <see cref="ClusterMonitor"/> write it. A published report is never modified.
/// </summary>
internal sealed class ClusterView(VoterSet voters, TimeProvider time)
{
    public static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(1);

    private volatile LivenessTracker? _tracker;
    private volatile Report? _report;
    private long _reportAt = time.GetTimestamp();

    /// <summary>The leader's last report, or null before the first. It lists only the voters, so that the cost per node does not
    /// grow with the cluster.</summary>
    public Report? Report => _report;

    /// <summary>The time since the last report, or since the start.</summary>
    public TimeSpan SinceReport => time.GetElapsedTime(Volatile.Read(ref _reportAt));

    /// <summary>On the leader, all nodes, including unreachable ones; otherwise empty.</summary>
    public IReadOnlyCollection<NodeInfo> Nodes => [.. _tracker?.Nodes ?? []];

    /// <summary>Whether this node leads, and a majority of the voters stores its entries but cannot call it. Those are enough to
    /// elect another leader.</summary>
    public bool IsCutOffInbound => _tracker?.OneWayVoters > voters.Count / 2;

    /// <summary>The tracker of the current term; null unless this node leads.</summary>
    public LivenessTracker? Tracker
    {
        get => _tracker;
        set => _tracker = value;
    }

    public void SetReport(Report report)
    {
        _report = report;
        Volatile.Write(ref _reportAt, time.GetTimestamp());
    }
}
