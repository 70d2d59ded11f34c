using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>
/// Finds the nodes in <c>--peers</c> that are not in the cluster, while it has too few voters to survive a failure. A node that
/// has run alone, or was restored, works without its peers, so nothing else would show that they have never arrived.
/// </summary>
internal sealed class AbsentPeers(
    VoterSet voters,
    FullReportReader reports,
    ClusterMonitor monitor,
    Greeter greeter,
    NameLookups names,
    PeerDiagnosis diagnosis,
    OwnAddresses self,
    DataDirectory directory,
    IHostApplicationLifetime host,
    ObserverLoop loop) : BackgroundService, IFaultSource
{
    /// <summary>A message names this many peers, and counts the rest.</summary>
    public const int MaxNames = 5;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>The ID of the node that answered the last probe of each peer; null if none did. It reveals aliases: entries in
    /// <c>--peers</c> that lead to a member, but differ from the address that the member advertises.</summary>
    private readonly Dictionary<string, string?> _answered = [];

    /// <summary>The absent peers as of the last check. Null before the first check, and while none is needed.</summary>
    private volatile string[]? _absent;

    /// <summary>The first absent peer that answers, or null.</summary>
    private volatile string? _running;

    private volatile string? _cause;

    /// <summary>The entries in <c>--peers</c> that are not in the cluster. Empty unless this node is one of at most two
    /// voters.</summary>
    public string[] Current => IsNeeded ? _absent ?? PresumedAbsent : [];

    /// <summary>
    /// The peers that count as absent before the first check. A sole voter presumes that all are, so that its status does not
    /// briefly say that all is well. With two voters, none is presumed absent: <c>--peers</c> may list the other voter under an
    /// alias, which only the check can recognize.
    /// </summary>
    private string[] PresumedAbsent => voters.IsSoleVoter ? [.. self.Peers.Except([self.Cluster])] : [];

    private bool IsNeeded => voters.IsVoter && voters.Count < RaftSettings.BootstrapVoters;

    /// <summary>Declares a sole voter's warning about its absent peers. It is omitted while the node is not ready, because the
    /// reason for that explains more, such as that a peer has a cluster of its own.</summary>
    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarning(
        WarningKind.AbsentPeers, () => voters.IsSoleVoter && conditions.NotReadyReason is null ? Describe(Current) : null);

    /// <summary>Says why one of these peers is absent, as a clause with the remedy; null if they may just be down.</summary>
    public string? FindProblem(string[] absent) => _running is { } running && absent.Contains(running)
        ? DescribeRunning(running)
        : absent.Select(names.FindProblem).FirstOrDefault(problem => problem is not null);

    /// <summary>
    /// Removes from the absent peers those that have joined under a loopback address, as a node does that is restarted without
    /// its flags. Such a member has its own warning with the cause. It is matched to a peer by its machine's address. But
    /// <c>--peers</c> may list another address of that machine, so if there are at least as many such members as absent peers,
    /// all count as present.
    /// </summary>
    internal static string[] ExceptOnLoopback(
        string[] absent, IEnumerable<Member> others, Func<string, IEnumerable<string>> expand)
    {
        string[] intended =
        [
            .. others.Where(member => !member.IsUnreachable && member.IsOnLoopback() && OwnAddresses.IsLoopback(member.Address))
                .Select(member => member.MachineAddress),
        ];
        return absent.Length <= intended.Length ? [] : [.. absent.Where(peer => !expand(peer).Intersect(intended).Any())];
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (self.Peers.Count > 0)
        {
            // Wait until this node listens. If --peers lists it under an alias, an earlier probe would find that entry absent.
            var listening = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            host.ApplicationStarted.Register(listening.SetResult);
            await listening.Task.WaitAsync(stoppingToken);
            await loop.RunAsync("look for its peers", Interval, CheckAsync, stoppingToken);
        }
    }

    private static string DescribeRunning(string peer) =>
        $"{peer} is running, and 'jobnode status' there says what it is waiting for.";

    private string? Describe(string[] absent)
    {
        if (absent.Length == 0)
        {
            return null;
        }

        (string verb, string pronoun) = absent.Length == 1 ? ("is", "it") : ("are", "them");
        return $"{HumanFormat.List(absent, MaxNames)} {verb} not in the cluster, so only this node's disk holds the jobs. "
            + $"{_cause ?? PeerDiagnosis.StartThem} To run alone, remove {pronoun} from --peers.";
    }

    private async Task CheckAsync(CancellationToken token)
    {
        if (!IsNeeded)
        {
            _absent = null;
            return;
        }

        string[] absent = FindAbsent();
        if (voters.IsSoleVoter)
        {
            // The probes may take a second, for which the warning should not wait.
            _absent = absent;
        }

        await foreach (var probe in Task.WhenEach(absent.Select(async peer => (peer, await greeter.ProbeAsync(peer, token)))))
        {
            (string peer, GreetReply? reply) = await probe;
            _answered[peer] = reply?.Node;
            if (reply?.Node == directory.NodeId)
            {
                // This entry is an alias of this node. Drop it from the warning now, since other probes may take seconds to time
                // out.
                _absent = _absent?.Except([peer]).ToArray();
            }
        }

        absent = FindAbsent();
        _absent = absent;
        _running = absent.FirstOrDefault(peer => _answered.GetValueOrDefault(peer) is not null);
        _cause = _running is { } running
            ? DescribeRunning(running)
            : await diagnosis.FindCauseAsync([.. absent.Take(MaxNames)], token);
    }

    /// <summary>Returns the entries in <c>--peers</c> that match no member. A member that is down does not count as absent while
    /// the leader lists it, because the status already reports it as unreachable.</summary>
    private string[] FindAbsent()
    {
        Member[] members = [.. (monitor.ReadFullReport() ?? reports.ReadCached())?.Members ?? []];
        HashSet<string> ids = [directory.NodeId, .. members.Select(member => member.Id)];
        HashSet<string> addresses = [self.Cluster, .. members.Select(member => member.Address)];
        string[] absent = [.. self.Peers.Except(addresses).Where(peer => !IsAlias(peer))];
        return ExceptOnLoopback(absent, members.Where(member => member.Id != directory.NodeId), names.Expand);

        // A worker behind a firewall does not answer, but its name may resolve to the address that it advertises.
        bool IsAlias(string peer) =>
            (_answered.GetValueOrDefault(peer) is { } id && ids.Contains(id)) || addresses.Overlaps(names.Expand(peer));
    }
}
