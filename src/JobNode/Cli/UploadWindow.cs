namespace JobNode.Cli;

/// <summary>
/// Flow control for uploads. A node needs dozens of concurrent uploads to fill its SIMD lanes, but on a slow link that many would
/// starve each other and time out. Beyond <see cref="MinUploads"/> uploads, bytes in flight are therefore capped at the bytes
/// delivered in the last second, so the window grows like TCP slow start.
/// </summary>
/// <remarks>Cancellation must abort all uploads, because cancelled waiters are not removed from the window.</remarks>
internal sealed class UploadWindow(TimeProvider time)
{
    /// <summary>Enough to hide the latency of the cluster and its disks.</summary>
    public const int MinUploads = 4;

    /// <summary>16 AVX-512 lanes on each of two cores, plus as many uploads awaiting commit.</summary>
    public const int MaxUploads = 64;

    /// <summary>Accounts for headers, so that empty files have a cost too.</summary>
    private const long OverheadBytes = 1 << 10;

    /// <summary>Caps the credit per upload: most of a large one may have been delivered over a second ago.</summary>
    private const long MaxCreditBytes = 1 << 20;

    private static readonly TimeSpan RateInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan BackoffTime = TimeSpan.FromSeconds(10);

    private readonly TimeProvider _time = time;

    /// <summary>Guards the fields below. Continuations are asynchronous, so no caller code runs under it.</summary>
    private readonly Lock _lock = new();
    private readonly PriorityQueue<(long Bytes, TaskCompletionSource Admitted), int> _waiters = new();
    private readonly Queue<(long At, long Bytes)> _deliveries = new();
    private long _deliveredBytes;
    private long _inFlightBytes;
    private int _inFlight;
    private long? _failedAt;

    /// <summary>Waits for room in the window. Waiters are admitted in ascending <paramref name="order"/>.</summary>
    public async Task<Slot> AcquireAsync(int order, long bytes, CancellationToken cancellation)
    {
        await Enqueue(order, bytes + OverheadBytes).WaitAsync(cancellation);
        return new Slot(this, order, bytes + OverheadBytes);
    }

    private Task Enqueue(int order, long bytes)
    {
        var admitted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            _waiters.Enqueue((bytes, admitted), order);
            Admit();
        }

        return admitted.Task;
    }

    private void Admit()
    {
        while (_deliveries.TryPeek(out (long At, long Bytes) oldest) && _time.GetElapsedTime(oldest.At) > RateInterval)
        {
            _deliveredBytes -= _deliveries.Dequeue().Bytes;
        }

        int limit = _failedAt is { } failedAt && _time.GetElapsedTime(failedAt) < BackoffTime ? MinUploads : MaxUploads;
        while (_waiters.TryPeek(out (long Bytes, TaskCompletionSource Admitted) next, out _)
            && (_inFlight < MinUploads || (_inFlight < limit && _inFlightBytes + next.Bytes <= _deliveredBytes)))
        {
            _waiters.Dequeue();
            _inFlight++;
            _inFlightBytes += next.Bytes;
            next.Admitted.SetResult();
        }
    }

    /// <summary>One upload's reservation in the window.</summary>
    internal sealed class Slot(UploadWindow window, int order, long bytes) : IDisposable
    {
        /// <summary>Records a completed upload. Not called for a duplicate that was never sent.</summary>
        public void OnDelivered()
        {
            long credit = Math.Min(bytes, MaxCreditBytes);
            lock (window._lock)
            {
                window._deliveries.Enqueue((window._time.GetTimestamp(), credit));
                window._deliveredBytes += credit;
            }
        }

        /// <summary>
        /// Shrinks the window after a failure and waits for room to retry. The node may be at its connection limit, and the
        /// retries must not hit it again.
        /// </summary>
        public Task BackOffAsync(CancellationToken cancellation)
        {
            lock (window._lock)
            {
                window._failedAt = window._time.GetTimestamp();
                window._inFlight--;
                window._inFlightBytes -= bytes;
                return window.Enqueue(order, bytes).WaitAsync(cancellation);
            }
        }

        public void Dispose()
        {
            lock (window._lock)
            {
                window._inFlight--;
                window._inFlightBytes -= bytes;
                window.Admit();
            }
        }
    }
}
