using System.Diagnostics;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;

namespace JobNode.Hashing.Diagnostics;

/// <param name="Gpu">The device's number.</param>
/// <param name="Name">The driver's name for it.</param>
/// <param name="Chains">The number of chains computed.</param>
/// <param name="Error">Why the device has failed; null if it has passed.</param>
internal sealed record TestedGpu(int Gpu, string Name, long Chains, string? Error);

/// <summary>
/// Keeps all lanes of a device busy with a few chains, to detect faulty hardware. The lanes that share a chain must agree, and
/// the CPU computes some of them too.
/// </summary>
internal static class GpuBurnIn
{
    /// <summary>Runs until the duration elapses, the device fails or the token is canceled.</summary>
    public static Task<TestedGpu> RunAsync(Gpu gpu, KernelCatalog cpu, TimeSpan duration, CancellationToken token) =>
        Task.Factory.StartNew(
            () => Test(gpu, cpu, duration, token),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);

    private static TestedGpu Test(Gpu gpu, KernelCatalog cpu, TimeSpan duration, CancellationToken token)
    {
        (GpuKernel Kernel, ChainPiece[] Pieces)[] tests =
        [
            .. HashFunction.All.SelectMany(function => gpu.KernelsOf(function).Take(1))
                .Select(kernel => (kernel, CreatePieces(kernel))),
        ];
        long chains = 0;
        long start = Stopwatch.GetTimestamp();
        try
        {
            for (int round = 0; gpu.Failure is null && !token.IsCancellationRequested && HasTime(round); round++)
            {
                (GpuKernel kernel, ChainPiece[] pieces) = tests[round % tests.Length];
                gpu.Advance(kernel, pieces, cpu.CreateLanes(kernel.Function));
                chains += pieces.Length;
                if (pieces.Where((piece, lane) => piece != pieces[lane % BurnIn.Seeds]).Any())
                {
                    gpu.Fail(GpuFailure.Miscalculation);
                }
            }
        }
        catch (OperationCanceledException)
        {
            // An interrupted burn-in still reports what it has tested.
        }

        return new TestedGpu(gpu.Info.Number, gpu.Info.Name, chains, gpu.Failure?.Reason);

        bool HasTime(int round) => round < tests.Length || Stopwatch.GetElapsedTime(start) < duration;
    }

    private static ChainPiece[] CreatePieces(GpuKernel kernel) =>
    [
        .. Enumerable.Range(0, kernel.Lanes)
            .Select(lane => new ChainPiece(BurnIn.SeedOf(lane, kernel.Function), 0, ulong.MaxValue, kernel.Function.Kind)),
    ];
}
