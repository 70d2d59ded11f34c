namespace JobNode.Cli;

/// <summary>
/// Flow control for uploads. A node needs dozens of concurrent uploads to fill its SIMD lanes, but on a slow link so many would
/// starve each other and time out. So beyond <see cref="MinUploads"/> uploads, the bytes in flight are limited to those delivered in the
/// last second, which grows like TCP's slow start.
/// </summary>
/// <remarks>A cancellation must end all uploads, because the window does not account for cancelled waiters.</remarks>
internal sealed class UploadWindow(TimeProvider time)
{
    /// <summary>Enough to hide the latency of the cluster and its disks.</summary>
    public const int MinUploads = 4;

    /// <summary>The 16 lanes of AVX-512 on two cores, and as many uploads that wait for the log.</summary>
    public const int MaxUploads = 64;

    /// <summary>Headers, so that empty files count, too.</summary>
    private const long OverheadBytes = 1 << 10;

    /// <summary>Of a larger upload, most may have been delivered before the last second.</summary>
    private const long MaxCreditBytes = 1 << 20;

    private static readonly TimeSpan RateInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan BackoffTime = TimeSpan.FromSeconds(10);

    private readonly TimeProvider _time = time;

    /// <summary>Guards what follows. Waiters continue on other threads, so nothing runs under it.</summary>
    private readonly Lock _lock = new();
    private readonly PriorityQueue<(long Bytes, TaskCompletionSource Admitted), int> _waiters = new();
    private readonly Queue<(long At, long Bytes)> _deliveries = new();
    private long _deliveredBytes;
    private long _inFlightBytes;
    private int _inFlight;
    private long? _failedAt;

    /// <summary>Waits until there is room for an upload. The lowest <paramref name="order"/> goes first.</summary>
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

    /// <summary>The place of one upload in the window.</summary>
    internal sealed class Slot(UploadWindow window, int order, long bytes) : IDisposable
    {
        /// <summary>Records that a node has received the upload. One that the cluster already has may never be sent.</summary>
        public void OnDelivered()
        {
            long credit = Math.Min(bytes, MaxCreditBytes);
            lock (window._lock)
            {
                window._deliveries.Enqueue((window._time.GetTimestamp(), credit));
                window._deliveredBytes += credit;
            }
        }

        /// <summary>Shrinks the window after a failure, and waits for room to retry. The node may have reached its limit of
        /// connections, and the retries must not run into it again.</summary>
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
