using System.Runtime.CompilerServices;
using System.Threading.Channels;
using JobNode.Hashing.Messages;

namespace JobNode.Cli.Files;

/// <summary>
/// Lanes finish files in any order, but a batch lists its results in the order sent. So a file waits for those before it, though
/// not for long: one huge file or idle pipe must not keep the cluster from working.
/// </summary>
internal static class HashOrder
{
    /// <summary>About 4 MB, and a tenth of a second of work for the node.</summary>
    public const int MaxChunkFiles = 16_384;

    /// <summary>A request costs as much as a hundred files, so a chunk gathers files for this long.</summary>
    private static readonly TimeSpan GatherTime = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(1);

    /// <summary>Yields every file once, in chunks. A chunk is empty if no file became ready in time.</summary>
    public static async IAsyncEnumerable<List<HashedFile>> ReadChunksAsync(
        ChannelReader<HashedFile> hashed, TimeProvider time, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var waiting = new PriorityQueue<(HashedFile File, long Since), int>();
        Task<bool> readable = hashed.WaitToReadAsync(cancellation).AsTask();
        bool hasMore = true;
        for (int next = 0; hasMore || waiting.Count > 0;)
        {
            List<HashedFile> chunk = [];
            Task gathered = Task.Delay(GatherTime, time, cancellation);
            do
            {
                long now = time.GetTimestamp();
                if (hasMore && readable.IsCompleted && (hasMore = await readable))
                {
                    while (hashed.TryRead(out HashedFile file))
                    {
                        waiting.Enqueue((file, now), file.Index);
                    }

                    readable = hashed.WaitToReadAsync(cancellation).AsTask();
                }

                while (chunk.Count < MaxChunkFiles && waiting.TryPeek(out (HashedFile File, long Since) first, out int index)
                    && (index <= next || time.GetElapsedTime(first.Since, now) >= MaxDelay))
                {
                    chunk.Add(waiting.Dequeue().File);
                    next = Math.Max(next, index + 1);
                }
            }
            while (hasMore && chunk.Count < MaxChunkFiles && await Task.WhenAny(readable, gathered) == readable
                && !gathered.IsCompleted);
            yield return chunk;
        }
    }
}
