using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Platform;

namespace JobNode.Hashing.Diagnostics;

/// <param name="Core">The system's number of the CPU.</param>
/// <param name="Chains">The number of chains computed.</param>
/// <param name="Wrong">The number of chains with a wrong result.</param>
internal sealed record TestedCore(int Core, long Chains, long Wrong);

/// <summary>Runs known-answer tests on every core to detect faulty hardware.</summary>
internal static class BurnIn
{
    /// <summary>Further lanes repeat the seeds. The count is odd, so that no two registers hold the same chains.</summary>
    public const int Seeds = 17;

    public const ulong Steps = 500_000;

    /// <summary>Steps between cancellation checks, a few milliseconds of work. Must divide <see cref="Steps"/>.</summary>
    private const ulong StepsPerCall = 10_000;

    /// <summary>
    /// Runs until the duration elapses or a core fails, with at least one round per core and function. Cancellation abandons
    /// the chains in flight.
    /// </summary>
    /// <exception cref="IOException">The CPU affinity could not be read or set.</exception>
    public static async Task<TestedCore[]> RunAsync(KernelCatalog kernel, TimeSpan duration, CancellationToken token)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(token);

        // The caller must not continue on one of these threads, which stay pinned to their cores.
        return await Task.WhenAll(Threads.GetAllowedCores().Select(core => Task.Factory.StartNew(
            () => Test(core, [.. HashFunction.All.Select(kernel.CreateLanes)], duration, stop, token),
            CancellationToken.None,
            TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously,
            TaskScheduler.Default)));
    }

    /// <summary>The initial chain state of a lane.</summary>
    public static Digest512 SeedOf(int lane, HashFunction function) =>
        function.Hash(Encoding.ASCII.GetBytes($"jobnode burn-in {lane % Seeds}"));

    /// <summary>The seed after <see cref="Steps"/> iterations.</summary>
    public static string ExpectedOf(int lane, HashFunction function) => function.KnownAnswers[lane % Seeds];

    private static TestedCore Test(
        int core, ChainLanes[] functions, TimeSpan duration, CancellationTokenSource stop, CancellationToken token)
    {
        int error = Threads.PinTo(core);
        if (error != 0)
        {
            stop.Cancel();
            throw new IOException($"cannot use core {core}: {Marshal.GetPInvokeErrorMessage(error)}");
        }

        bool useAllLanes = false;
        long start = Stopwatch.GetTimestamp();
        var result = new TestedCore(core, 0, 0);
        do
        {
            foreach (ChainLanes lanes in functions)
            {
                int active = useAllLanes ? lanes.Lanes : 1;
                if (CountWrong(lanes, active, token) is not { } wrong)
                {
                    return result;
                }

                result = result with { Chains = result.Chains + active, Wrong = result.Wrong + wrong };
                if (wrong > 0)
                {
                    stop.Cancel();
                    return result;
                }
            }

            // Alternate between one lane and all lanes, which exercise different execution units.
            useAllLanes = !useAllLanes;
        }
        while (Stopwatch.GetElapsedTime(start) < duration && !stop.IsCancellationRequested);
        return result;
    }

    /// <summary>Computes a known chain in each active lane. Returns the number of wrong results, or null if canceled.</summary>
    private static int? CountWrong(ChainLanes lanes, int active, CancellationToken token)
    {
        for (int lane = 0; lane < active; lane++)
        {
            lanes.Load(lane, SeedOf(lane, lanes.Function).Bytes);
        }

        for (ulong done = 0; done < Steps; done += StepsPerCall)
        {
            if (token.IsCancellationRequested)
            {
                return null;
            }

            lanes.Advance(active, StepsPerCall);
        }

        return Enumerable.Range(0, active).Count(lane =>
        {
            Digest512 digest = default;
            lanes.Store(lane, digest.Bytes);
            return lanes.Function.Format(digest) != ExpectedOf(lane, lanes.Function);
        });
    }
}
