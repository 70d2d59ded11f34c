using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Protocol;
using JobNode.Scheduler.Runners;

namespace JobNode.Runner.Devices;

/// <summary>Computes the jobs of a device, from when it is opened until it fails.</summary>
internal sealed class DeviceRunner
{
    private readonly Gpu _gpu;
    private readonly TimeProvider _time;

    /// <summary>The device's fastest kernel and the CPU's lanes that sample it, by <see cref="HashFunction.Index"/>.</summary>
    private readonly (GpuKernel Kernel, ChainLanes Cpu)[] _functions;
    private readonly TaskCompletionSource _retired = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>It serves only for the throughput, and is its own lock.</summary>
    private readonly RateMeter _rates = new(0, 0, threads: 1);
    private ulong _iterations;
    private volatile int _lanesBusy;

    /// <param name="gpu">A sound device, with its kernels built.</param>
    /// <param name="cpu">The kernels of this machine's cores.</param>
    /// <param name="time">The clock.</param>
    public DeviceRunner(Gpu gpu, KernelCatalog cpu, TimeProvider time)
    {
        _gpu = gpu;
        _time = time;
        _functions = [.. HashFunction.All.Select(function => (gpu.KernelsOf(function)[0], cpu.CreateLanes(function)))];
        Jobs = new DeviceQueue(function => _functions[function.Index].Kernel.Lanes);
    }

    public DeviceQueue Jobs { get; }

    /// <summary>Completes when the jobs should return to the leader.</summary>
    public Task Retired => _retired.Task;

    private GpuKernel Baseline => _functions[HashFunction.Baseline.Index].Kernel;

    public void Retire() => _retired.TrySetResult();

    /// <summary>Blocks until the device fails.</summary>
    /// <param name="onIterations">Receives the iterations of each turn.</param>
    /// <param name="token">Ends it with an <see cref="OperationCanceledException"/>.</param>
    public GpuFailure Compute(Action<ulong> onIterations, CancellationToken token)
    {
        List<Chain> turn = [];
        List<ChainPiece> pieces = [];
        double seconds = 0;
        while (_gpu.Failure is null)
        {
            token.ThrowIfCancellationRequested();
            Jobs.Exchange(turn, seconds);
            Load(turn, pieces);
            if (turn.Count == 0)
            {
                _lanesBusy = 0;
                Jobs.AwaitJobs(token);
                continue;
            }

            (GpuKernel kernel, ChainLanes cpu) = _functions[turn[0].Function.Index];

            // The lanes that a node reports are those of the baseline.
            _lanesBusy = (int)Math.Ceiling((double)pieces.Count / kernel.Lanes * Baseline.Lanes);
            long startedAt = _time.GetTimestamp();
            ulong iterations = _gpu.Advance(kernel, CollectionsMarshal.AsSpan(pieces), cpu, DeviceRunners.LaunchesPerTurn);
            seconds = _time.GetElapsedTime(startedAt).TotalSeconds;
            Interlocked.Add(ref _iterations, iterations);
            onIterations(iterations);
            Store(turn, pieces);
        }

        return _gpu.Failure;
    }

    /// <summary>Adds the speeds and the load to a device's description.</summary>
    public void AddTo(Device device)
    {
        device.Lanes = (uint)Baseline.Lanes;
        device.LanesBusy = (uint)_lanesBusy;
        device.FullRate = Baseline.RecentIterationsPerSecond;
        foreach (GpuKernel kernel in _functions.Select(each => each.Kernel).Except([Baseline]))
        {
            double rate = kernel.RecentIterationsPerSecond;
            device.Speeds[kernel.Function.Index] =
                new Speed { Lanes = (uint)kernel.Lanes, FullRate = rate, ChainRate = rate / kernel.Lanes };
        }

        lock (_rates)
        {
            device.Rate = _rates.Throughput;
        }
    }

    /// <summary>Call this once per heartbeat.</summary>
    public void SampleRate()
    {
        lock (_rates)
        {
            _rates.Sample(_time.GetElapsedTime(0), (Volatile.Read(ref _iterations), TimeSpan.Zero, 0));
        }
    }

    /// <summary>The second lanes of rechecked chains follow all first ones, and so are mostly in other compute units.</summary>
    private static void Load(List<Chain> turn, List<ChainPiece> pieces)
    {
        pieces.Clear();
        foreach (Chain chain in turn.Concat(turn.Where(chain => chain.IsRechecked)))
        {
            pieces.Add(new ChainPiece(chain.Digest, chain.Done, chain.Iterations, chain.Function.Kind));
        }
    }

    private void Store(List<Chain> turn, List<ChainPiece> pieces)
    {
        if (!pieces.Take(turn.Count).Where((_, lane) => turn[lane].IsRechecked).SequenceEqual(pieces.Skip(turn.Count)))
        {
            _gpu.Fail(GpuFailure.Miscalculation);
            return;
        }

        for (int lane = 0; lane < turn.Count; lane++)
        {
            turn[lane].Digest = pieces[lane].Digest;
            turn[lane].Done = pieces[lane].Done;
        }
    }
}
