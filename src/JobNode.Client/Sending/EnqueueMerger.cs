using System.Buffers;
using System.Diagnostics;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Runtime;

namespace JobNode.Client.Sending;

/// <summary>
/// Sends the single enqueues that are waiting in one request, since a request costs a node far more than a job does. A call that
/// finds a free slot sends its job itself, at once.
/// </summary>
/// <remarks>
/// A merged request is tried once. Each call whose job it has not delivered then sends that job alone, with the same idempotency
/// key. So errors, retries and timeouts are always a call's own.
/// </remarks>
internal sealed class EnqueueMerger(RetryingConnection cluster)
{
    /// <summary>The longest line that is merged. No valid job has a longer one.</summary>
    public const int MaxLineBytes = 4 << 10;

    /// <summary>
    /// One request at a time would leave the connection idle during each commit, and many would each carry few jobs. With two,
    /// the next is on its way while the cluster commits the last.
    /// </summary>
    private const int Slots = 2;
    private const int MaxJobsPerRequest = 512;

    /// <summary>
    /// Slots time out, so requests to a node that does not answer would pile up. This bounds their connections.
    /// </summary>
    private const int MaxRequests = 64;

    /// <summary>A request gives up its slot after this time, so that calls do not wait for a distant or stuck node.</summary>
    private static readonly TimeSpan SlotTimeout = TimeSpan.FromMilliseconds(4);

    /// <summary>Guards the three fields below. Nothing is called under it.</summary>
    private readonly Lock _lock = new();
    private readonly Queue<Call> _waiting = new();
    private readonly RequestSize _size = new(MaxJobsPerRequest);
    private int _freeSlots = Slots;
    private int _requests;

    /// <summary>Waits until the job has been accepted, or the caller must send it.</summary>
    /// <param name="line">The job as NDJSON, with all of its settings.</param>
    /// <param name="cancellation">Ends the wait. The job is then left out, unless it is on its way with others.</param>
    public async Task<Turn> WaitAsync(ReadOnlyMemory<byte> line, CancellationToken cancellation)
    {
        cancellation.ThrowIfCancellationRequested();
        var call = new Call(line, Activity.Current?.Context);
        if (TakeSlotOrWait(call))
        {
            return new Turn(Slot: CreateSlot());
        }

        using CancellationTokenRegistration registration = cancellation.Register(() => call.TrySetCanceled(cancellation));
        return await call.Task.ConfigureAwait(false);
    }

    private bool TakeSlotOrWait(Call call)
    {
        lock (_lock)
        {
            if (_freeSlots == 0)
            {
                _waiting.Enqueue(call);
                return false;
            }

            _freeSlots--;
            return true;
        }
    }

    private Slot CreateSlot() => new(PassSlotOn, cluster.Connection.Time);

    /// <summary>Gives a slot that has been released to the waiting calls, or else frees it.</summary>
    private void PassSlotOn()
    {
        List<Call> calls = [];
        lock (_lock)
        {
            while (calls.Count < _size.MaxJobs && _waiting.TryDequeue(out Call? call))
            {
                if (!call.Task.IsCanceled)
                {
                    calls.Add(call);
                }
            }

            if (calls.Count == 0)
            {
                _freeSlots++;
                return;
            }
        }

        // The request belongs to no single call, so it must not inherit the context of the one that released the slot.
        ThreadPool.UnsafeQueueUserWorkItem(merger => _ = merger.ServeAsync(calls), this, preferLocal: true);
    }

    private async Task ServeAsync(List<Call> calls)
    {
        Slot slot = CreateSlot();
        if (calls.Count == 1 && calls[0].TrySetResult(new Turn(Slot: slot)))
        {
            return;
        }

        using (slot)
        {
            JobNodeException? failure = null;
            if (Interlocked.Increment(ref _requests) <= MaxRequests && calls.Count > 1)
            {
                // A failure of the merged request is not reported here. If it lasts, each call meets it alone, and reports it.
                Task sending = Tracing.RunLinkedAsync("send merged", calls.Select(call => call.Trace), () => SendAsync(calls));
                await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                failure = sending.Exception?.InnerException as JobNodeException;
            }

            Interlocked.Decrement(ref _requests);
            if (failure is not null)
            {
                lock (_lock)
                {
                    _size.TryHalve(failure, calls.Count);
                }
            }

            calls.ForEach(call => call.TrySetResult(new Turn(IsRetry: failure is { IsTransient: true })));

            // These callers often enqueue again at once. If they go first, they share the next request instead of racing for it.
            await Task.Yield();
        }
    }

    private async Task SendAsync(List<Call> calls)
    {
        await cluster.DiscoverIfDueAsync().ConfigureAwait(false);
        calls.RemoveAll(call => call.Task.IsCanceled);
        if (calls.Count == 0)
        {
            return;
        }

        var lines = new ArrayBufferWriter<byte>(calls.Sum(call => call.Line.Length));
        calls.ForEach(call => lines.Write(call.Line.Span));
        using var abort = new CancellationTokenSource();
        Task sending = BulkRequest.SendAsync(
            cluster.Connection, query: "", lines.WrittenMemory, preference: null, ReadAccepted, abort.Token);

        // A node without a leader holds a request, and would create its jobs long after their callers have given up.
        if (await Task.WhenAny(sending, WaitForAllAsync(calls)).ConfigureAwait(false) != sending
            && calls.Exists(call => call.Task.IsCanceled))
        {
            await abort.CancelAsync().ConfigureAwait(false);
        }

        await sending.ConfigureAwait(false);

        bool ReadAccepted(int index, ReadOnlySpan<byte> line)
        {
            EnqueuedJob? job = BulkRequest.ParseAccepted(line);
            if (index < calls.Count)
            {
                calls[index].TrySetResult(new Turn(job, IsRetry: job is null));
            }

            return job is not null;
        }
    }

    /// <summary>Unlike <c>Task.WhenAll</c>, this does not schedule a continuation for every call.</summary>
    private static async Task WaitForAllAsync(List<Call> calls)
    {
        while (calls.FindLast(call => !call.Task.IsCompleted)?.Task is Task waiting)
        {
            await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>How a call goes on. It must dispose this when it has ended.</summary>
    /// <param name="Job">The accepted job, or null if the caller must send it.</param>
    /// <param name="Slot">The slot that the caller holds while it does, if any.</param>
    /// <param name="IsRetry">Whether the merged request counts as the call's first attempt.</param>
    public readonly record struct Turn(EnqueuedJob? Job = null, IDisposable? Slot = null, bool IsRetry = false) : IDisposable
    {
        public void Dispose() => Slot?.Dispose();
    }

    private sealed class Call(ReadOnlyMemory<byte> line, ActivityContext? trace)
        : TaskCompletionSource<Turn>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public ReadOnlyMemory<byte> Line => line;

        public ActivityContext? Trace => trace;
    }

    /// <summary>The right to have a request in flight. It is released once, by disposal or by its timeout.</summary>
    private sealed class Slot : IDisposable
    {
        private readonly ITimer _timeout;
        private Action? _release;

        public Slot(Action release, TimeProvider time)
        {
            _release = release;
            _timeout = time.CreateTimer(_ => Release(), null, SlotTimeout, Timeout.InfiniteTimeSpan);
        }

        public void Dispose()
        {
            _timeout.Dispose();
            Release();
        }

        private void Release() => Interlocked.Exchange(ref _release, null)?.Invoke();
    }
}
