using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Runtime;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary>
/// Computes pieces of hash chains for a foreground command, with one thread per core and one chain per lane. A thread that has a
/// GPU uses that instead of its core whenever <see cref="LaneShares"/> says so. Unlike a node's hash threads, these run at normal
/// priority, because a user is waiting.
/// </summary>
/// <remarks>A piece is a digest and the number of iterations that are still to be applied to it.</remarks>
internal sealed class LocalHasher
{
    /// <summary>Preparing a GPU takes seconds and may go wrong, so shorter work does not look for one.</summary>
    private const double MinSecondsForGpus = 60;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>CPU time per kernel call, which bounds the cancellation latency.</summary>
    private static readonly TimeSpan TimeSlice = TimeSpan.FromMilliseconds(10);

    private readonly KernelCatalog _kernel;
    private readonly TimeProvider _time;
    private readonly ChainLanes _calibration;
    private LaneShares _shares;
    private long _startedAt;
    private ulong _iterations;

    /// <param name="kernel">The catalog of this CPU's hash implementations.</param>
    /// <param name="time">The clock.</param>
    /// <param name="function">The function of all chains.</param>
    public LocalHasher(KernelCatalog kernel, TimeProvider time, HashFunction function)
    {
        _kernel = kernel;
        _time = time;
        _calibration = kernel.CreateLanes(function);
        _shares = CreateShares([], isForced: false);
        _startedAt = time.GetTimestamp();
    }

    /// <summary>The number of chains computed concurrently.</summary>
    public int TotalLanes => _shares.TotalLanes;

    /// <summary>Throughput with all lanes busy, as calibrated at startup.</summary>
    public double FullIterationsPerSecond => _shares.IterationsPerSecond(TotalLanes);

    /// <summary>Rate of a single chain on the CPU, as calibrated at startup.</summary>
    public double ChainIterationsPerSecond => _calibration.ChainIterationsPerSecond;

    /// <summary>Total iterations computed so far.</summary>
    public ulong Iterations => Volatile.Read(ref _iterations);

    /// <summary>The names of the GPUs in use, for a sentence; null if there are none.</summary>
    public string? GpuNames =>
        _shares.Gpus.Count == 0 ? null : HumanFormat.List([.. _shares.Gpus.Select(each => $"{each.Gpu.Info}")]);

