using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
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
internal sealed class CheapChains(
    MessageLanes lanes, VoterSet voters, ClusterMonitor monitor, DataDirectory directory, NodeOptions options)
{
    /// <summary>About 8 µs of hashing. Scheduling a job and logging its result take about 20.</summary>
    public const int MaxIterations = 32;

    /// <summary>Puts the results into the rows. Consecutive jobs with the same function and count share the lanes.</summary>
    public void TryFinish(ReadOnlySpan<NewJob> jobs, Span<JobRow> rows)
    {
        for (int first = 0, end = 0; first < jobs.Length; first = end)
        {
            Job settings = jobs[first].Settings;
            while (end < jobs.Length && jobs[end].Settings is var next
                && (next.Hash, next.Iterations) == (settings.Hash, settings.Iterations))
            {
                end++;
            }

            if (settings.Iterations is > 1 and <= MaxIterations
                && options.Threads != 0
                && voters.Supports(LogProtocol.CheapChains))
            {
                Finish(jobs[first..end], rows[first..end]);
            }
        }
    }

    private void Finish(ReadOnlySpan<NewJob> jobs, Span<JobRow> rows)
    {
        Span<Digest512> digests = stackalloc Digest512[jobs.Length];
        for (int i = 0; i < jobs.Length; i++)
        {
            digests[i] = jobs[i].Digest;
        }

        var function = HashFunction.Of(jobs[0].Settings.Hash);
        for (ulong done = 1; done < jobs[0].Settings.Iterations; done++)
        {
            lanes.PlanOf(function).HashEach<Digest512>(digests, function.DigestBytes, WriteDigest, digests);
        }

        for (int i = 0; i < jobs.Length; i++)
        {
            if (!jobs[i].Settings.HasProof && !IsSampled())
            {
                rows[i] = rows[i] with { Result = digests[i] };
                jobs[i].Settings.ComputedBy = directory.NodeId;
            }
        }

        static int WriteDigest(Digest512 digest, Span<byte> message)
        {
            digest.Bytes[..message.Length].CopyTo(message);
            return message.Length;
        }
    }

    /// <summary>Only scheduled jobs get spot checks, so the fraction to check is left to the scheduler. It needs two nodes.
    /// </summary>
    private bool IsSampled() => monitor.Report?.Totals?.Alive != 1 && Random.Shared.NextDouble() < options.VerifyShare;
}
