using System.Buffers;
using static JobNode.Hashing.Sha512;

namespace JobNode.Hashing;

/// <summary>Hashes concurrent uploads together, each in a lane of a <see cref="MessageKernel"/>.</summary>
/// <remarks>
/// A lane only ever holds bytes that have arrived, so a slow client delays nobody, and nothing waits for lanes to fill. They fill
/// because the hashing is a work item of the thread pool: the requests queued before it add their bytes first. The busier the
/// node is, the more lanes are in use. An idle node hashes a lone upload on the caller's thread.
/// </remarks>
/// <param name="plan">The kernels.</param>
/// <param name="pool">The thread pool.</param>
internal sealed class MessageLanes(LanePlan<MessageKernel> plan, WorkQueue pool) : IThreadPoolWorkItem
{
    /// <summary>Fewer bytes are hashed sooner than they could be handed to another thread.</summary>
    public const int MinBytes = 8 << 10;

    /// <summary>Blocks per kernel call while lanes are free, about 20 µs: how long a newcomer waits for one.</summary>
    private const int SliceBlocks = 64;

    /// <summary>Blocks per lane before the thread returns to the pool, about 0.4 ms: how long other requests wait.</summary>
    private const int TurnBlocks = 1024;

    /// <summary>Backpressure: above this, callers hash before they return to the pool, which would only receive more.</summary>
    private const int MaxWaitingPerLane = 3;

    /// <summary>Guards the queue and the count. Nothing is called under it.</summary>
    private readonly Lock _lock = new();
    private readonly LinkedList<Chunk> _waiting = [];

    /// <summary>Turns that are queued or running: at least one while pieces wait. At most one per thread is queued.</summary>
    private int _turns;

    /// <summary>Hashes one message per thread, and so needs no measurement of the kernels.</summary>
    public static MessageLanes Scalar { get; } = new(new([MessageKernel.Single]), new WorkQueue());

    public int Lanes => plan.Lanes;

    /// <summary>Appends bytes to a message. They must stay unchanged until the task has completed.</summary>
    /// <param name="message">The message so far.</param>
    /// <param name="bytes">The next bytes.</param>
    /// <param name="mayBlock">Whether the caller has nothing else to do, so that its thread may do the hashing.</param>
    /// <returns>The message with these bytes.</returns>
    public ValueTask<BodyHasher> AppendAsync(BodyHasher message, in ReadOnlySequence<byte> bytes, bool mayBlock)
    {
        if (bytes.Length < MinBytes)
        {
            foreach (ReadOnlyMemory<byte> segment in bytes)
            {
                message.Append(segment.Span);
            }

            return new(message);
        }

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
            _turns += isFirst || isOverloaded ? 1 : 0;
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
        for (int budget = TurnBlocks; budget > 0 && until?.Task.IsCompleted != true && Refill(lanes) is { } kernel;)
        {
            bool isFull = lanes.Count == plan.Lanes;
            budget -= Absorb(kernel, lanes, isFull ? budget : SliceBlocks);

            // The requests that wait for this thread may fill the lanes.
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

    /// <summary>Takes the oldest pieces, as many as suit the fastest kernel. If more wait, another thread gets a turn.</summary>
    /// <returns>Null if there are none.</returns>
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

    /// <summary>Runs the kernel until the first lane has no more contiguous blocks, and completes finished pieces.</summary>
    /// <returns>The number of blocks per lane.</returns>
    private static unsafe int Absorb(MessageKernel kernel, List<Chunk> lanes, int blocks)
    {
        Span<ulong> states = stackalloc ulong[lanes.Count * DigestWords];
        Span<nint> messages = stackalloc nint[lanes.Count];
        for (int lane = 0; lane < lanes.Count; lane++)
        {
            Chunk chunk = lanes[lane];
            chunk.Message.CopyStateTo(states.Slice(lane * DigestWords, DigestWords));
            chunk.Pin = chunk.Segment.Pin();
            messages[lane] = (nint)chunk.Pin.Pointer;
            blocks = Math.Min(blocks, chunk.Segment.Length / BlockBytes);
        }

        kernel.Absorb(states, messages, blocks);
        for (int lane = 0; lane < lanes.Count; lane++)
        {
            Chunk chunk = lanes[lane];
            chunk.Pin.Dispose();
            chunk.Message.Resume(states.Slice(lane * DigestWords, DigestWords), blocks);
            chunk.Segment = chunk.Segment[(blocks * BlockBytes)..];
            if (!chunk.SeekNextBlock())
            {
                chunk.SetResult(chunk.Message);
            }
        }

        lanes.RemoveAll(chunk => chunk.Task.IsCompleted);
        return blocks;
    }

    /// <summary>Bytes of a message that are being hashed. It belongs to the queue or to one turn.</summary>
    private sealed class Chunk : TaskCompletionSource<BodyHasher>
    {
        public BodyHasher Message;

        public MemoryHandle Pin;

        private ReadOnlySequence<byte>.Enumerator _segments;

        public Chunk(BodyHasher message, in ReadOnlySequence<byte> bytes)
            : base(TaskCreationOptions.RunContinuationsAsynchronously) =>
            (Message, _segments, Node) = (message, bytes.GetEnumerator(), new(this));

        public LinkedListNode<Chunk> Node { get; }

        /// <summary>The rest of the current segment.</summary>
        public ReadOnlyMemory<byte> Segment { get; set; }

        /// <summary>Advances until <see cref="Segment"/> begins with a whole block. Blocks that straddle two segments are hashed
        /// on the way.</summary>
        /// <returns>False at the end.</returns>
        public bool SeekNextBlock()
        {
            while (Segment.Length < BlockBytes)
            {
                Message.Append(Segment.Span);
                if (!_segments.MoveNext())
                {
                    return false;
                }

                int head = Math.Min(_segments.Current.Length, Message.BytesToBlockEnd);
                Message.Append(_segments.Current.Span[..head]);
                Segment = _segments.Current[head..];
            }

            return true;
        }
    }
}

/// <summary>The thread pool, as <see cref="MessageLanes"/> uses it. Tests replace it to choose the order of events.</summary>
internal class WorkQueue
{
    public virtual int Threads => Environment.ProcessorCount;

    /// <summary>Whether work is waiting for a thread.</summary>
    public virtual bool HasBacklog => ThreadPool.PendingWorkItemCount > 0;

    /// <summary>Runs the work after all that is queued already.</summary>
    public virtual void Enqueue(IThreadPoolWorkItem work) => ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
}
