using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary>Computes chains on all lanes of this machine for a foreground command. Unlike a node's hash threads, these run at
/// normal priority, because somebody is waiting for them.</summary>
internal sealed class LocalHasher(ChainKernel kernel, TimeProvider time)
{
    private static readonly TimeSpan ReportInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Processor time of a kernel call, and so the latency of a cancellation.</summary>
    private static readonly TimeSpan TimeSlice = TimeSpan.FromMilliseconds(10);

    private readonly ChainLanes _threadLanes = kernel.CreateLanes();
    private readonly long _startedAt = time.GetTimestamp();
    private ulong _iterations;

    /// <summary>The number of chains that are computed at the same time.</summary>
    public int TotalLanes => _threadLanes.Lanes * Environment.ProcessorCount;

    /// <summary>Speed with all lanes busy, as measured at start.</summary>
    public double FullIterationsPerSecond => _threadLanes.FullIterationsPerSecond * Environment.ProcessorCount;

    /// <summary>Speed of a single chain, as measured at start.</summary>
    public double ChainIterationsPerSecond => _threadLanes.ChainIterationsPerSecond;

    /// <summary>Iterations of all chains so far.</summary>
    public ulong Iterations => Volatile.Read(ref _iterations);

    /// <param name="isa">The only kernels to use; null for the fastest.</param>
    public static ChainKernel CreateKernel(string? isa = null) =>
        ChainKernel.Create(isa, KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.Variable)));

    /// <summary>Computes the end of each part.</summary>
    /// <param name="parts">Updated to how far they are before each report.</param>
    /// <param name="report">Called about ten times a second, and at the end, also after a cancellation.</param>
    /// <param name="cancellation">Stops the threads within a time slice.</param>
    public async Task<Digest512[]> ComputeAsync(ChainPart[] parts, Action report, CancellationToken cancellation)
    {
        var scheduler = new PartScheduler([.. parts]);
        Task threads = Task.WhenAll(Enumerable.Range(0, scheduler.Threads).Select(_ => Task.Factory.StartNew(
            () => Compute(scheduler, cancellation), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)));
        for (bool isDone = false; !isDone;)
        {
            isDone = await Task.WhenAny(threads, Task.Delay(ReportInterval, time, CancellationToken.None)) == threads;
            scheduler.CopyTo(parts);
            report();
        }

        await threads;
        cancellation.ThrowIfCancellationRequested();
        return [.. parts.Select(part => part.Digest)];
    }

    /// <summary>Updates a progress bar whose values are iterations. Its own estimate would end at 99 hours, and take what was
    /// done before a stop for the work of a moment.</summary>
    public void UpdateProgress(ProgressTask progress, string label, double done)
    {
        progress.Value = done;
        double seconds = (progress.MaxValue - done) / (Iterations / time.GetElapsedTime(_startedAt).TotalSeconds);
        progress.Description = Markup.Escape(double.IsFinite(seconds) ? $"{label}, {HumanFormat.Duration(seconds)} left" : label);
    }

    private void Compute(PartScheduler scheduler, CancellationToken cancellation)
    {
        ChainLanes lanes = kernel.CreateLanes();
        List<(int Index, ChainPart Part)> running = [];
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
                (Digest512 digest, ulong done, ulong iterations) = running[lane].Part;
                lanes.Load(lane, digest.Bytes);
                steps = Math.Min(steps, iterations - done);
            }

            lanes.Advance(running.Count, steps);
            Interlocked.Add(ref _iterations, steps * (ulong)running.Count);
            for (int lane = 0; lane < running.Count; lane++)
            {
                (int index, ChainPart part) = running[lane];
                Digest512 digest = default;
                lanes.Store(lane, digest.Bytes);
                running[lane] = (index, part with { Digest = digest, Done = part.Done + steps });
            }
        }
    }

    /// <summary>Schedules parts round-robin, so that parts of equal length end together and no lane idles before that, even if
    /// some cores are slower.</summary>
    private sealed class PartScheduler
    {
        /// <summary>Guards all fields. Nothing is called under it.</summary>
        private readonly Lock _lock = new();
        private readonly ChainPart[] _parts;
        private readonly Queue<int> _runnable;
        private int _unfinished;

        public PartScheduler(ChainPart[] parts)
        {
            _parts = parts;
            _runnable = new(Enumerable.Range(0, parts.Length).Where(index => parts[index].Done < parts[index].Iterations));
            _unfinished = _runnable.Count;
            Threads = Math.Min(_unfinished, Environment.ProcessorCount);
        }

        public int Threads { get; }

        /// <summary>Stores the progress of a thread's parts, and replaces them with its next ones, which may be none.</summary>
        /// <returns>False once all parts are finished.</returns>
        public bool Exchange(List<(int Index, ChainPart Part)> running, int lanes)
        {
            lock (_lock)
            {
                foreach ((int index, ChainPart part) in running)
                {
                    _parts[index] = part;
                    if (part.Done < part.Iterations)
                    {
                        _runnable.Enqueue(index);
                    }
                    else
                    {
                        _unfinished--;
                    }
                }

                // Use all threads before sharing one, because a chain alone in its thread is fastest.
                int share = Math.Min(lanes, (_unfinished + Threads - 1) / Threads);
                running.Clear();
                while (running.Count < share && _runnable.TryDequeue(out int next))
                {
                    running.Add((next, _parts[next]));
                }

                return _unfinished > 0;
            }
        }

        public void CopyTo(ChainPart[] parts)
        {
            lock (_lock)
            {
                _parts.CopyTo(parts, 0);
            }
        }
    }
}
