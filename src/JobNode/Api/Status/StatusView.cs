using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Worker;

namespace JobNode.Api.Status;

/// <summary>Combines the current state of this node with the leader's last report about the cluster.</summary>
internal sealed class StatusView(
    IRaftCluster raft,
    LeaderFinder leaders,
    VoterLog log,
    ReplicatedJobs jobs,
    NodeCondition condition,
    NodeProgress progress,
    Formation formation,
    Roster roster,
    Admission admission,
    WorkerService worker,
    ChainKernel kernel,
    NodeOptions options)
{
    public string WhyNotReady => formation.Obstacle ?? worker.Obstacle ?? (leaders.Current, condition.Warnings) switch
    {
        ({ } leader, _) when IsStalled(leader) && !progress.IsDiskHung => NodeCondition.CannotCommit,
        (not null, [var first, ..]) => first,
        _ => "There is no leader: a majority of the voters must be running. GET /status lists them.",
    };

    /// <summary>Sums over all nodes, as the leader last reported them, or null if it never has.</summary>
    public Totals? Totals => roster.Report is { } report ? TotalsOf(report) : null;

    /// <summary>Includes all nodes, for which it asks the leader.</summary>
    public async Task<ClusterStatus> DescribeAllAsync(CancellationToken token) =>
        Describe(await worker.ReadReportAsync(token));

    /// <summary>Includes the voters, and perhaps other nodes.</summary>
    public ClusterStatus Describe() => Describe(roster.Report);

    private ClusterStatus Describe(Report? report)
    {
        Member me = condition.Describe();
        Report cluster = report ?? new Report { SecondsLeft = -1 };
        Totals totals = TotalsOf(cluster);
        string? leader = leaders.Current;
        bool isCurrent = report is not null && leader is not null && !leaders.IsSilent(leader) && worker.Obstacle is null;
        (QueueStatus queue, double iterations) = FindWork(report, isCurrent);
        (long index, UInt128 digest) = jobs.Fingerprint();
        List<MemberStatus> nodes = [.. cluster.Members.OrderBy(member => member.Address).Select(View)];
        if (leader is null
            || leaders.IsSilent(leader)
            || (nodes.Count > 0 && !cluster.Members.Any(member => member.IsLeader && member.Address == leader)))
        {
            // Without a report of the current leader, a node counts as alive if it answers this one.
            IEnumerable<Member> unheard = formation.Voters.Except(nodes.Select(node => node.Address))
                .Select(address => new Member
                {
                    Address = address,
                    ApiAddress = address == me.Address ? me.ApiAddress : "",
                    IsVoter = true,
                });
            nodes =
            [
                .. nodes.Concat(unheard.Select(View)).Select(node => node with
                {
                    Role = node.Address == leader ? "leader" : node.Role == "worker" ? "worker" : "voter",
                    Alive = !leaders.IsSilent(node.Address) && !formation.IsReplaced(node.Address),
                }),
            ];
        }

        ILookup<string, string> refusals = cluster.Members.Where(member => !member.IsSilent).Prepend(me)
            .SelectMany(member => member.Refusals)
            .ToLookup(refusal => refusal.Key, refusal => refusal.Value);
        nodes =
        [
            .. nodes.Select(node => node.Alive ? node : node with
            {
                Refusal = formation.IsReplaced(node.Address) && !refusals[node.Address].Contains(ClusterIdentity.Foreign)
                    ? "a node without its data runs there now, and gets a copy once there is a leader."
                    : WhyRefused(node.Address, refusals),
            }),
        ];
        return new ClusterStatus(
            new NodeStatus(
                me.Id,
                me.Address,
                me.ApiAddress,
                leaders.IsSelf ? "leader" : me.IsVoter ? "voter" : "worker",
                StateOf(me, leader),
                me.Version,
                kernel.Best.Name,
                [.. me.Warnings, .. worker.Obstacle is { } obstacle ? [obstacle] : Array.Empty<string>(),
                    .. DescribeStrangers(refusals, nodes)],
                admission.FindRefusal()?.Detail,
                IsStalled(leader)),
            leader is null ? null : nodes.Find(node => node.Address == leader)?.ApiAddress ?? leader,
            raft.AuditTrail.Term,
            raft.AuditTrail.LastCommittedEntryIndex,
            index,
            me.IsVoter ? digest.ToString("x32") : null,
            queue,
            nodes,
            totals.FullRate,
            totals.Rate,
            iterations,
            cluster.SecondsLeft < 0 || !isCurrent ? null : cluster.SecondsLeft,
            CountWanted(
                cluster.HasIterationsDue ? cluster.IterationsDue : cluster.IterationsLeft,
                cluster.Pending + cluster.Running,
                totals,
                options.DrainTarget));
    }

    /// <summary>Counts the jobs and the iterations left. Without word from the leader, a voter knows the jobs on its disk, and
    /// other nodes what they heard last.</summary>
    private (QueueStatus Queue, double Iterations) FindWork(Report? report, bool isCurrent) =>
        !isCurrent && formation.IsVoter && log.IsOpen ? jobs.Read(tables => (
            new QueueStatus(
                tables.Pending.Count, 0, tables.Completed.Count, tables.Pulled.Count, tables.Cancelled.Count, LastKnown: true),
            (double)tables.Pending.IterationsLeft))
        : report is null ? (QueueStatus.Unknown, -1)
        : (new QueueStatus(
                (long)report.Pending,
                (long)report.Running,
                (long)report.Completed,
                (long)report.Pulled,
                (long)report.Cancelled,
                LastKnown: !isCurrent,
                (long)report.Paused,
                report.PausedWork.Length > 0 ? report.PausedWork : null),
            report.IterationsLeft);

    private static string? WhyRefused(string address, ILookup<string, string> refusals) =>
        refusals[address].Concat(refusals[HostOf(address)]).FirstOrDefault();

    /// <summary>Describes nodes that cannot join. Only their IP addresses are known.</summary>
    private static IEnumerable<string> DescribeStrangers(ILookup<string, string> refusals, List<MemberStatus> nodes) => refusals
        .Where(refusal => IPAddress.TryParse(refusal.Key, out IPAddress? address) && $"{address}" == refusal.Key
            && !nodes.Exists(node => node.Refusal is not null && HostOf(node.Address) == refusal.Key))
        .Select(refusal => $"A node at {refusal.Key} cannot join: {refusal.First()}");

    private static string HostOf(string address) => new Uri($"http://{address}/").Host.Trim('[', ']');

    /// <summary>Returns how many nodes like these would finish the work in time. A chain uses one core, so it never takes more
    /// nodes than have a thread for each unfinished job.</summary>
    internal static int CountWanted(double iterations, ulong jobs, Totals nodes, TimeSpan target) => nodes.FullRate > 0
        ? (int)Math.Max(1, Math.Ceiling(nodes.Alive * Math.Min(
            iterations / nodes.FullRate / target.TotalSeconds, (double)jobs / nodes.Threads)))
        : 1;

    /// <summary>Leaders of earlier versions send all nodes instead of the totals.</summary>
    private static Totals TotalsOf(Report report) => report.Totals ?? report.Members.Sum();

    /// <summary>Whether this node cannot commit. If its leader cannot, it need not wait for commands of its own to find out.
    /// </summary>
    private bool IsStalled(string? leader) => progress.CannotCommit || (leaders.IsSelf
        ? progress.IsDiskHung
        : roster.Report?.Members.FirstOrDefault(member => member.IsLeader) is { IsStalled: true } it && it.Address == leader);

    private string StateOf(Member me, string? leader) =>
        me.Draining ? "draining"
        : formation.Obstacle is not null ? "starting"
        : worker.Obstacle is not null ? "disconnected"
        : leader is null ? (formation.Voters.Count == 0 && roster.Report is null ? "starting" : "noQuorum")
        : IsStalled(leader) ? "stalled"
        : me is { DiskLow: true, IsVoter: true } ? "diskLow"
        : me.MemoryLow ? "memoryLow"
        : "ready";

    private static MemberStatus View(Member member) => new(
        member.Id,
        member.Address,
        member.ApiAddress.Length == 0 ? null : member.ApiAddress,
        member.IsLeader ? "leader" : member.IsVoter ? "voter" : "worker",
        !member.IsSilent,
        member.Draining,
        member.ComputeOnly,
        member.Zone,
        member.Version,
        member.Isa,
        (int)member.Threads,
        (int)member.Lanes,
        (int)member.LanesBusy,
        (int)member.JobsHeld,
        member.FullRate,
        member.Rate,
        member.IsVoter ? member.Behind : null,
        member.Quarantine.Length == 0 ? null : member.Quarantine,
        member.Failure.Length == 0 ? null : member.Failure,
        [.. member.Warnings],
        Differs: member.Difference.Length == 0 ? null : member.Difference,
        Stalled: member.IsStalled);
}
