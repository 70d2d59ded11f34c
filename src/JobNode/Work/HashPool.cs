using System.Diagnostics;
using JobNode.Hashing;

namespace JobNode.Work;

/// <summary>The hash threads, one per core, and the jobs assigned to this node.</summary>
internal sealed partial class HashPool : JobsInHand, IDisposable
{
    /// <summary>Target duration of a kernel call, and so the time that a thread takes to notice changes.</summary>
    private static readonly TimeSpan Quantum = TimeSpan.FromMilliseconds(3);

    private readonly ChainKernel _kernel;
    private readonly ILogger _logger;
    private readonly Thread[] _threads;
    private volatile bool _isStopping;

    public HashPool(int threads, ChainKernel kernel, ILogger<HashPool> logger)
        : base(threads)
    {
        _kernel = kernel;
        _logger = logger;
        _threads =
        [
            .. Enumerable.Range(0, threads).Select(
                number => new Thread(() => Run(number)) { Name = "hash", IsBackground = true }),
        ];
        Array.ForEach(_threads, thread => thread.Start());
    }

    /// <summary>Stops all threads. Their jobs keep their progress.</summary>
    public void Stop()
    {
        _isStopping = true;
        Array.ForEach(WakeUps, wakeUp => wakeUp.Release());
        Array.ForEach(_threads, thread => thread.Join());
    }

    public void Dispose() => Stop();

    private void Run(int thread)
    {
        try
        {
            ChainLanes kernel = _kernel.CreateLanes();
            Run(thread, kernel, new Lanes(kernel));
        }
        catch (Exception error)
        {
            LogFailed(_logger, error);
            throw;
        }
    }

    private void Run(int thread, ChainLanes kernel, Lanes lanes)
    {
        long turnAt = 0;
        using var idle = new IdleThread();
        if (idle.Error != 0)
        {
            LogNotIdle(_logger, idle.Error);
        }

        while (true)
        {
            if (lanes.Active == 0
                || lanes.Ended.Count > 0
                || (lanes.Free > 0 && HasWaiting)
                || Stopwatch.GetElapsedTime(turnAt) >= Quantum)
            {
                Exchange(thread, lanes);
                turnAt = Stopwatch.GetTimestamp();
                if (_isStopping)
                {
                    return;
                }

                if (lanes.Active == 0)
                {
                    WakeUps[thread].Wait();
                    continue;
                }
            }

            ulong steps = lanes.NextSteps((ulong)(Quantum.TotalSeconds / kernel.ExpectedSeconds(lanes.Active, 1)));
            long before = Stopwatch.GetTimestamp();
            kernel.Advance(lanes.Active, steps, idle);
            lanes.Advanced(steps, Stopwatch.GetElapsedTime(before));
        }
    }

    [LoggerMessage(1, LogLevel.Warning,
        "Hash threads run at normal priority (error {Error}): the API may be slow while all cores hash")]
    private static partial void LogNotIdle(ILogger logger, int error);

    [LoggerMessage(2, LogLevel.Critical, "A hash thread failed")]
    private static partial void LogFailed(ILogger logger, Exception error);
}
