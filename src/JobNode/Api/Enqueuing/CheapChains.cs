using Grpc.Core;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Api.Enqueuing;

/// <summary>
/// Finishes a chain on the node that receives it, if that is cheaper than scheduling it. The job enters the log with its result,
/// which the state machine ignores if the job must be paused or this node is quarantined.
/// </summary>
internal sealed class CheapChains(MessageLanes lanes, KernelCatalog kernel, ClusterView view, EffectiveSettings settings)
{
    /// <summary>
    /// The longest chain that counts as cheap. It takes about 8 µs, whereas scheduling a job and logging its result take about 20
    /// µs.
    /// </summary>
    public const int MaxIterations = 32;

    private long _iterations;

    /// <summary>The iterations computed so far, including those for the spot checks of other nodes.</summary>
    public long Iterations => Interlocked.Read(ref _iterations);

    /// <summary>Puts the results into the rows. Consecutive jobs with the same function and count share the lanes.</summary>
    public void TryFinish(ReadOnlySpan<NewJob> jobs, Span<JobRow> rows)
    {
        while (!jobs.IsEmpty)
        {
            int count = CountChainsLikeFirst(jobs);
            bool isCheap = jobs[0].Settings is { Iterations: > 1 and <= MaxIterations, HasProof: false };
            if (isCheap && settings.Current.Threads != 0)
            {
                Finish(jobs[..count], rows[..count]);
            }

            jobs = jobs[count..];
            rows = rows[count..];
        }
    }

    /// <summary>Picks the finished jobs that get a spot check (<c>--verify</c>), which takes a second node.</summary>
    /// <returns>Their chains and results; null if there are none.</returns>
    public List<Job>? Sample(ReadOnlySpan<NewJob> jobs, ReadOnlySpan<JobRow> rows)
    {
        if (view.Report?.Totals?.Alive == 1)
        {
            return null;
        }

        List<Job>? sample = null;
        for (int i = 0; i < jobs.Length; i++)
        {
            if (rows[i].HasResult && Random.Shared.NextDouble() < settings.Current.VerifyShare)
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
            bool isShortChain = chain is { Iterations: > 1 and <= MaxIterations, Digest.Length: Digest512.SizeBytes };
            if (!isShortChain || !Enum.IsDefined(chain.Hash))
            {
                throw new RpcException(new(StatusCode.InvalidArgument, "This is not a short chain of a known function."));
            }

            var digest = Digest512.From(chain.Digest.Span);
            Compute(chain.Hash, chain.Iterations, new Span<Digest512>(ref digest));
            reply.Results.Add(digest.ToBytes());
        }

        return reply;
    }

    private static int CountChainsLikeFirst(ReadOnlySpan<NewJob> jobs)
    {
        JobSettings first = jobs[0].Settings;
        for (int i = 1; i < jobs.Length; i++)
        {
            JobSettings next = jobs[i].Settings;
            if (next.Hash != first.Hash || next.Iterations != first.Iterations || next.HasProof != first.HasProof)
            {
                return i;
            }
        }

        return jobs.Length;
    }

    private static void InjectFaults(KernelFault fault, HashFunction function, Span<Digest512> digests)
    {
        foreach (ref Digest512 digest in digests)
        {
            int bit = fault.NextBit(8 * function.DigestBytes);
            if (bit >= 0)
            {
                digest.Bytes[bit / 8] ^= (byte)(1 << (bit % 8));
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
        if (kernel.Fault is { } fault)
        {
            InjectFaults(fault, function, digests);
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
