using System.Net;
using JobNode.Client.Api;
using JobNode.Client.Settings;
using JobNode.Forwarding;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Jobs;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Api.Status;

/// <summary>Combines the current state of this node with the leader's last report about the cluster.</summary>
internal sealed class StatusView(
    VoterSet voters,
    LeaderDiscovery discovery,
    RaftLog log,
    ReplicatedJobs jobs,
    NodeDescription description,
    AddressBook addresses,
    NameLookups names,
    AbsentPeers absentPeers,
    ClusterIdentity identity,
    NodeConditions conditions,
    ClusterView clusterView,
    FullReportReader reports,
    Backpressure backpressure,
    KernelCatalog kernel,
    EffectiveSettings settings)
{
    /// <summary>See <see cref="ScaleTarget.Workers"/>. Null until the leader's first report.</summary>
    public int? WorkersWanted =>
        clusterView.Report is { } report ? ScaleTarget.Of(report, settings.Current.DrainTarget).Workers : null;

    public bool IsLeaderSaturated => clusterView.Report is { FedShare: > 0 } && IsInTouchWith(discovery.Current);

    /// <summary>Cluster-wide totals from the leader's last report, or null if there has been none.</summary>
    public Totals? Totals => clusterView.Report?.Totals;

    /// <summary>The verdict, without a call to the leader. Only a voter keeps track of the workers (<see cref="EventLog"/>).
    /// </summary>
    public Verdict Verdict => Describe(voters.IsVoter ? reports.ReadCached() : clusterView.Report).Verdict;

    /// <summary>Returns the status with all nodes, fetching a full report from the leader.</summary>
    public async Task<ClusterStatus> DescribeAllAsync(CancellationToken token) =>
        Describe(await reports.FetchAsync(token));

    /// <summary>Like <see cref="DescribeAllAsync"/>, but with only what a caller may see of other clients.</summary>
    public async Task<ClusterStatus> DescribeToAsync(Caller caller, CancellationToken token)
    {
        Report? report = await reports.FetchAsync(token);
        return Describe(caller.IsConfined ? report?.ConfineTo(caller.Name) : report);
    }

    /// <summary>Returns the status from the cached report, which has all voters but may omit workers.</summary>
    public ClusterStatus Describe() => Describe(clusterView.Report);

    /// <summary>Returns only the job counts and the iterations left of <see cref="Describe()"/>.</summary>
    public (QueueStatus Queue, double Iterations) DescribeWork()
    {
        Report? report = clusterView.Report;
        return FindWork(report, isCurrent: report is not null && IsInTouchWith(discovery.Current));
    }

    private bool IsInTouchWith(string? leader) =>
        leader is not null && !discovery.IsUnreachable(leader) && !conditions.Has(ConditionKind.Disconnected);

    private ClusterStatus Describe(Report? report)
    {
        Member me = description.Create();
        Report cluster = report ?? new Report { SecondsLeft = -1 };
        Totals totals = cluster.Totals ?? new Totals();
        string? leader = discovery.Current;
        bool isCurrent = report is not null && IsInTouchWith(leader);
        (QueueStatus queue, double iterations) = FindWork(report, isCurrent);
        (long index, UInt128 checksum) = jobs.Fingerprint();
        Member[] reachable = [.. cluster.Members.Where(member => !member.IsUnreachable)];
        ILookup<string, string> authFailures = reachable.Prepend(me)
            .SelectMany(member => member.AuthFailures)
            .ToLookup(failure => failure.Key, failure => failure.Value);
        List<MemberStatus> nodes = NodeName.Assign(ListNodes(cluster, me, leader))
            .ConvertAll(node => node.Alive ? node : AsUnreachable(node, authFailures));

        // The leader's totals still include the nodes that only this node knows to be unreachable, such as the leader itself.
        Member[] lost =
            [.. reachable.IntersectBy(nodes.Where(node => !node.Alive).Select(node => node.Address), member => member.Address)];
        string? leaderApi = nodes.Find(node => node.Address == leader)?.ApiAddress ?? leader;
        string? stateDigest = me.IsVoter ? checksum.ToString("x32") : null;
        double? etaSeconds = cluster.SecondsLeft < 0 || !isCurrent ? null : cluster.SecondsLeft;
        IReadOnlyList<string>? refusals = isCurrent && cluster.Refusals.Count > 0 ? [.. cluster.Refusals] : null;
        string[]? absent = ListAbsentPeers(cluster);
        return new ClusterStatus(
            DescribeSelf(me, isCurrent ? cluster : null, DescribeRejectedNodes(authFailures, nodes)),
            Leader: leaderApi,
            log.Term,
            log.CommitIndex,
            AppliedIndex: index,
            stateDigest,
            queue,
            nodes,
            IterationsPerSecond: Math.Max(0, totals.FullRate + totals.DeviceFullRate - lost.Sum(FullRateOf)),
            IterationsPerSecondNow: Math.Max(0, totals.Rate + totals.DeviceRate - lost.Sum(RateOf)),
            IterationsRemaining: iterations,
            etaSeconds,
            NodesWanted: ScaleTarget.Of(cluster, settings.Current.DrainTarget).Nodes,
            refusals,
            FedShare: isCurrent ? cluster.FedShare : 0,
            ClusterId: NullIfEmpty(identity.Id),
            Differences: isCurrent ? ListDifferences(cluster) : null,
            LastQuarantineAt: totals.LastQuarantineMs == 0 ? null : IsoTime.Format(totals.LastQuarantineMs),
            AbsentPeers: absent,
            AbsentPeerProblem: absentPeers.FindProblem(absent ?? []),
            StoppedPartner: NullIfEmpty((voters.IsVoter ? me : Array.Find(reachable, node => node.IsLeader))?.StoppedPartner),
            Quarantines: ListQuarantines(cluster));
    }

    private static QuarantineView[]? ListQuarantines(Report cluster) => cluster.Quarantines.Count == 0
        ? null
        : [.. cluster.Quarantines.Select(quarantine => new QuarantineView(quarantine.Node, IsoTime.Format(quarantine.SinceMs)))];

    /// <summary>Returns the entries of <c>--peers</c> that the voters report as absent; null if there are none. Current members
    /// are left out, because a voter's last heartbeat may predate a peer's arrival.</summary>
    private string[]? ListAbsentPeers(Report cluster)
    {
        IEnumerable<string> missed = cluster.Members.Where(member => member.IsVoter).SelectMany(voter => voter.AbsentPeers);
        IEnumerable<string> present = cluster.Members.Select(member => member.Address);
        string[] absent = [.. missed.Distinct().Where(peer => !names.Expand(peer).Intersect(present).Any()).Order()];
        return absent.Length > 0 ? absent : null;
    }

    private static SettingDifference[]? ListDifferences(Report cluster)
    {
        SettingDifference[] shown =
        [
            .. cluster.Differences.Where(difference => difference.Text.Length > 0)
                .Select(difference => new SettingDifference(difference.Flag, difference.Text, difference.IsLasting)),
        ];
        return shown.Length > 0 ? shown : null;
    }

    private NodeStatus DescribeSelf(Member me, Report? cluster, IEnumerable<string> rejectedNodes)
    {
        List<string> warnings = [.. me.Warnings];
        if (cluster?.FindMember(me.Id) is { AddressProblem.Length: > 0 } reported)
        {
            warnings.Add(reported.AddressProblem);
        }

        warnings.AddRange(rejectedNodes);
        Condition condition = conditions.Current;
        return new NodeStatus(
            me.Id,
            me.Address,
            me.ApiAddress,
            Roles.Of(discovery.IsSelf, me.IsVoter),
            condition.Traits.State,
            me.Version,
            kernel.Baseline.Name,
            warnings,
            backpressure.FindRejection()?.Detail,
            conditions.Has(ConditionKind.Stalled),
            condition.Name,
            NullIfEmpty(condition.Reason),
            settings.Current.IsEnrolled);
    }

    /// <summary>Without a report from the current leader, this node's own view decides who leads and who is reachable.</summary>
    private List<MemberStatus> ListNodes(Report cluster, Member me, string? leader)
    {
        Member[] voting = [.. cluster.Members.Where(member => member.IsVoter)];
        Member[] reported = [.. cluster.Members.OrderBy(member => member.Address)];
        bool hasLeader = leader is not null && !discovery.IsUnreachable(leader);
        bool isFromOldLeader = reported.Length > 0 && !reported.Any(member => member.IsLeader && FindAddress(member) == leader);
        if (hasLeader && !isFromOldLeader)
        {
            return [.. reported.Select(member => View(member, voting, cluster.QueueBytes))];
        }

        // Voters are matched by name, because they may have moved since the report, or have the same last address.
        IEnumerable<Member> unreported = voters.Configuration.Uris.ExceptBy(reported.Select(VoterName.Of), name => name.Authority)
            .Select(name => new Member
            {
                VoterName = name.ToString(),
                Address = addresses.AddressOf(name.Authority),
                ApiAddress = name.Authority == voters.Self ? me.ApiAddress : "",
                IsVoter = true,
            })
            .OrderBy(member => member.Address);
        return
        [
            .. reported.Concat(unreported).Select(member => View(member, voting, cluster.QueueBytes) with
            {
                Role = Roles.Of(isLeader: leader is not null && FindAddress(member) == leader, member.IsVoter),
                Alive = FindAddress(member) is { } address && !discovery.IsUnreachable(address),
            }),
        ];
    }

    /// <summary>Where this node calls a member; null for a voter whose address another node has taken over.</summary>
    private string? FindAddress(Member member)
    {
        string name = VoterName.Of(member);
        return addresses.Find(name) ?? (voters.Contains(name) ? null : member.Address);
    }

    /// <summary>Whether a node that is no voter now responds at this voter's address.</summary>
    private bool IsReplaced(string voter) =>
        voters.Names.Any(name => addresses.AddressOf(name) == voter)
        && !voters.Names.Any(name => addresses.Find(name) == voter);

    private MemberStatus AsUnreachable(MemberStatus node, ILookup<string, string> authFailures)
    {
        string? refusal = FindRejection(node.Address, authFailures);
        if (IsReplaced(node.Address) && !authFailures[node.Address].Any())
        {
            refusal = "a node without its data now runs there. It is resynced once there is a leader, unless 'jobnode status' "
                + "there says otherwise.";
        }

        // A name that does not resolve may be misspelled. But Docker and Kubernetes also drop the DNS name of a node that has
        // stopped, so the advice covers both causes.
        if (refusal is null && node is { IsVoter: true, Draining: false } && names.FindProblem(node.Address) is { } problem)
        {
            refusal = $"{problem} If that node is down, restart jobnode there.";
        }

        // An unreachable node's last heartbeat says nothing about its load now.
        return node with { LanesBusy = 0, JobsHeld = 0, IterationsPerSecondNow = 0, Stalled = false, Refusal = refusal };
    }

    /// <summary>
    /// Counts jobs and remaining iterations. Without a current report, a voter uses its own replica and other nodes use the last
    /// report.
    /// </summary>
    private (QueueStatus Queue, double Iterations) FindWork(Report? report, bool isCurrent)
    {
        bool hasReplica = voters.IsVoter && log.IsOpen;
        if (!isCurrent && hasReplica)
        {
            return jobs.Read(tables => (CountJobs(tables), (double)tables.Queues.Pending.IterationsLeft));
        }

        if (report is null)
        {
            return (QueueStatus.Unknown, -1);
        }

        QueueRoom? room = QueueRoom.Of(report);
        var queue = new QueueStatus(
            (long)report.Pending,
            (long)report.Running,
            (long)report.Completed,
            (long)report.Pulled,
            (long)report.Cancelled,
            LastKnown: !isCurrent,
            (long)report.Paused,
            NullIfEmpty(report.PausedWork),
            report.HistoryMs / 1e3,
            report.QueueBytes,
            room?.Size,
            room?.Limit,
            (long)report.AwaitingRetry);
        return (queue, report.IterationsLeft);
    }

    /// <summary>A replica does not record which jobs are running.</summary>
    private static QueueStatus CountJobs(JobTables tables) => new(
        tables.Queues.Pending.Count,
        Running: 0,
        tables.Queues.Completed.Count,
        tables.Queues.Pulled.Count,
        tables.Queues.Cancelled.Count,
        LastKnown: true,
        AwaitingRetry: tables.Deliveries.Leases.Retries.Count());

    private static string? FindRejection(string address, ILookup<string, string> authFailures) =>
        authFailures[address].Concat(authFailures[HostOf(address)]).FirstOrDefault();

    /// <summary>Describes nodes whose attempts to join are rejected. Only their IP addresses are known.</summary>
    private static IEnumerable<string> DescribeRejectedNodes(ILookup<string, string> authFailures, List<MemberStatus> nodes)
    {
        foreach (IGrouping<string, string> reasons in authFailures)
        {
            string host = reasons.Key;
            bool isBareAddress = IPAddress.TryParse(host, out IPAddress? address) && $"{address}" == host;
            if (isBareAddress && !nodes.Exists(node => node.Refusal is not null && HostOf(node.Address) == host))
            {
                yield return $"A node at {host} cannot join: {reasons.First()}";
            }
        }
    }

    private static string HostOf(string address) => new Uri($"http://{address}/").Host.Trim('[', ']');

    private static string? NullIfEmpty(string? text) => text is "" ? null : text;

    private static MemberStatus View(Member member, Member[] voting, long queueBytes) => new(
        member.Id,
        member.Address,
        NullIfEmpty(member.ApiAddress),
        Roles.Of(member.IsLeader, member.IsVoter),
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
        NullIfEmpty(member.Quarantine),
        NullIfEmpty(member.Failure),
        [.. member.Warnings],
        Differs: NullIfEmpty(member.Divergence),
        Stalled: member.IsStalled,
        CannotVote: FindReasonNotToVote(member, voting, queueBytes),
        SetAside: member.SetAside.Count > 0 ? [.. member.SetAside] : null,
        OnLoopback: member.IsOnLoopback(),
        AddressProblem: NullIfEmpty(member.AddressProblem),
        Devices: member.Devices.Count > 0 ? [.. member.Devices.Select(View)] : null);

    private static DeviceStatus View(Device device) => new(
        (int)device.Number,
        device.Name,
        (int)device.Lanes,
        (int)device.LanesBusy,
        device.FullRate,
        device.Rate,
        NullIfEmpty(device.Problem));

    private static double FullRateOf(Member member) => member.FullRate + member.Devices.Sum(device => device.FullRate);

    private static double RateOf(Member member) => member.Rate + member.Devices.Sum(device => device.Rate);

    private static string? FindReasonNotToVote(Member member, Member[] voting, long queueBytes)
    {
        bool isCandidate = !member.IsVoter && !member.ComputeOnly;
        return isCandidate ? Candidates.FindReasonNotToPromote(member, voting, queueBytes) : null;
    }
}
