using System.Collections.Immutable;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Membership.Addresses;
using JobNode.Membership.Config;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Reports;

/// <summary>
/// On the leader: admits nodes, tracks their heartbeats (<see cref="LivenessTracker"/>), and sends them a report once a second.
/// </summary>
internal sealed partial class ClusterMonitor(
    ClusterView view,
    ReportReceiver receiver,
    RaftNode raft,
    RaftLog log,
    VoterSet voters,
    VoterStorage voterStorage,
    ReplicatedJobs jobs,
    AdmissionControl admission,
    LeaderDiscovery discovery,
    AddressBook addresses,
    MoveVerifier moves,
    PeerAuthFailures authFailures,
    OwnAddresses self,
    EffectiveSettings settings,
    LeaderConfig config,
    TimeProvider time,
    ILogger<ClusterMonitor> logger) : ILeaderService
{
    private readonly RejectionLog _rejections = new(logger, time);

    /// <summary>On the leader, the last report with all nodes; otherwise null.</summary>
    private volatile Report? _fullReport;

    private IWorkload? _workload;
    private string _diverged = "";

    /// <summary>The workers whose promotion has failed, by node ID. <see cref="VoterReconciler"/> sets them.</summary>
    public ImmutableDictionary<string, FailedPromotion> FailedPromotions { get; set; } = [];

    /// <summary>Why an address does not lead back to its node (<see cref="ReachabilityCheck"/>).</summary>
    public ImmutableDictionary<(string Id, string Address), string> AddressProblems { get; set; } = [];

    public void ReportOn(IWorkload workload) => _workload = workload;

    /// <summary>Opens the session of a node.</summary>
    /// <returns>The session, or null if the node is a voter that the cluster has removed.</returns>
    /// <exception cref="RpcException">This node is not the leader, or the other one is too old.</exception>
    public async Task<NodeSession?> ConnectAsync(Member node, CancellationToken token)
    {
        if (LogProtocol.FindIncompatibility(node) is { } incompatibility)
        {
            string reason = voters.Negotiated.IsCompleted
                ? $"{incompatibility} Most voters here are new enough, so upgrading that node will do."
                : incompatibility;
            _rejections.Write(node.Address, reason);
            authFailures.Record(node.IsVoter ? node.Address : new Uri($"http://{node.Address}/").DnsSafeHost, reason);
            throw new RpcException(new Status(StatusCode.PermissionDenied, $"The leader rejects this node: {reason}"));
        }

        // A node that claims to vote but is not among the voters is told to start over, so this leader's list must be current.
        // First adopt the node's list if this one has missed a change, and confirm by a read barrier that this node still leads.
        await voterStorage.RepairAsync(node.Configuration.Memory);
        if (node.IsVoter && !await raft.ReadBarrierAsync(token))
        {
            throw NotLeader();
        }

        if (node.IsVoter && !voters.Contains(VoterName.Of(node)))
        {
            return null;
        }

        return view.Tracker?.Connect(node) ?? throw NotLeader();
    }

    /// <summary>Opens the link of one of a node's devices.</summary>
    /// <exception cref="RpcException">The node has no session with this leader, and so has not been admitted.</exception>
    public RunnerLink ConnectDevice(Member device)
    {
        string node = VoterName.Of(device);
        return view.Tracker?.Sessions.Any(session => session.Name == node && session.IsConnected) == true
            ? new RunnerLink($"{node} device {device.Device}")
            : throw new RpcException(new Status(StatusCode.FailedPrecondition, "The device's node is not connected."));
    }

    /// <summary>Forgets a node that will not come back, unless it is connected.</summary>
    public void Forget(string name) => view.Tracker?.Forget(name);

    /// <summary>On the leader: returns the last report with all nodes, and with current job counts, because clients expect
    /// <c>GET /status</c> to reflect their own writes. Null on other nodes.</summary>
    public Report? ReadFullReport()
    {
        if (_fullReport is not { } last)
        {
            return null;
        }

        Report report = last.Clone();
        SetWork(report, last.Running);
        return report;
    }

    public async Task RunAsync(CancellationToken leading)
    {
        using var tracker = new LivenessTracker(raft, log, voters, discovery, addresses, moves, time);
        using var timer = new PeriodicTimer(ClusterView.ReportInterval, time);
        var settingsCheck = new SettingsCheck(ClusterView.ReportInterval);
        tracker.ExpectVoters(view.Report);
        view.Tracker = tracker;
        try
        {
            do
            {
                Report full = await BuildReportAsync(tracker, leading);
                full.Differences.Add(settingsCheck.Compare(full.Members, _fullReport ?? view.Report, settings.Stored));
                if (config.AdoptIfCaughtUp() is { } inEffect)
                {
                    full.ConfigDigest = inEffect.Digest;
                    ResolveSettings(tracker);
                }

                _fullReport = full;
                Publish(tracker, full.Summarize());
            }
            while (await timer.WaitForNextTickAsync(leading));
        }
        finally
        {
            view.Tracker = null;
            _fullReport = null;
            _diverged = "";
            settings.Reset();
        }
    }

    private static RpcException NotLeader() => new(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));

    /// <summary>Sends a report to every node with an open session. The leader, too, gets reports only once it has connected to
    /// itself, because until then they describe it only by a placeholder.</summary>
    private void Publish(LivenessTracker tracker, Report report)
    {
        foreach (NodeSession session in tracker.Sessions.Where(session => session.IsConnected))
        {
            if (session.Name == voters.Self)
            {
                receiver.OnReport(self.Cluster, report);
            }
            else
            {
                session.Send(new FromLeader { Report = report });
            }
        }
    }

    private async Task<Report> BuildReportAsync(LivenessTracker tracker, CancellationToken token)
    {
        AssignedWork? work = _workload is null ? null : await _workload.ReadAssignedAsync(token);
        List<Member> members = tracker.Describe(ClusterView.ReportInterval, AddressProblems);
        var report = new Report { Members = { members }, FedShare = work?.FedShare ?? 0 };
        SetWork(report, running: (ulong)(work?.JobsByNode.Values.Sum() ?? 0));
        Dictionary<string, Quarantine> quarantined = jobs.Read(tables => tables.Quarantines.All.ToDictionary(node => node.Node));
        foreach (Member member in report.Members)
        {
            member.JobsAssigned = (uint)(work?.JobsByNode.GetValueOrDefault(VoterName.Of(member)) ?? 0);
            member.Quarantine = quarantined.GetValueOrDefault(member.Id)?.Reason ?? "";
            member.PromotionFailure = FailedPromotions.GetValueOrDefault(member.Id)?.Reason ?? "";
            if (member.IsLeader && work?.LanesWithoutMemory > 0)
            {
                member.Warnings.Add("Lanes are idle, because the leader's memory affords no more running jobs. Give the voters "
                    + "more memory: 64 MiB for each thousand lanes.");
            }
        }

        admission.Room = QueueRoom.Of(report) ?? admission.Room;
        if (jobs.Read(admission.IsFull))
        {
            admission.Room.MarkLimitingVoters(report);
        }
        else
        {
            QueueRoom.ClearMemoryShortage(report);
        }

        CheckDivergence(report);
        report.Totals = report.Members.ToTotals();
        report.Quarantines.Add(quarantined.Values.Select(each => new Quarantine { Node = each.Node, SinceMs = each.SinceMs }));
        report.Totals.Quarantined = (uint)quarantined.Count;
        report.Totals.LastQuarantineMs = quarantined.Values.Select(node => node.SinceMs).DefaultIfEmpty().Max();
        report.SetFedRate(view.Report, view.SinceReport);
        (report.Totals.HasNamedClients, report.Totals.LacksOldKeys) =
            jobs.Read(tables => (tables.LegacyRules.HasNamedClients, !tables.LegacyRules.MayHaveOldKeys));
        LogProtocol.Negotiate(report, voters.Learner, jobs.Read(LogProtocol.RequiredBy));
        return report;
    }

    /// <summary>
    /// Supplies the other voters' settings, from which the longest retentions are chosen. A voter that is down counts with the
    /// settings that it last reported. If those are unknown, the retentions stay unresolved, and no job expires, until that voter
    /// reports or has been down for <c>--replace-after</c>.
    /// </summary>
    private void ResolveSettings(LivenessTracker tracker)
    {
        NodeInfo[] others =
            [.. tracker.Nodes.IntersectBy(voters.Names.Except([voters.Self]), node => VoterName.Of(node.Member))];
        if (others.Any(voter => voter.Member.Version.Length == 0 && voter.Downtime <= settings.Current.ReplaceAfter))
        {
            settings.Reset();
            return;
        }

        settings.Resolve(Array.ConvertAll(others, voter => NodeSettings.Parser.ParseFrom(voter.Member.Settings)));
    }

    /// <summary>Sets the current job counts, the iterations left and the estimates.</summary>
    private void SetWork(Report report, ulong running)
    {
        jobs.Read(tables =>
        {
            report.SetCounts(tables, running, _workload?.UnsavedIterations ?? 0, settings.Current.ClientQuota);
            return report;
        });
        _workload?.AddEstimates(report);
    }

    private void CheckDivergence(Report report)
    {
        StateCheck.Compare(report.Members);
        string diverged = string.Join(
            ", ", report.Members.Where(member => member.Divergence.Length > 0).Select(member => member.Address));
        if (diverged.Length > 0 && diverged != _diverged)
        {
            LogDifference(logger, diverged);
        }

        _diverged = diverged;
    }

    [LoggerMessage(3, LogLevel.Error,
        "The data of {Addresses} differs from that of other voters. 'jobnode status' says what to do.",
        EventName = "LogDifference")]
    private static partial void LogDifference(ILogger logger, string addresses);
}
