using JobNode.Client.Runtime;
using JobNode.Forwarding;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Api.Enqueuing;

/// <summary>
/// Spot-checks the results of <see cref="CheapChains"/> before they enter the log. Another node, the witness, recomputes them,
/// and any result that it does not confirm becomes a <see cref="Dispute"/>.
/// </summary>
internal sealed partial class CheapChainChecks(
    ClusterView view,
    ClusterNetwork network,
    CommandRouter router,
    DataDirectory directory,
    OwnAddresses self,
    TimeProvider time,
    ILogger<CheapChainChecks> logger)
{
    private const int MaxWitnesses = 4;

    /// <summary>An enqueue waits for its check, so after a timeout no witness is asked for this long.</summary>
    private static readonly TimeSpan Backoff = TimeSpan.FromSeconds(30);

    /// <summary>The time at which witnesses may be asked again, in ticks of monotonic time.</summary>
    private long _backoffEnd;

    /// <summary>Quarantines the nodes that are found to be wrong, if any.</summary>
    /// <returns>Whether the results may be stored.</returns>
    public async Task<bool> CheckAsync(IReadOnlyList<Job> sample)
    {
        var me = new Member { Id = directory.NodeId, Address = self.Cluster, ApiAddress = self.Api };
        Answer[]? answers = null;
        foreach (Member witness in ChooseWitnesses())
        {
            answers ??= await AskAsync(witness, sample);
        }

        Ruling[] rulings =
        [
            .. sample
                .Select((chain, i) => new Dispute(
                    "a short job",
                    new ChainPiece(Digest512.From(chain.Digest.Span), Done: 1, chain.Iterations, chain.Hash),
                    Result: new Answer(me, Digest512.From(chain.Result.Span), IsLocal: true),
                    Witness: answers?[i]))
                .Where(dispute => dispute.Witness?.Digest != dispute.Result.Digest)
                .Select(dispute => dispute.Settle(dispute.Recompute())),
        ];
        foreach ((Member node, string reason) in rulings
            .SelectMany(ruling => ruling.Faulty.Select(node => (Node: node, ruling.Reason)))
            .DistinctBy(faulty => faulty.Node.Id))
        {
            await QuarantineAsync(node, reason);
        }

        return Array.TrueForAll(rulings, ruling => ruling.IsConfirmed);
    }

    /// <summary>
    /// Picks random nodes to ask from the leader's report, which lists the voters on every node. If it has no suitable one, as on
    /// a sole voter, the leader falls back to its connected workers.
    /// </summary>
    private IEnumerable<Member> ChooseWitnesses()
    {
        Member[] nodes = [.. view.Report?.Members.Where(IsWitness) ?? []];
        if (nodes.Length == 0)
        {
            nodes = [.. view.Nodes.Where(node => node.IsConnected).Select(node => node.Member).Where(IsWitness)];
        }

        Random.Shared.Shuffle(nodes);
        return nodes.Take(MaxWitnesses);

        bool IsWitness(Member node) =>
            node is { IsUnreachable: false, Quarantine: "", Id.Length: > 0 } && node.Id != directory.NodeId;
    }

    /// <returns>Null if the witness is unreachable or too old, or its reply is malformed.</returns>
    private async Task<Answer[]?> AskAsync(Member witness, IReadOnlyList<Job> sample)
    {
        if (time.GetElapsedTime(0).Ticks < Volatile.Read(ref _backoffEnd))
        {
            return null;
        }

        using TimeoutTokenSource timeout = network.CreateCallTimeout(CancellationToken.None);
        try
        {
            var request = new RecomputeRequest { Chains = { sample } };
            RecomputeReply reply = await network.CallAsync(
                witness.Address,
                rpc => rpc.RecomputeAsync(request, cancellationToken: timeout.Token).ResponseAsync,
                acceptsComputeOnly: true);
            if (reply.Results.Count != sample.Count || reply.Results.Any(result => result.Length != Digest512.SizeBytes))
            {
                return null;
            }

            return [.. reply.Results.Select(result => new Answer(witness, Digest512.From(result.Span), IsLocal: false))];
        }
        catch (Exception error) when (error is OperationCanceledException || ClusterNetwork.IsTransportError(error))
        {
            if (timeout.IsCancellationRequested)
            {
                Volatile.Write(ref _backoffEnd, (time.GetElapsedTime(0) + Backoff).Ticks);
            }

            return null;
        }
    }

    private async Task QuarantineAsync(Member node, string reason)
    {
        var command = new Command { Quarantine = new Quarantine { Node = node.Id, Reason = reason } };
        try
        {
            Outcome outcome = await router.SendAsync(command, CancellationToken.None);
            if (outcome.Code == Code.Ok)
            {
                LogFaulty(logger, node.Address, reason);
            }
        }
        catch (NoQuorumException)
        {
            // The quarantine may not have been committed. The wrong result is discarded anyway, and the next one that is detected
            // triggers another attempt.
        }
    }

    [LoggerMessage(1, LogLevel.Error, "{Address} computed a wrong result and is quarantined. {Reason}",
        EventName = "LogFaulty")]
    private static partial void LogFaulty(ILogger logger, string address, string reason);
}
