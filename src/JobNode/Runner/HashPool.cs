using System.Diagnostics;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;

namespace JobNode.Runner;

/// <summary>The hash threads, one per core, and the jobs assigned to this node.</summary>
internal sealed partial class HashPool : LocalQueue, IDisposable
{
    /// <summary>The target duration of a kernel call, which bounds how long a thread takes to react to changes.</summary>
    private static readonly TimeSpan Quantum = TimeSpan.FromMilliseconds(3);

    private static readonly TimeSpan ProbeInterval = TimeSpan.FromSeconds(1);

    /// <summary>The timestamp at which each thread began its current kernel call; 0 between calls.</summary>
    private readonly long[] _calledAt;

    private readonly KernelCatalog _kernel;
    private readonly ILogger _logger;
    private readonly Thread[] _threads;
    private volatile bool _isStopping;

    public HashPool(int threads, KernelCatalog kernel, ILogger<HashPool> logger)
        : base(threads, function => threads * kernel.CreateLanes(function).Lanes)
    {
        _calledAt = new long[threads];
        _kernel = kernel;
        _logger = logger;
        _threads =
        [
            .. Enumerable.Range(0, threads).Select(
                number => new Thread(() => Run(number)) { Name = "hash", IsBackground = true }),
        ];
        Array.ForEach(_threads, thread => thread.Start());
    }

    public int Threads => _threads.Length;

    /// <summary>
    /// Whether idle threads keep measuring their speed. A straggler gets no jobs, so without probes it would never notice that it
    /// has recovered.
    /// </summary>
    public bool IsProbing
    {
        get;
        set
        {
            bool isStarting = value && !field;
            field = value;
            if (isStarting)
            {
                Array.ForEach(WakeEvents, wakeUp => wakeUp.Set());
            }
        }
    }

    /// <summary>
    /// The total elapsed time of the kernel calls that are currently stalled. On a starved node, one call can take many seconds.
    /// </summary>
    public TimeSpan Stalled => _calledAt
        .Select(at => at == 0 ? TimeSpan.Zero : Stopwatch.GetElapsedTime(at))
        .Where(time => time > Lanes.MinStall)
        .Aggregate(TimeSpan.Zero, (sum, time) => sum + time);

    /// <summary>Stops all threads. Their jobs keep their progress.</summary>
    public void Stop()
    {
        _isStopping = true;
        Array.ForEach(WakeEvents, wakeUp => wakeUp.Set());
        Array.ForEach(_threads, thread => thread.Join());
    }

    public void Dispose() => Stop();

    private static ulong StepsPerQuantum(ChainLanes kernel, int chains) =>
        (ulong)(Quantum.TotalSeconds / kernel.ExpectedSeconds(chains, 1));

    private void Run(int thread)
    {
        try
        {
            Run(thread, new Lanes([.. HashFunction.All.Select(function => _kernel.CreateLanes(function))]));
        }
        catch (Exception error)
        {
            LogFailed(_logger, error);
            throw;
        }
    }

    private void Run(int thread, Lanes lanes)
    {
        long exchangedAt = 0;
        using var idle = new IdleThread();
        if (idle.Error != 0)
        {
            LogNotIdle(_logger, idle.Error);
        }

        while (true)
        {
            bool needsChains = lanes.Active == 0 || (lanes.Free > 0 && HasWaiting);
            bool isDue = needsChains || lanes.Ended.Count > 0 || Stopwatch.GetElapsedTime(exchangedAt) >= Quantum;
            bool isDraining = HasBacklog(lanes) && lanes.ShouldDrain(StepsPerQuantum(lanes.Kernel, lanes.Kernel.Lanes));
            if (isDue && !isDraining)
            {
                Exchange(thread, lanes);
                exchangedAt = Stopwatch.GetTimestamp();
                if (_isStopping)
                {
                    return;
                }

                if (lanes.Active == 0)
                {
                    if (!WakeEvents[thread].WaitOne(IsProbing ? ProbeInterval : Timeout.InfiniteTimeSpan))
                    {
                        Probe(thread, lanes.Kernel, lanes, idle);
                    }

                    continue;
                }
            }

            ChainLanes kernel = lanes.Kernel;
            ulong steps = lanes.NextSteps(StepsPerQuantum(kernel, lanes.Active));
            TimeSpan taken = Call(thread, kernel, lanes.Active, steps, idle);
            lanes.OnAdvanced(steps, taken);
        }
    }

    private TimeSpan Call(int thread, ChainLanes kernel, int chains, ulong steps, IdleThread idle)
    {
        long before = Stopwatch.GetTimestamp();
        _calledAt[thread] = before;
        kernel.Advance(chains, steps, idle);
        _calledAt[thread] = 0;
        return Stopwatch.GetElapsedTime(before);
    }

    /// <summary>
    /// Measures the speed in an empty lane, for longer than the scheduling boost that Linux gives a waking thread. The sample is
    /// extrapolated over the preceding idle interval.
    /// </summary>
    private void Probe(int thread, ChainLanes kernel, Lanes lanes, IdleThread idle)
    {
        const int Calls = 10;
        ulong steps = StepsPerQuantum(kernel, chains: 1);
        TimeSpan taken = TimeSpan.Zero;
        double expected = 0;
        for (int call = 0; call < Calls && taken < ProbeInterval && (call == 0 || !HasWaiting); call++)
        {
            taken += Call(thread, kernel, 1, steps, idle);
            expected += kernel.ExpectedSeconds(1, steps);
        }

        lanes.Work = (0, taken + ProbeInterval, expected * ((taken + ProbeInterval) / taken));
    }

    [LoggerMessage(1, LogLevel.Warning,
        "Hash threads run at normal priority (error {Error}): the API may be slow while all cores hash",
        EventName = "LogNotIdle")]
    private static partial void LogNotIdle(ILogger logger, int error);

    [LoggerMessage(2, LogLevel.Critical, "A hash thread failed", EventName = "LogFailed")]
    private static partial void LogFailed(ILogger logger, Exception error);
}
