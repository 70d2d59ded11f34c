using System.Buffers;
using JobNode.Hashing.Kernels;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Messages;

/// <summary>The uploads of one function that wait for the lanes of a <see cref="MessageKernel"/>.</summary>
/// <remarks>
/// A lane only ever holds bytes that have already arrived, so a slow client delays no one, and nothing waits for lanes to fill.
/// Batching arises because hashing runs as a thread pool work item (a "turn"): requests queued ahead of it add their bytes first.
/// Lane occupancy therefore rises with load. An idle node hashes a single upload on the caller's thread.
/// </remarks>
/// <param name="plan">The kernels to use for each number of messages.</param>
/// <param name="pool">The thread pool that runs the turns.</param>
internal sealed class LaneQueue(LanePlan<MessageKernel> plan, WorkQueue pool) : IThreadPoolWorkItem
{
    /// <summary>Blocks per kernel call while lanes are free. Bounds a new upload's wait for a lane to about 20 µs.</summary>
    private const int SliceBlocks = 64;

    /// <summary>Blocks per lane before a turn yields its thread. Bounds the delay to other requests to about 0.4 ms.</summary>
    private const int TurnBlocks = 1024;

    /// <summary>Backpressure: beyond this backlog, callers hash inline instead of freeing their thread to receive more.</summary>
    private const int MaxWaitingPerLane = 3;

    /// <summary>Guards _waiting and _turns. Hashing and thread pool scheduling happen outside the lock.</summary>
    private readonly Lock _lock = new();
    private readonly LinkedList<Chunk> _waiting = [];

    /// <summary>
    /// The number of queued or running turns. Invariant: at least one while chunks are waiting, and at most one queued per pool
    /// thread.
    /// </summary>
    private int _turns;

    public LanePlan<MessageKernel> Plan => plan;

    public int Lanes => plan.Lanes;

    /// <inheritdoc cref="MessageLanes.AppendAsync"/>
    public ValueTask<BodyHasher> AppendAsync(BodyHasher message, in ReadOnlySequence<byte> bytes, bool mayBlock)
    {
        var chunk = new Chunk(message, bytes);
        if (!chunk.SeekNextBlock())
        {
            return new(chunk.Message);
        }

        bool isFirst, isOverloaded;
        lock (_lock)
        {
            _waiting.AddLast(chunk.Node);
            isFirst = _turns == 0;
            isOverloaded = _waiting.Count > MaxWaitingPerLane * plan.Lanes * pool.Threads;
            if (isFirst || isOverloaded)
            {
                _turns++;
            }
        }

        if (isOverloaded || (isFirst && mayBlock && !pool.HasBacklog))
        {
            RunTurn(until: chunk);
        }
        else if (isFirst)
        {
            pool.Enqueue(this);
        }

        return new(chunk.Task);
    }

    void IThreadPoolWorkItem.Execute() => RunTurn(until: null);

    private void RunTurn(Chunk? until)
    {
        var lanes = new List<Chunk>(plan.Lanes);
        int budget = TurnBlocks;
        while (budget > 0 && until?.Task.IsCompleted != true && Refill(lanes) is { } kernel)
        {
            bool isFull = lanes.Count == plan.Lanes;
            budget -= Absorb(kernel, lanes, isFull ? budget : SliceBlocks);

            // Yield, because the requests queued on the pool may fill the empty lanes.
            if (!isFull && pool.HasBacklog)
            {
                break;
            }
        }

        lock (_lock)
        {
            Requeue(lanes);
            if (_waiting.Count == 0 || _turns > pool.Threads)
            {
                _turns--;
                return;
            }
        }

        pool.Enqueue(this);
    }

    /// <summary>
    /// Fills the lanes with the oldest chunks, up to the width of the best kernel. Schedules another turn if chunks remain.
    /// </summary>
    /// <returns>The kernel to run, or null if no chunks are waiting.</returns>
    private MessageKernel? Refill(List<Chunk> lanes)
    {
        MessageKernel kernel;
        lock (_lock)
        {
            Requeue(lanes);
            if (_waiting.Count == 0)
            {
                return null;
            }

            kernel = plan.FirstKernel(Math.Min(_waiting.Count, plan.Lanes));
            while (lanes.Count < kernel.Lanes && _waiting.First is { } oldest)
            {
                lanes.Add(oldest.Value);
                _waiting.RemoveFirst();
            }

            if (_waiting.Count == 0 || _turns >= pool.Threads)
            {
                return kernel;
            }

            _turns++;
        }

        pool.Enqueue(this);
        return kernel;
    }

    private void Requeue(List<Chunk> lanes)
    {
        for (int lane = lanes.Count - 1; lane >= 0; lane--)
        {
            _waiting.AddFirst(lanes[lane].Node);
        }

        lanes.Clear();
    }

    /// <summary>Runs the kernel until some lane runs out of contiguous blocks, then completes the finished chunks.</summary>
    /// <returns>The number of blocks absorbed per lane.</returns>
    private static unsafe int Absorb(MessageKernel kernel, List<Chunk> lanes, int blocks)
    {
        Span<ulong> states = stackalloc ulong[lanes.Count * StateWords];
        Span<nint> messages = stackalloc nint[lanes.Count];
        for (int lane = 0; lane < lanes.Count; lane++)
        {
            Chunk chunk = lanes[lane];
            chunk.Message.CopyStateTo(states.Slice(lane * StateWords, StateWords));
            chunk.Pin = chunk.Buffer.Pin();
            messages[lane] = (nint)chunk.Pin.Pointer;
            blocks = Math.Min(blocks, chunk.Buffer.Length / kernel.Function.BlockBytes);
        }

        kernel.Absorb(states, messages, blocks);
        for (int lane = 0; lane < lanes.Count; lane++)
        {
            Chunk chunk = lanes[lane];
            chunk.Pin.Dispose();
            chunk.Message.Resume(states.Slice(lane * StateWords, StateWords), blocks);
            chunk.Buffer = chunk.Buffer[(blocks * kernel.Function.BlockBytes)..];
            if (!chunk.SeekNextBlock())
            {
                chunk.SetResult(chunk.Message);
            }
        }

        lanes.RemoveAll(chunk => chunk.Task.IsCompleted);
        return blocks;
    }

    /// <summary>A pending append. It is owned either by the queue or by exactly one turn.</summary>
    private sealed class Chunk : TaskCompletionSource<BodyHasher>
    {
        public BodyHasher Message;

        public MemoryHandle Pin;

        private ReadOnlySequence<byte>.Enumerator _buffers;

        public Chunk(BodyHasher message, in ReadOnlySequence<byte> bytes)
            : base(TaskCreationOptions.RunContinuationsAsynchronously)
        {
            Message = message;
            _buffers = bytes.GetEnumerator();
            Node = new(this);
        }

        public LinkedListNode<Chunk> Node { get; }

        /// <summary>The unhashed remainder of the current buffer.</summary>
        public ReadOnlyMemory<byte> Buffer { get; set; }

        /// <summary>
        /// Advances until <see cref="Buffer"/> starts with a full block, hashing inline any block that straddles buffers.
        /// </summary>
        /// <returns>False if the input is exhausted.</returns>
        public bool SeekNextBlock()
        {
            while (Buffer.Length < Message.Function.BlockBytes)
            {
                Message.Append(Buffer.Span);
                if (!_buffers.MoveNext())
                {
                    return false;
                }

                int head = Math.Min(_buffers.Current.Length, Message.BytesToBlockEnd);
                Message.Append(_buffers.Current.Span[..head]);
                Buffer = _buffers.Current[head..];
            }

            return true;
        }
    }
}
