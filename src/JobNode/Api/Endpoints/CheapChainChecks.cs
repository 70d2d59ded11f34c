using Google.Protobuf;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Spot-checks the results of <see cref="CheapChains"/> before they enter the log. Another node, the witness, recomputes them,
/// and a third decides a dispute. Without those, the reference implementation on this node stands in. It can convict only this
/// node, because a faulty machine may repeat its mistake, and would then quarantine all the others.
/// </summary>
internal sealed partial class CheapChainChecks(
    ClusterMonitor monitor,
    ClusterNetwork network,
    CommandRouter router,
    DataDirectory directory,
    NodeAddress self,
    TimeProvider time,
    ILogger<CheapChainChecks> logger)
{
    private const int MaxWitnesses = 4;

    /// <summary>An enqueue waits for its check, so after a timeout no witness is asked for this long.</summary>
    private static readonly TimeSpan Backoff = TimeSpan.FromSeconds(30);

    /// <summary>The time at which witnesses may be asked again, in ticks of monotonic time.</summary>
    private long _backoffEnd;

    /// <summary>Quarantines the node that is found to be wrong, if any.</summary>
    /// <returns>Whether the results may be stored.</returns>
    public async Task<bool> CheckAsync(IReadOnlyList<Job> sample)
    {
        ByteString[] own = [.. sample.Select(chain => chain.Result)];
        Answer? dissent = null;
        foreach (Member witness in ChooseWitnesses())
        {
            Answer? answer = await AskAsync(witness, sample);
            if (answer is null)
            {
                continue;
            }

            if (answer.Results.SequenceEqual(own))
            {
                if (dissent is not null)
                {
                    await QuarantineAsync(dissent.By.Id, dissent.By.Address, $"{self.Api} and {witness.ApiAddress} agree on");
                }

                return true;
            }

            if (dissent is not null && answer.Results.SequenceEqual(dissent.Results))
            {
                await QuarantineAsync(
                    directory.NodeId, self.Cluster, $"{dissent.By.ApiAddress} and {witness.ApiAddress} agree on");
                return false;
            }

            dissent = answer;
        }

        if (!sample.Select(ComputeReference).SequenceEqual(own))
        {
            await QuarantineAsync(directory.NodeId, self.Cluster, "its reference implementation computes");
            return false;
        }

        return dissent is null;
    }

    private static ByteString ComputeReference(Job chain)
    {
        var function = HashFunction.Of(chain.Hash);
        Span<ulong> words = stackalloc ulong[HashFunction.StateWords];
        function.ReadWords(chain.Digest.Span, words);
        function.Advance(words, (int)chain.Iterations - 1);
        Digest512 result = default;
        function.WriteDigest(words, result.Bytes);
        return result.ToBytes();
    }

    /// <summary>Every node knows the voters. A leader that is the only one asks its workers.</summary>
    private IEnumerable<Member> ChooseWitnesses()
    {
        Member[] nodes = [.. monitor.Report?.Members.Where(IsWitness) ?? []];
        if (nodes.Length == 0)
        {
            nodes = [.. monitor.Nodes.Where(node => node.IsConnected).Select(node => node.Member).Where(IsWitness)];
        }

        Random.Shared.Shuffle(nodes);
        return nodes.Take(MaxWitnesses);

        bool IsWitness(Member node) =>
            node is { IsUnreachable: false, Quarantine: "", Id.Length: > 0 } && node.Id != directory.NodeId;
    }

    /// <returns>Null if the witness is unreachable, or too old.</returns>
    private async Task<Answer?> AskAsync(Member witness, IReadOnlyList<Job> sample)
    {
        if (time.GetElapsedTime(0).Ticks < Volatile.Read(ref _backoffEnd))
        {
            return null;
        }

        using TimeoutTokenSource timeout = network.CreateCallTimeout(CancellationToken.None);
        try
        {
            RecomputeReply reply = await network.ClientOf(witness.Address)
                .RecomputeAsync(new RecomputeRequest { Chains = { sample } }, cancellationToken: timeout.Token);
            return new Answer(witness, reply.Results);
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

    private async Task QuarantineAsync(string node, string address, string evidence)
    {
        string reason = $"Its result for a short job was wrong: {evidence} another.";
        var command = new Command { Quarantine = new Quarantine { Node = node, Reason = reason } };
        try
        {
            Outcome outcome = await router.SendAsync(command, CancellationToken.None);
            if (outcome.Code == Code.Ok)
            {
                LogFaulty(logger, address, reason);
            }
        }
        catch (NoQuorumException)
        {
            // The wrong result is discarded all the same, and the node's next one repeats the attempt.
        }
    }

    [LoggerMessage(1, LogLevel.Error, "{Address} computed a wrong result and is quarantined. {Reason}",
        EventName = "LogFaulty")]
    private static partial void LogFaulty(ILogger logger, string address, string reason);

    private sealed record Answer(Member By, IReadOnlyList<ByteString> Results);
}