    /// <param name="isa">Forces an instruction set; null picks the fastest.</param>
    public static KernelCatalog CreateKernel(string? isa = null) =>
        KernelCatalog.Create(isa, KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.Variable)));

    /// <summary>Adds the devices that the user has named, or else the GPUs that make the work faster.</summary>
    /// <param name="pool">The command's devices.</param>
    /// <param name="pieces">The most pieces that the work can have at a time.</param>
    /// <param name="cpuSeconds">How long the CPU would take for all that the command has left to do.</param>
    public async Task UseGpusAsync(GpuPool pool, int pieces, double cpuSeconds)
    {
        bool isForced = pool.Choice.IsForced;
        if (!isForced && (cpuSeconds <= MinSecondsForGpus || pieces <= TotalLanes))
        {
            return;
        }

        HashFunction function = _calibration.Function;
        IEnumerable<Gpu> sound = (await pool.PrepareAsync(function)).Where(gpu => gpu.Failure is null);
        LaneShares all = CreateShares([.. sound.Select(gpu => (gpu, gpu.KernelsOf(function)[0]))], isForced);
        _shares = CreateShares(all.FindUseful(pieces), isForced);
        _startedAt = _time.GetTimestamp();
    }

    /// <summary>Leaves all further work to the CPU.</summary>
    public void DropGpus() => _shares = CreateShares([], isForced: false);

    /// <summary>Returns the final digest of each piece. See <see cref="RunAsync"/>.</summary>
    public async Task<Digest512[]> ComputeAsync(ChainPiece[] pieces, Action report, CancellationToken cancellation)
    {
        await RunAsync(PieceWork.Of(pieces), report, cancellation);
        return [.. pieces.Select(piece => piece.Digest)];
    }

    /// <summary>Estimates the time to finish these pieces, from the rates that were measured at startup.</summary>
    public double EstimateSeconds(ChainPiece[] pieces)
    {
        IEnumerable<ulong> ofBusiestThread = pieces.Select(piece => piece.Left).OrderDescending()
            .Where((_, index) => index % Environment.ProcessorCount == 0).Take(_calibration.Lanes);
        double rate = _shares.IterationsPerSecond(Math.Max(1, pieces.Count(piece => piece.Left > 0)));
        return Math.Max(pieces.Sum(piece => (double)piece.Left) / rate, _calibration.ExpectedSeconds(ofBusiestThread));
    }

    /// <summary>
    /// Updates a progress bar measured in iterations. Spectre's own ETA is capped at 99 hours and would count resumed progress as
    /// if it had been made instantly.
    /// </summary>
    public void UpdateProgress(ProgressTask progress, string label, double done)
    {
        progress.Value = done;
        double seconds = Math.Max(0, progress.MaxValue - done) / (Iterations / _time.GetElapsedTime(_startedAt).TotalSeconds);
        progress.Description = Markup.Escape(double.IsFinite(seconds) ? $"{label}, {HumanFormat.Duration(seconds)} left" : label);
    }

    /// <summary>Computes all pieces that are needed.</summary>
    /// <param name="work">The pieces.</param>
    /// <param name="report">The callback runs about ten times per second and once at the end, even after cancellation.</param>
    /// <param name="cancellation">Stops the threads within a time slice.</param>
    public async Task RunAsync(PieceWork work, Action report, CancellationToken cancellation)
    {
        var scheduler = new PieceScheduler(work, TotalLanes, hasSlowLanes: _shares.Gpus.Count > 0 && !_shares.LeavesAllToGpus);
        int count = Math.Max(Math.Min(scheduler.Started, Environment.ProcessorCount), _shares.Gpus.Count);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task threads = Task.WhenAll(Enumerable.Range(0, count).Select(thread => DedicatedThread.RunAsync(() =>
        {
            try
            {
                Compute(scheduler, thread, count, stop.Token);
            }
            finally
            {
                // After an exception, the other threads would wait for this one's pieces for ever.
                stop.Cancel();
            }
        })));
        for (bool isDone = false; !isDone;)
        {
            isDone = await Task.WhenAny(threads, Task.Delay(ReportInterval, _time, CancellationToken.None)) == threads;
            if (scheduler.HasRefutedGpu)
            {
                // The piece may have visited all of them.
                _shares.Gpus.ToList().ForEach(each => each.Gpu.Fail(GpuFailure.Miscalculation));
            }

            scheduler.Publish();
            report();
        }

        await threads;
        cancellation.ThrowIfCancellationRequested();
    }

    private LaneShares CreateShares((Gpu, GpuKernel)[] gpus, bool isForced) =>
        new(_calibration, Environment.ProcessorCount, gpus, isForced);

    private void Compute(PieceScheduler scheduler, int thread, int threads, CancellationToken cancellation)
    {
        ChainLanes lanes = _kernel.CreateLanes(_calibration.Function);
        (Gpu? gpu, GpuKernel kernel) = _shares.Gpus.ElementAtOrDefault(thread);
        Func<int, int> shareOfGpu = pieces => _shares.OfGpu(kernel, pieces);
        Func<int, int> shareOfCore = pieces => _shares.OfCore(pieces, threads);
        var turn = new PieceScheduler.Turn();
        while (scheduler.Return(turn) && !cancellation.IsCancellationRequested)
        {
            if (gpu is { Failure: null } && scheduler.TakeForGpu(turn, shareOfGpu))
            {
                Interlocked.Add(ref _iterations, gpu.Advance(kernel, CollectionsMarshal.AsSpan(turn.Pieces), lanes));
                if (gpu.Failure is { IsMiscalculation: true } failure)
                {
                    scheduler.DiscardGpuProgress(failure.IsRepeatable);
                }
            }
            else if (scheduler.TakeForCpu(turn, shareOfCore, takesOnlyDisputed: _shares.LeavesAllToGpus))
            {
                ulong steps = (ulong)Math.Ceiling(TimeSlice.TotalSeconds / lanes.ExpectedSeconds(turn.Pieces.Count, 1));
                Interlocked.Add(ref _iterations, lanes.AdvancePieces(CollectionsMarshal.AsSpan(turn.Pieces), steps));
            }
            else
            {
                Thread.Sleep(TimeSlice);
            }
        }
    }
}
