using JobNode.Hashing;
using JobNode.Hashing.Gpus;

namespace JobNode.Cli.Chains;

/// <summary>
/// Divides pieces among the lanes of the CPU and of the GPUs. A core's lanes are much faster, so they are filled first. Each GPU
/// occupies one thread, and gets pieces only if it then beats what that thread would compute itself.
/// </summary>
/// <param name="cpu">The lanes of one core.</param>
/// <param name="cores">The number of cores.</param>
/// <param name="gpus">The devices, each with its fastest kernel. Those that fail no longer count.</param>
/// <param name="isForced">Whether the devices get all pieces, while any of them is sound.</param>
internal sealed class LaneShares(ChainLanes cpu, int cores, (Gpu Gpu, GpuKernel Kernel)[] gpus, bool isForced)
{
    public IReadOnlyList<(Gpu Gpu, GpuKernel Kernel)> Gpus => gpus;

    /// <summary>Whether the CPU computes nothing but the pieces that a GPU calls wrong.</summary>
    public bool LeavesAllToGpus => isForced && SoundKernels.Any();

    /// <summary>The number of chains that can run at a time.</summary>
    public int TotalLanes => (FreeCores * cpu.Lanes) + SoundKernels.Sum(kernel => kernel.Lanes);

    private IEnumerable<GpuKernel> SoundKernels => gpus.Where(each => each.Gpu.Failure is null).Select(each => each.Kernel);

    private int FreeCores => LeavesAllToGpus ? 0 : Math.Max(0, cores - SoundKernels.Count());

    /// <summary>Spreads pieces across threads before it fills lanes, because a chain runs fastest alone on its thread.</summary>
    public int OfCore(int pieces, int threads) => Math.Min(cpu.Lanes, (pieces + threads - 1) / threads);

    /// <summary>Returns how many of all the unfinished pieces a device should compute at once, possibly none.</summary>
    public int OfGpu(GpuKernel kernel, int pieces)
    {
        // Another thread may just have found the last sound device faulty.
        double gpuLanes = Math.Max(kernel.Lanes, SoundKernels.Sum(sound => sound.Lanes));
        int surplus = Math.Max(0, pieces - (FreeCores * cpu.Lanes));
        int share = kernel.Fit((int)Math.Ceiling(surplus * (kernel.Lanes / gpuLanes)));
        return isForced || kernel.RateOf(share) > cpu.FullIterationsPerSecond ? share : 0;
    }

    /// <summary>The devices that get a share of this many pieces.</summary>
    public (Gpu Gpu, GpuKernel Kernel)[] FindUseful(int pieces) =>
        Array.FindAll(gpus, each => each.Gpu.Failure is null && OfGpu(each.Kernel, pieces) > 0);

    /// <summary>The throughput with this many pieces, if they are enough to fill the CPU's lanes.</summary>
    public double IterationsPerSecond(int pieces)
    {
        (Gpu Gpu, GpuKernel Kernel)[] useful = FindUseful(pieces);
        int hashingCores = LeavesAllToGpus ? 0 : Math.Max(0, cores - useful.Length);
        return (hashingCores * cpu.FullIterationsPerSecond) + useful.Sum(each => each.Kernel.RateOf(OfGpu(each.Kernel, pieces)));
    }
}
