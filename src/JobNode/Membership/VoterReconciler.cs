using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Membership.Legacy;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership;

/// <summary>
/// Keeps three voters while this node is the leader, or five if there are enough nodes: removes voters that are leaving, have
/// lost their disk or have been silent for too long, and promotes workers. Makes one change at a time, and commits each before
/// the next.
/// </summary>
internal sealed partial class VoterReconciler(
    RaftNode raft,
    VoterSet voters,
    RaftLog log,
    ClusterNetwork network,
    LeaderDiscovery discovery,
    ClusterMonitor monitor,
    DataDirectory directory,
    NodeOptions options,
    Proposer proposer,
    TimeProvider time,
    ILogger<VoterReconciler> logger) : ILeaderService
{
    /// <summary>After so many failed attempts to give a node a vote, the others get their turn.</summary>
    private const int AttemptsPerTurn = 3;

    private static readonly TimeSpan ReconcileInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan AdmissionTimeout = TimeSpan.FromSeconds(20);

    /// <summary>Ids of the nodes that have answered that they take part in raft. Their last reports may be older.</summary>
    private readonly HashSet<string> _admitted = [];

    /// <summary>Failed attempts since the last node got a vote, by node id.</summary>
    private readonly Dictionary<string, int> _failures = [];

    /// <summary>Looks for a change that is needed, again and again, as long as this node leads.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        while (true)
        {
            await Task.Delay(ReconcileInterval, time, leading);
            await ReconcileAsync(leading);
            await GreetIfVoterUnreachableAsync();
        }
    }

    /// <summary>Returns the next change, or null if none is needed. The founders include the nodes that have just been admitted:
    /// although they have reported that they have no log, they did not lose one.</summary>
    internal static Change? Plan(
        IReadOnlyCollection<string> voters,
        IReadOnlyCollection<string> bootstrapIds,
        IReadOnlyCollection<NodeInfo> nodes,
        string self,
        TimeSpan replaceAfter,
        IReadOnlyDictionary<string, int>? failures = null)
    {
        NodeInfo? Find(string name) => nodes.FirstOrDefault(node => VoterName.Of(node.Member) == name);

        Member[] known = [.. voters.Select(Find).OfType<NodeInfo>().Select(voter => voter.Member)];
        NodeInfo[] eligible = [.. nodes.Where(node => node.IsEligibleVoter && LogProtocol.MayJoin(node.Member, known))];
        int target = eligible.Length >= RaftSettings.MaxVoters ? RaftSettings.MaxVoters : RaftSettings.BootstrapVoters;
        NodeInfo? candidate = eligible
            .Where(node => !voters.Contains(VoterName.Of(node.Member)))
            .OrderBy(node => (failures?.GetValueOrDefault(node.Member.Id) ?? 0) / AttemptsPerTurn)
            .ThenBy(node => voters.Count(voter => Find(voter)?.Member.Zone == node.Member.Zone))
            .ThenBy(node => node.Member.Address, StringComparer.Ordinal)
            .FirstOrDefault();

        // For example, three voters can lose one, but five of which two are silent cannot.
        int surviving = voters.Count(voter => !(Find(voter)?.SinceHeartbeat > replaceAfter));
        bool isSaferWithoutDead = surviving / 2 < voters.Count / 2;
        foreach (string voter in voters.Where(voter => voter != self))
        {
            if (Find(voter) is not { } node)
            {
                continue;
            }

            // A voter may lose power before it has saved that it is one. If its address belongs to another node by now, a new
            // leader knows only its name.
            bool isReplaced = node.IsUnreachable
                ? nodes.Any(other => !other.IsUnreachable && other.Member.AwaitsAdmission
                    && (other.Member.Address == node.Member.Address || node.Member.Address == voter))
                : node.Member.AwaitsAdmission && !bootstrapIds.Contains(node.Member.Id);
            string? reason = isReplaced ? "it came back without its log"
                : node is { IsUnreachable: false, Member.IsLeaving: true } ? "it is leaving"
                : node.SinceHeartbeat > replaceAfter && (candidate is not null || isSaferWithoutDead)
                    ? $"it was silent for {node.SinceHeartbeat.TotalSeconds:0} seconds"
                : null;
            if (reason is not null)
            {
                return new Change(node.Member, reason);
            }
        }

        return voters.Count < target && candidate is not null ? new Change(candidate.Member, RemovalReason: null) : null;
    }

    private Change? Plan() => Plan(
        voters.Names, [.. directory.BootstrapIds, .. _admitted], monitor.Nodes, voters.Self, options.ReplaceAfter, _failures);

    private async Task ReconcileAsync(CancellationToken leading)
    {
        if (Plan() is not { } change || raft.IsChangingVoters)
        {
            return;
        }

        // A change has no timeout. A transfer ends if it stalls, and an entry is committed unless leadership ends.
        string address = change.Node.Address;
        try
        {
            if (change.RemovalReason is { } reason)
            {
                LogRemoval(logger, address, reason);
                await raft.RemoveVoterAsync(VoterName.Of(change.Node), leading);
            }
            else
            {
                await AddAsync(change.Node, leading);
            }
        }
        catch (Exception error) when (error is OperationCanceledException or LeaderLostException
            || RaftNode.IsRaftError(error) || ClusterNetwork.IsTransportError(error))
        {
            // The next round, or the next leader, will see whether the change took effect.
            LogNotChanged(logger, address, (error as RpcException)?.Status.Detail ?? error.Message);
        }
        finally
        {
            voters.Learner = null;
        }
    }

    private async Task AddAsync(Member node, CancellationToken leading)
    {
        // The attempt counts as failed until it has succeeded.
        _failures[node.Id] = _failures.GetValueOrDefault(node.Id) + 1;
        voters.Learner = VoterName.Of(node);
        await AdmitAsync(node, leading);

        // DotNext considers a node caught up only if it has an entry of this leader's term.
        await proposer.ProposeAsync([], leading);
        if (await CatchUpAndAddAsync(node, leading))
        {
            _failures.Clear();
            return;
        }

        LogNotAdded(logger, node.Address);
        if (raft.IsTermBehind)
        {
            // The node rejects this leader, and DotNext ignores the term of a node without a vote. An election raises ours.
            await raft.ResignAsync(leading);
        }
    }

    /// <summary>Catching up may take hours. A removal cannot wait for that: the majority may depend on it.</summary>
    private async Task<bool> CatchUpAndAddAsync(Member node, CancellationToken leading)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(leading);
        Task<bool> adding = raft.AddVoterAsync(new Uri(node.VoterName), end.Token);
        while (await Task.WhenAny(adding, Task.Delay(ReconcileInterval, time, CancellationToken.None)) != adding)
        {
            await (Plan() is { RemovalReason: not null } ? end.CancelAsync() : GreetIfVoterUnreachableAsync());
        }

        return await adding;
    }

    /// <summary>Greets the others if a voter is silent. If all of them have moved while it could not be reached, it does not know
    /// where they are.</summary>
    private async Task GreetIfVoterUnreachableAsync()
    {
        if (monitor.Nodes.Any(node => node.IsUnreachable && node.Member.IsVoter))
        {
            await Task.WhenAll(discovery.GreetOthers(CancellationToken.None));
        }
    }

    /// <summary>Lets an empty node take part in raft.</summary>
    private async Task AdmitAsync(Member node, CancellationToken token)
    {
        if (!node.AwaitsAdmission)
        {
            return;
        }

        var request = new AdmitRequest
        {
            ClusterId = log.ClusterId,
            Voters = { voters.Uris.Select(voter => voter.ToString()) },
        };
        using var end = new TimeoutTokenSource(AdmissionTimeout, time, token);
        try
        {
            await network.ClientOf(node.Address).AdmitAsync(request, cancellationToken: end.Token);
            _admitted.Add(node.Id);
        }
        catch (RpcException error) when (error.StatusCode == StatusCode.Unimplemented)
        {
            await LegacyAdmission.SendAsync(monitor, VoterName.Of(node), log.ClusterId, time, end.Token);
        }
    }

    [LoggerMessage(1, LogLevel.Information, "{Address} loses its vote, because {Reason}", EventName = "LogRemoval")]
    private static partial void LogRemoval(ILogger logger, string address, string reason);

    [LoggerMessage(2, LogLevel.Warning, "{Address} has not caught up with the log, so it is not a voter yet; trying again",
        EventName = "LogNotAdded")]
    private static partial void LogNotAdded(ILogger logger, string address);

    [LoggerMessage(3, LogLevel.Warning, "Changing the membership of {Address} failed: {Why}; trying again",
        EventName = "LogNotChanged")]
    private static partial void LogNotChanged(ILogger logger, string address, string why);

    /// <summary>Takes the vote of a node for this reason, or gives it one if there is none.</summary>
    internal sealed record Change(Member Node, string? RemovalReason);
}
