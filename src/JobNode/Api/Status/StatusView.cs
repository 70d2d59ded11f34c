using System.Net;
using JobNode.Forwarding;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runner;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Api.Status;

/// <summary>Combines the current state of this node with the leader's last report about the cluster.</summary>
internal sealed class StatusView(
    VoterSet voters,
    LeaderDiscovery discovery,
    RaftLog log,
    ReplicatedJobs jobs,
    NodeHealth health,
    StallTracker stalls,
    ClusterJoiner joiner,
    ClusterMonitor monitor,
    Backpressure backpressure,
    RunnerService runner,
    KernelCatalog kernel,
    NodeOptions options)
{
    public string NotReadyReason => joiner.NotReadyReason ?? runner.NotReadyReason ?? (discovery.Current, health.Warnings) switch
    {
        ({ } leader, _) when IsStalled(leader) && !stalls.IsDiskHung => NodeHealth.CannotCommit,
        (not null, [var first, ..]) => first,
        _ => "There is no leader: a majority of the voters must be running. GET /status lists them.",
    };

    /// <summary>
    /// Whether a load balancer should send requests here. A voter that is low on memory or disk stays ready: it usually shares
    /// that with all voters, and clients must reach one to pull results, which is the remedy.
    /// </summary>
    public bool IsReady => Describe().Node is { State: "ready" } or { State: "diskLow" or "memoryLow", Role: not "worker" };

    /// <summary>See <see cref="ScaleTarget.Workers"/>. Null until the leader's first report.</summary>
    public int? WorkersWanted => monitor.Report is { } report ? ScaleTarget.Of(report, options.DrainTarget).Workers : null;

    public bool IsLeaderSaturated => monitor.Report is { FedShare: > 0 } && IsInTouchWith(discovery.Current);

    /// <summary>Cluster-wide totals from the leader's last report, or null if there has been none.</summary>
    public Totals? Totals => monitor.Report?.Totals;

    /// <summary>Returns the status with all nodes, fetching a full report from the leader.</summary>
    public async Task<ClusterStatus> DescribeAllAsync(CancellationToken token) =>
        Describe(await monitor.FetchFullReportAsync(token));

    /// <summary>Returns the status from the cached report, which has all voters but may omit workers.</summary>
    public ClusterStatus Describe() => Describe(monitor.Report);

    /// <summary>Returns only the job counts and the iterations left of <see cref="Describe()"/>.</summary>
    public (QueueStatus Queue, double Iterations) DescribeWork()
    {
        Report? report = monitor.Report;
        return FindWork(report, isCurrent: report is not null && IsInTouchWith(discovery.Current));
    }

    private bool IsInTouchWith(string? leader) =>
        leader is not null && !discovery.IsUnreachable(leader) && runner.NotReadyReason is null;

    private ClusterStatus Describe(Report? report)
    {
        Member me = health.Describe();
        Report cluster = report ?? new Report { SecondsLeft = -1 };
        Totals totals = cluster.Totals ?? new Totals();
        string? leader = discovery.Current;
        bool isCurrent = report is not null && IsInTouchWith(leader);
        (QueueStatus queue, double iterations) = FindWork(report, isCurrent);
        (long index, UInt128 digest) = jobs.Fingerprint();
        Member[] voting = [.. cluster.Members.Where(member => member.IsVoter)];
        List<MemberStatus> nodes =
            [.. cluster.Members.OrderBy(member => member.Address).Select(member => View(member, voting, cluster.QueueBytes))];
        if (leader is null
            || discovery.IsUnreachable(leader)
            || (nodes.Count > 0 && !cluster.Members.Any(member => member.IsLeader && member.Address == leader)))
        {
            // Without a report from the current leader, fall back to this node's own view of who is reachable.
            IEnumerable<Member> unreported = joiner.VoterAddresses.Except(nodes.Select(node => node.Address))
                .Select(address => new Member
                {
                    Address = address,
                    ApiAddress = address == me.Address ? me.ApiAddress : "",
                    IsVoter = true,
                });
            nodes =
            [
                .. nodes.Concat(unreported.Select(member => View(member, voting, cluster.QueueBytes))).Select(node => node with
                {
                    Role = node.Address == leader ? "leader" : node.Role == "worker" ? "worker" : "voter",
                    Alive = !discovery.IsUnreachable(node.Address) && !joiner.IsReplaced(node.Address),
                }),
            ];
        }

        ILookup<string, string> authFailures = cluster.Members.Where(member => !member.IsUnreachable).Prepend(me)
            .SelectMany(member => member.AuthFailures)
            .ToLookup(failure => failure.Key, failure => failure.Value);

        // The leader's totals still include the nodes that only this node knows to be unreachable, such as the leader itself.
        Member[] lost = [.. cluster.Members.Where(member => !member.IsUnreachable)
            .IntersectBy(nodes.Where(node => !node.Alive).Select(node => node.Address), member => member.Address)];
        nodes =
        [
            .. nodes.Select(node => node.Alive ? node : node with
            {
                // An unreachable node's last heartbeat says nothing about its load now.
                LanesBusy = 0,
                JobsHeld = 0,
                IterationsPerSecondNow = 0,
                Stalled = false,
                Refusal = joiner.IsReplaced(node.Address) && !authFailures[node.Address].Contains(ClusterIdentity.ForeignReason)
                    ? "a node without its data now runs there, and will be resynced once there is a leader."
                    : FindRejection(node.Address, authFailures),
            }),
        ];
        return new ClusterStatus(
            new NodeStatus(
                me.Id,
                me.Address,
                me.ApiAddress,
                discovery.IsSelf ? "leader" : me.IsVoter ? "voter" : "worker",
                StateOf(me, leader),
                me.Version,
                kernel.Baseline.Name,
                [.. me.Warnings, .. runner.NotReadyReason is { } reason ? [reason] : Array.Empty<string>(),
                    .. DescribeRejectedNodes(authFailures, nodes)],
                backpressure.FindRejection()?.Detail,
                IsStalled(leader)),
            leader is null ? null : nodes.Find(node => node.Address == leader)?.ApiAddress ?? leader,
            log.Term,
            log.CommitIndex,
            index,
            me.IsVoter ? digest.ToString("x32") : null,
            queue,
            nodes,
            Math.Max(0, totals.FullRate - lost.Sum(member => member.FullRate)),
            Math.Max(0, totals.Rate - lost.Sum(member => member.Rate)),
            iterations,
            cluster.SecondsLeft < 0 || !isCurrent ? null : cluster.SecondsLeft,
            ScaleTarget.Of(cluster, options.DrainTarget).Nodes,
            isCurrent && cluster.Refusals.Count > 0 ? [.. cluster.Refusals] : null,
            isCurrent ? cluster.FedShare : 0);
    }

    /// <summary>
    /// Counts jobs and remaining iterations. Without a current report, a voter uses its own replica and other nodes use the last
    /// report.
    /// </summary>
    private (QueueStatus Queue, double Iterations) FindWork(Report? report, bool isCurrent) =>
        !isCurrent && voters.IsVoter && log.IsOpen ? jobs.Read(tables => (
            new QueueStatus(
                tables.Queues.Pending.Count, 0, tables.Queues.Completed.Count, tables.Queues.Pulled.Count,
                tables.Queues.Cancelled.Count, LastKnown: true),
            (double)tables.Queues.Pending.IterationsLeft))
        : report is null ? (QueueStatus.Unknown, -1)
        : (new QueueStatus(
                (long)report.Pending,
                (long)report.Running,
                (long)report.Completed,
                (long)report.Pulled,
                (long)report.Cancelled,
                LastKnown: !isCurrent,
                (long)report.Paused,
                report.PausedWork.Length > 0 ? report.PausedWork : null,
                report.HistoryMs / 1e3,
                report.QueueBytes,
                QueueMemory.RoomOf(report)),
            report.IterationsLeft);

    private static string? FindRejection(string address, ILookup<string, string> authFailures) =>
        authFailures[address].Concat(authFailures[HostOf(address)]).FirstOrDefault();

    /// <summary>Describes nodes whose attempts to join are rejected. Only their IP addresses are known.</summary>
    private static IEnumerable<string> DescribeRejectedNodes(
        ILookup<string, string> authFailures, List<MemberStatus> nodes) => authFailures
        .Where(failure => IPAddress.TryParse(failure.Key, out IPAddress? address) && $"{address}" == failure.Key
            && !nodes.Exists(node => node.Refusal is not null && HostOf(node.Address) == failure.Key))
        .Select(failure => $"A node at {failure.Key} cannot join: {failure.First()}");

    private static string HostOf(string address) => new Uri($"http://{address}/").Host.Trim('[', ']');

    /// <summary>
    /// Whether this node cannot commit. A stalled leader implies that, without waiting for local commands to time out.
    /// </summary>
    private bool IsStalled(string? leader) => stalls.CannotCommit || (discovery.IsSelf
        ? stalls.IsDiskHung
        : monitor.Report?.Members.FirstOrDefault(member => member.IsLeader) is { IsStalled: true } it && it.Address == leader);

    private string StateOf(Member me, string? leader) =>
        me.Draining ? "draining"
        : joiner.NotReadyReason is not null ? "starting"
        : runner.NotReadyReason is not null ? "disconnected"
        : leader is null ? (voters.IsEmpty && monitor.Report is null ? "starting" : "noQuorum")
        : IsStalled(leader) ? "stalled"
        : me is { DiskLow: true, IsVoter: true } ? "diskLow"
        : me.MemoryLow ? "memoryLow"
        : "ready";

    private static MemberStatus View(Member member, Member[] voting, long queueBytes) => new(
        member.Id,
        member.Address,
        member.ApiAddress.Length == 0 ? null : member.ApiAddress,
        member.IsLeader ? "leader" : member.IsVoter ? "voter" : "worker",
        !member.IsUnreachable,
        member.Draining,
        member.ComputeOnly,
        member.Zone,
        member.Version,
        member.Isa,
        (int)member.Threads,
        (int)member.Lanes,
        (int)member.LanesBusy,
        (int)member.JobsAssigned,
        member.FullRate,
        member.Rate,
        member.IsVoter ? member.Lag : null,
        member.Quarantine.Length == 0 ? null : member.Quarantine,
        member.Failure.Length == 0 ? null : member.Failure,
        [.. member.Warnings],
        Differs: member.Divergence.Length == 0 ? null : member.Divergence,
        Stalled: member.IsStalled,
        CannotVote: member.IsVoter || member.ComputeOnly ? null : Candidates.FindDisqualification(member, voting, queueBytes));
}
