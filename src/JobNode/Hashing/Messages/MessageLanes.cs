using System.Buffers;
using JobNode.Hashing.Kernels;

namespace JobNode.Hashing.Messages;

/// <summary>Hashes concurrent uploads in shared lanes. Each function has its own, since a kernel computes only one.</summary>
/// <param name="planOf">Returns a function's kernels for each number of messages.</param>
/// <param name="pool">The thread pool that does the hashing.</param>
internal sealed class MessageLanes(Func<HashFunction, LanePlan<MessageKernel>> planOf, WorkQueue pool)
{
    /// <summary>Smaller inputs are hashed inline, which is cheaper than a handoff to another thread.</summary>
    public const int MinBytes = 8 << 10;

    private readonly LaneQueue[] _queues = [.. HashFunction.All.Select(function => new LaneQueue(planOf(function), pool))];

    /// <summary>The lanes of <see cref="HashFunction.Baseline"/>, as a measure of how far to read ahead.</summary>
    public int Lanes => _queues[HashFunction.Baseline.Index].Lanes;

    public LanePlan<MessageKernel> PlanOf(HashFunction function) => _queues[function.Index].Plan;

    /// <summary>Appends bytes to a message. The caller must not modify or release them until the task completes.</summary>
    /// <param name="message">The current hash state.</param>
    /// <param name="bytes">The bytes to append.</param>
    /// <param name="mayBlock">Whether the hashing may run on the calling thread.</param>
    /// <returns>The updated hash state.</returns>
    public ValueTask<BodyHasher> AppendAsync(BodyHasher message, in ReadOnlySequence<byte> bytes, bool mayBlock)
    {
        if (bytes.Length >= MinBytes)
        {
            return _queues[message.Function.Index].AppendAsync(message, bytes, mayBlock);
        }

        message.Append(bytes);
        return new(message);
    }
}

/// <summary>A seam over the thread pool that lets tests control the scheduling of <see cref="MessageLanes"/>.</summary>
internal class WorkQueue
{
    public virtual int Threads => Environment.ProcessorCount;

    /// <summary>Whether any work items are waiting for a thread.</summary>
    public virtual bool HasBacklog => ThreadPool.PendingWorkItemCount > 0;

    /// <summary>Queues a work item on the global queue, behind all pending work.</summary>
    public virtual void Enqueue(IThreadPoolWorkItem work) => ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
}
