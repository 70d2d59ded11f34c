using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Runner;
using JobNode.Tests.Hashing;

namespace JobNode.Tests.Runner;

/// <summary>A runner with real kernels, whose threads the test moves one kernel call at a time.</summary>
internal sealed class SteppedRunner(int threads)
{
    public const ulong StepsPerCall = 4;

    public static readonly TimeSpan CallTime = TimeSpan.FromMilliseconds(3);

    private static readonly KernelCatalog Kernel = KernelCatalog.Create(
        null, [new("scalar", PortableKernels.FourChains()), new("scalar", PortableKernels.OneSha256Chain())], []);

    public LocalQueue Queue { get; } = new(threads, lanesOf: _ => int.MaxValue);

    public IReadOnlyList<Lanes> Threads { get; } = [.. Enumerable.Range(0, threads).Select(
        _ => new Lanes([.. HashFunction.All.Select(function => Kernel.CreateLanes(function))]))];

    /// <summary>Receives the thread, its lanes and the steps before each kernel call.</summary>
    public Action<int, Lanes, ulong>? OnCall { get; set; }

    public void Run(int turns)
    {
        for (; turns > 0; turns--)
        {
            for (int thread = 0; thread < threads; thread++)
            {
                Step(thread);
            }
        }
    }

    public void Step(int thread)
    {
        Lanes lanes = Threads[thread];
        Queue.Exchange(thread, lanes);
        if (lanes.Active > 0)
        {
            ulong steps = lanes.NextSteps(StepsPerCall);
            OnCall?.Invoke(thread, lanes, steps);
            lanes.Kernel.Advance(lanes.Active, steps);
            lanes.OnAdvanced(steps, CallTime);
        }
    }

    public static void FlipBit(Lanes lanes, Random random)
    {
        int lane = random.Next(lanes.Active);
        Digest512 digest = default;
        lanes.Kernel.Store(lane, digest.Bytes);
        digest.Bytes[random.Next(lanes.Function.DigestBytes)] ^= (byte)(1 << random.Next(8));
        lanes.Kernel.Load(lane, digest.Bytes);
    }
}
