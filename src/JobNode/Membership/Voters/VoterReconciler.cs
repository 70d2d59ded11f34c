using System.Collections.Immutable;
using Grpc.Core;
using JobNode.Client.Runtime;
using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Voters;

/// <summary>
/// Runs on the leader, and carries out the changes that <see cref="VoterPlanner"/> chooses. Membership changes one node at a
/// time: each change commits before the next one starts. No other code changes the voters: DotNext rejects concurrent changes,
/// and after an abandoned one, it would derive the next from an outdated configuration.
/// </summary>
internal sealed partial class VoterReconciler(
    RaftNode raft,
    VoterSet voters,
    RaftLog log,
    ReplicatedJobs jobs,
    ClusterNetwork network,
    LeaderDiscovery discovery,
    ClusterView view,
    ClusterMonitor monitor,
    StoppedPartner partner,
    NameLookups names,
    DataDirectory directory,
    EffectiveSettings settings,
    Proposer proposer,
    TimeProvider time,
    ILogger<VoterReconciler> logger) : ILeaderService
{
    private static readonly TimeSpan ReconcileInterval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan PreparationTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan SlowFailure = TimeSpan.FromSeconds(5);

    /// <summary>How long a change may take to come into effect before that is reported.</summary>
    private static readonly TimeSpan ChangeTimeout = TimeSpan.FromSeconds(10);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>The names of the voters that callers of <see cref="RemoveAsync"/> are waiting for, once per caller.</summary>
    private ImmutableList<string> _unwanted = [];

    /// <summary>The addresses of the voters that this node has removed although nobody asked for it. They may return.</summary>
    public ImmutableHashSet<string> Replaced { get; private set; } = [];

    public async Task RunAsync(CancellationToken leading)
    {
        monitor.FailedPromotions = [];
        while (true)
        {
            await Task.Delay(ReconcileInterval, time, leading);
            partner.ForgetIfBack(view.Nodes);
            await WaitForPreviousChangeAsync(leading);
            if (await ReconcileAsync(superseded: null, leading) is { } superseded)
            {
                // Until that voter is removed, the quorum needs one more node, so the removal follows at once.
                await WaitForPreviousChangeAsync(leading);
                await ReconcileAsync(superseded, leading);
            }

            await GreetIfVoterUnreachableAsync();
        }
    }

    /// <summary>Has a node removed from the voters, if it is one, and waits until that is committed.</summary>
    /// <returns>Whether that finished in time. If not, the removal may still have begun.</returns>
    /// <exception cref="LeaderLostException">The removal must be requested from the next leader.</exception>
    public async Task<bool> RemoveAsync(string name, CancellationToken token)
    {
        CancellationToken leading = raft.LeadershipToken;
        ImmutableInterlocked.Update(ref _unwanted, names => names.Add(name));
        try
        {
            await WaitUntilAsync(() => !voters.Contains(name) || leading.IsCancellationRequested, token);
            bool isRemoved = !voters.Contains(name);
            if (!isRemoved && leading.IsCancellationRequested)
            {
                throw new LeaderLostException(mayBeLogged: true);
            }

            return isRemoved;
        }
        finally
        {
            ImmutableInterlocked.Update(ref _unwanted, names => names.Remove(name));
        }
    }

    private VoterPlanner CreatePlanner(string? superseded) => new(
        voters.Names, view.Nodes, voters.Self, settings.Current.ReplaceAfter)
    {
        Superseded = superseded,
        BootstrapIds = [.. directory.BootstrapIds],
        Failures = monitor.FailedPromotions,
        Unwanted = _unwanted,
        Unresponsive = [.. voters.Names.Where(raft.IsUnavailable)],
        QueueBytes = jobs.Read(tables => tables.Footprint.Bytes),
    };

    /// <summary>Waits until the last configuration entry is applied, and DotNext has adopted it.</summary>
    private async Task WaitForPreviousChangeAsync(CancellationToken leading)
    {
        while (!await WaitUntilAsync(() => !log.IsChangingVoters, leading))
        {
            LogNotCommitted(logger);
        }

        // DotNext adopts it in a background loop that ends on any error. Only a restart gives it a new one.
        if (!await WaitUntilAsync(() => raft.HasAdoptedVoters, leading))
        {
            throw new TimeoutException("raft has not adopted the list of voters");
        }
    }

    /// <returns>Whether the condition came true within <see cref="ChangeTimeout"/>.</returns>
    private async Task<bool> WaitUntilAsync(Func<bool> isDone, CancellationToken token)
    {
        // The loop counts polls rather than time, which also passes while the process is suspended.
        for (double polls = ChangeTimeout / PollInterval; polls > 0 && !isDone(); polls--)
        {
            await Task.Delay(PollInterval, time, token);
        }

        return isDone();
    }

    /// <returns>The name of the voter whose successor has been promoted, or null.</returns>
    private async Task<string?> ReconcileAsync(string? superseded, CancellationToken leading)
    {
        VoterPlanner planner = CreatePlanner(superseded);
        if (planner.Plan() is not { } change)
        {
            monitor.FailedPromotions = [];
            return null;
        }

        // No timeout is needed: a stalled catch-up aborts itself, and the entry commits unless leadership is lost.
        Member node = change.Node;
        long startedAt = time.GetTimestamp();
        try
        {
            if (change.RemovalReason is { } reason)
            {
                LogRemoval(logger, node.Address, reason);
                bool isRequested = node.IsLeaving || _unwanted.Contains(VoterName.Of(node));
                Replaced = isRequested ? Replaced.Remove(node.Address) : Replaced.Add(node.Address);
                partner.OnRemoving(node);
                await raft.RemoveVoterAsync(VoterName.Of(node), leading);
                return null;
            }

            bool isPromoted = await AddAsync(node, isReplacement: planner.LostVoter is not null, leading);
            return isPromoted ? planner.LostVoter : null;
        }
        catch (Exception error) when (error is OperationCanceledException or LeaderLostException
            || RaftNode.IsRaftError(error) || ClusterNetwork.IsTransportError(error))
        {
            // The next round, or the next leader, will see whether the change took effect.
            if (change.RemovalReason is null && error is RpcException failure)
            {
                OnPreparationFailed(node, startedAt, failure);
            }
            else
            {
                LogNotChanged(logger, node.Address, ClusterNetwork.ReasonOf(error));
            }

            return null;
        }
        finally
        {
            voters.Learner = null;
        }
    }

    /// <summary>A preparation is retried in every round, so only a new reason is logged.</summary>
    private void OnPreparationFailed(Member node, long startedAt, RpcException failure)
    {
        // A call to another machine's loopback address may reach the leader itself, whose refusal would mislead.
        string? cause = node.LoopbackProblem.Length > 0 ? "its cluster port is on loopback." : names.FindProblem(node.Address);
        string reason = cause ?? DescribePreparationFailure(node, failure.Status);
        if (reason != monitor.FailedPromotions.GetValueOrDefault(node.Id)?.Reason)
        {
            LogNotChanged(logger, node.Address, cause?.TrimEnd('.') ?? ClusterNetwork.ReasonOf(failure));
        }

        RecordFailure(node, startedAt, reason);
    }

    private static string DescribePreparationFailure(Member node, Status status) =>
        status.StatusCode == StatusCode.FailedPrecondition
            ? $"{status.Detail.TrimEnd('.')}."
            : $"it does not answer the leader's calls. Check that {node.Address} is its address and is open, and check its disk.";

    /// <summary>Counts a failed promotion. After <see cref="VoterPlanner.AttemptsPerTurn"/> failures, the planner prefers other
    /// workers. A slow failure counts as that many, so that retries do not hold up a worker that would succeed.</summary>
    private void RecordFailure(Member node, long startedAt, string reason)
    {
        int attempts = monitor.FailedPromotions.GetValueOrDefault(node.Id)?.Attempts ?? 0;
        attempts += time.GetElapsedTime(startedAt) > SlowFailure ? VoterPlanner.AttemptsPerTurn : 1;
        monitor.FailedPromotions = monitor.FailedPromotions.SetItem(node.Id, new FailedPromotion(attempts, reason));
    }

    /// <returns>Whether the node is a voter now.</returns>
    private async Task<bool> AddAsync(Member node, bool isReplacement, CancellationToken leading)
    {
        if (node.AwaitsPreparation)
        {
            // Only start raft on the node now, and promote it in a later round, once its heartbeat no longer reports an empty
            // log. A voter that reported one would be removed for having lost its data.
            await PrepareForPromotionAsync(node, leading);
            return false;
        }

        voters.Learner = VoterName.Of(node);

        // DotNext considers a node caught up only if it has an entry of this leader's term.
        await proposer.ProposeAsync([], leading);
        long startedAt = time.GetTimestamp();
        if (await CatchUpAndAddAsync(node, isReplacement, leading))
        {
            monitor.FailedPromotions = monitor.FailedPromotions.Remove(node.Id);
            return true;
        }

        LogNotAdded(logger, node.Address);
        string reason = $"it does not catch up with the log. Check its disk, and that {node.Address} is open to the leader.";
        RecordFailure(node, startedAt, reason);
        if (raft.IsTermBehind)
        {
            // The node rejects our stale term, and DotNext ignores the terms of non-voters. Force an election to raise ours.
            await raft.ResignAsync(leading);
        }

        return false;
    }

    /// <summary>Catching up can take hours, so it is aborted if a removal becomes necessary: the quorum may depend on that. It is
    /// also aborted if the voter that was to be replaced has recovered.</summary>
    private async Task<bool> CatchUpAndAddAsync(Member node, bool isReplacement, CancellationToken leading)
    {
        using var cts = CancellationTokenSource.CreateLinkedTokenSource(leading);
        Task<bool> adding = raft.AddVoterAsync(new Uri(node.VoterName), cts.Token);
        while (await Task.WhenAny(adding, Task.Delay(ReconcileInterval, time, CancellationToken.None)) != adding)
        {
            VoterPlanner planner = CreatePlanner(superseded: null);
            if (planner.Plan() is { RemovalReason: not null } || (isReplacement && planner.LostVoter is null))
            {
                await cts.CancelAsync();
            }
            else
            {
                await GreetIfVoterUnreachableAsync();
            }
        }

        return await adding;
    }

    /// <summary>Greets the other voters and peers while a voter is unreachable. If all other nodes changed their addresses while
    /// that voter was partitioned, it cannot call them, and learns the leader's new address from this greeting.</summary>
    private async Task GreetIfVoterUnreachableAsync()
    {
        if (view.Nodes.Any(node => node.IsUnreachable && node.Member.IsVoter))
        {
            await discovery.GreetOthersAsync(CancellationToken.None);
        }
    }

    /// <summary>Starts raft on an empty node, so that it can catch up.</summary>
    private async Task PrepareForPromotionAsync(Member node, CancellationToken token)
    {
        VoterConfiguration configuration = voters.Configuration;
        var request = new AdmitRequest
        {
            ClusterId = log.ClusterId,
            Voters = { configuration.Uris.Select(voter => voter.ToString()) },
            Version = configuration.Version,
        };
        using var timeout = new TimeoutTokenSource(PreparationTimeout, time, token);
        await network.ClientOf(node.Address).AdmitAsync(request, cancellationToken: timeout.Token);
    }

    [LoggerMessage(1, LogLevel.Information, "Removing voter {Address}, because {Reason}", EventName = "LogRemoval")]
    private static partial void LogRemoval(ILogger logger, string address, string reason);

    [LoggerMessage(2, LogLevel.Warning, "{Address} has not caught up with the log, so it is not a voter yet; retrying",
        EventName = "LogNotAdded")]
    private static partial void LogNotAdded(ILogger logger, string address);

    [LoggerMessage(3, LogLevel.Warning, "Changing the membership of {Address} failed: {Why}; retrying",
        EventName = "LogNotChanged")]
    private static partial void LogNotChanged(ILogger logger, string address, string why);

    [LoggerMessage(4, LogLevel.Warning,
        "The last membership change is not committed yet, so no other can start. 'jobnode status' shows which voters are behind",
        EventName = "LogNotCommitted")]
    private static partial void LogNotCommitted(ILogger logger);
}
