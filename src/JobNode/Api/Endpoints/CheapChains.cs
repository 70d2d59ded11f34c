using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Finishes a chain on the node that receives it, if that is cheaper than scheduling it. The job enters the log with its result,
/// which the state machine ignores if the job must be paused or this node is quarantined.
/// </summary>
internal sealed class CheapChains(VoterSet voters, ClusterMonitor monitor, DataDirectory directory, NodeOptions options)
{
    /// <summary>About 8 µs of hashing. Scheduling a job and logging its result take about 20.</summary>
    public const int MaxIterations = 32;

    public void TryFinish(Job job)
    {
        if (job is not { Iterations: > 1 and <= MaxIterations, HasProof: false }
            || options.Threads == 0
            || !voters.Supports(LogProtocol.CheapChains)
            || IsSampled())
        {
            return;
        }

        var function = HashFunction.Of(job.Hash);
        var digest = Digest512.From(job.Digest.Span);
        for (ulong done = 1; done < job.Iterations; done++)
        {
            digest = function.Hash(digest.Bytes[..function.DigestBytes]);
        }

        (job.Result, job.ComputedBy) = (digest.ToBytes(), directory.NodeId);
    }

    /// <summary>Only scheduled jobs get spot checks, so the fraction to check is left to the scheduler. It needs two nodes.
    /// </summary>
    private bool IsSampled() => monitor.Report?.Totals?.Alive != 1 && Random.Shared.NextDouble() < options.VerifyShare;
}
