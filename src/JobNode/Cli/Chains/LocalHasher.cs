using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary>
/// Computes pieces of hash chains for a foreground command, with one thread per core and one chain per SIMD lane. Unlike a node's
/// hash threads, these run at normal priority, because a user is waiting.
/// </summary>
/// <remarks>A piece is a digest and the number of iterations that are still to be applied to it.</remarks>
/// <param name="kernel">The catalog of this CPU's hash implementations.</param>
/// <param name="time">The clock.</param>
/// <param name="function">The function of all chains.</param>
internal sealed class LocalHasher(KernelCatalog kernel, TimeProvider time, HashFunction function)
{
    private static readonly TimeSpan ReportInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>CPU time per kernel call, which bounds the cancellation latency.</summary>
    private static readonly TimeSpan TimeSlice = TimeSpan.FromMilliseconds(10);

    private readonly ChainLanes _calibration = kernel.CreateLanes(function);
    private readonly long _startedAt = time.GetTimestamp();
    private ulong _iterations;

    /// <summary>The number of chains computed concurrently.</summary>
    public int TotalLanes => _calibration.Lanes * Environment.ProcessorCount;

    /// <summary>Throughput with all lanes busy, as calibrated at startup.</summary>
    public double FullIterationsPerSecond => _calibration.FullIterationsPerSecond * Environment.ProcessorCount;

    /// <summary>Rate of a single chain, as calibrated at startup.</summary>
    public double ChainIterationsPerSecond => _calibration.ChainIterationsPerSecond;

    /// <summary>Total iterations computed so far.</summary>
    public ulong Iterations => Volatile.Read(ref _iterations);

    /// <param name="isa">Forces an instruction set; null picks the fastest.</param>
    public static KernelCatalog CreateKernel(string? isa = null) =>
        KernelCatalog.Create(isa, KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.Variable)));

    /// <summary>Computes the final digest of each piece.</summary>
    /// <param name="pieces">The pieces to compute. They are updated in place with their progress before each report.</param>
    /// <param name="report">The callback runs about ten times per second and once at the end, even after cancellation.</param>
    /// <param name="cancellation">Stops the threads within a time slice.</param>
    public async Task<Digest512[]> ComputeAsync(ChainPiece[] pieces, Action report, CancellationToken cancellation)
    {
        await RunAsync(new PieceScheduler(pieces, window: pieces.Length, (_, _) => true), report, cancellation);
        return [.. pieces.Select(piece => piece.Digest)];
    }

    /// <summary>
    /// Like <see cref="ComputeAsync"/>, but starts the pieces in order, and abandons those after a wrong one. So an early wrong
    /// piece is found early.
    /// </summary>
    /// <returns>The index of the first wrong piece, if any.</returns>
    public async Task<int?> CheckAsync(ChainCheck check, Action report, CancellationToken cancellation)
    {
        await RunAsync(new PieceScheduler(check.Pieces, TotalLanes, check.IsRightEnd), report, cancellation);
        return check.WrongPiece;
    }

    /// <summary>Estimates the time to finish these pieces, from the rates that were measured at startup.</summary>
    public double EstimateSeconds(ChainPiece[] pieces)
    {
        IEnumerable<ulong> ofBusiestThread = pieces.Select(piece => piece.Left).OrderDescending().Take(TotalLanes)
            .Where((_, index) => index % Environment.ProcessorCount == 0);
        return Math.Max(
            pieces.Sum(piece => (double)piece.Left) / FullIterationsPerSecond, _calibration.ExpectedSeconds(ofBusiestThread));
    }

    /// <summary>
    /// Updates a progress bar measured in iterations. Spectre's own ETA is capped at 99 hours and would count resumed progress as
    /// if it had been made instantly.
    /// </summary>
    public void UpdateProgress(ProgressTask progress, string label, double done)
    {
        progress.Value = done;
        double seconds = (progress.MaxValue - done) / (Iterations / time.GetElapsedTime(_startedAt).TotalSeconds);
        progress.Description = Markup.Escape(double.IsFinite(seconds) ? $"{label}, {HumanFormat.Duration(seconds)} left" : label);
    }

    /// <summary>Like <see cref="ComputeAsync"/>, in the scheduler's order.</summary>
    public async Task RunAsync(PieceScheduler scheduler, Action report, CancellationToken cancellation)
    {
        Task threads = Task.WhenAll(Enumerable.Range(0, scheduler.Threads).Select(_ => Task.Factory.StartNew(
            () => Compute(scheduler, cancellation),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default)));
        for (bool isDone = false; !isDone;)
        {
            isDone = await Task.WhenAny(threads, Task.Delay(ReportInterval, time, CancellationToken.None)) == threads;
            scheduler.Publish();
            report();
        }

        await threads;
        cancellation.ThrowIfCancellationRequested();
    }

    private void Compute(PieceScheduler scheduler, CancellationToken cancellation)
    {
        ChainLanes lanes = kernel.CreateLanes(function);
        List<(int Index, ChainPiece Piece)> running = [];
        while (scheduler.Exchange(running, lanes.Lanes) && !cancellation.IsCancellationRequested)
        {
            if (running.Count == 0)
            {
                Thread.Sleep(TimeSlice);
                continue;
            }

            ulong steps = (ulong)Math.Ceiling(TimeSlice.TotalSeconds / lanes.ExpectedSeconds(running.Count, 1));
            for (int lane = 0; lane < running.Count; lane++)
            {
                (Digest512 digest, ulong done, ulong iterations, _) = running[lane].Piece;
                lanes.Load(lane, digest.Bytes);
                steps = Math.Min(steps, iterations - done);
            }

            lanes.Advance(running.Count, steps);
            Interlocked.Add(ref _iterations, steps * (ulong)running.Count);
            for (int lane = 0; lane < running.Count; lane++)
            {
                (int index, ChainPiece piece) = running[lane];
                Digest512 digest = default;
                lanes.Store(lane, digest.Bytes);
                running[lane] = (index, piece with { Digest = digest, Done = piece.Done + steps });
            }
        }
    }
}
