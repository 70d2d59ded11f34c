using Grpc.Core;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Finishes a chain on the node that receives it, if that is cheaper than scheduling it. The job enters the log with its result,
/// which the state machine ignores if the job must be paused or this node is quarantined.
/// </summary>
internal sealed class CheapChains(
    MessageLanes lanes,
    KernelCatalog kernel,
    VoterSet voters,
    ClusterMonitor monitor,
    NodeOptions options)
{
    /// <summary>About 8 µs of hashing. Scheduling a job and logging its result take about 20.</summary>
    public const int MaxIterations = 32;

    private long _iterations;

    /// <summary>The iterations computed so far, including those for the spot checks of other nodes.</summary>
    public long Iterations => Interlocked.Read(ref _iterations);

    /// <summary>Puts the results into the rows. Consecutive jobs with the same function and count share the lanes.</summary>
    public void TryFinish(ReadOnlySpan<NewJob> jobs, Span<JobRow> rows)
    {
        for (int first = 0, end = 0; first < jobs.Length; first = end)
        {
            JobSettings settings = jobs[first].Settings;
            while (end < jobs.Length && jobs[end].Settings is var next
                && (next.Hash, next.Iterations, next.HasProof) == (settings.Hash, settings.Iterations, settings.HasProof))
            {
                end++;
            }

            if (settings is { Iterations: > 1 and <= MaxIterations, HasProof: false }
                && options.Threads != 0
                && voters.Supports(LogProtocol.CheapChains))
            {
                Finish(jobs[first..end], rows[first..end]);
            }
        }
    }

    /// <summary>Picks the finished jobs that get a spot check (<c>--verify</c>), which takes a second node.</summary>
    /// <returns>Their chains and results; null if there are none.</returns>
    public List<Job>? Sample(ReadOnlySpan<NewJob> jobs, ReadOnlySpan<JobRow> rows)
    {
        if (monitor.Report?.Totals?.Alive == 1)
        {
            return null;
        }

        List<Job>? sample = null;
        for (int i = 0; i < jobs.Length; i++)
        {
            if (rows[i].HasResult && Random.Shared.NextDouble() < options.VerifyShare)
            {
                var chain = new Job { Hash = jobs[i].Settings.Hash, Iterations = jobs[i].Settings.Iterations };
                rows[i].CopyTo(chain);
                sample ??= [];
                sample.Add(chain);
            }
        }

        return sample;
    }

    /// <summary>Serves another node's spot check.</summary>
    public RecomputeReply Recompute(RecomputeRequest request)
    {
        var reply = new RecomputeReply();
        foreach (Job chain in request.Chains)
        {
            if (chain is not { Iterations: > 1 and <= MaxIterations, Digest.Length: Digest512.SizeBytes }
                || !Enum.IsDefined(chain.Hash))
            {
                throw new RpcException(new(StatusCode.InvalidArgument, "This is not a short chain of a known function."));
            }

            var digest = Digest512.From(chain.Digest.Span);
            Compute(chain.Hash, chain.Iterations, new Span<Digest512>(ref digest));
            reply.Results.Add(digest.ToBytes());
        }

        return reply;
    }

    private void Finish(ReadOnlySpan<NewJob> jobs, Span<JobRow> rows)
    {
        Span<Digest512> digests = stackalloc Digest512[jobs.Length];
        for (int i = 0; i < jobs.Length; i++)
        {
            digests[i] = jobs[i].Digest;
        }

        Compute(jobs[0].Settings.Hash, jobs[0].Settings.Iterations, digests);
        for (int i = 0; i < jobs.Length; i++)
        {
            rows[i] = rows[i] with { Result = digests[i] };
        }
    }

    /// <summary>Replaces the first iteration of each chain with its last.</summary>
    private void Compute(HashKind hash, ulong iterations, Span<Digest512> digests)
    {
        var function = HashFunction.Of(hash);
        foreach (ref Digest512 digest in digests)
        {
            if (kernel.Fault?.NextBit(8 * function.DigestBytes) is >= 0 and int bit)
            {
                digest.Bytes[bit / 8] ^= (byte)(1 << (bit % 8));
            }
        }

        for (ulong done = 1; done < iterations; done++)
        {
            lanes.PlanOf(function).HashEach<Digest512>(digests, function.DigestBytes, WriteDigest, digests);
        }

        Interlocked.Add(ref _iterations, digests.Length * ((long)iterations - 1));

        static int WriteDigest(Digest512 digest, Span<byte> message)
        {
            digest.Bytes[..message.Length].CopyTo(message);
            return message.Length;
        }
    }
}
