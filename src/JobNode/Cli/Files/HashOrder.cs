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

    /// <summary>
    /// A request costs as much as two hundred files, so a chunk waits for this many. The first takes no more, so that a refusal
    /// comes before much was sent.
    /// </summary>
    private const int UsualChunkFiles = 1_024;

    /// <summary>Chunks shrink to this towards the end, since nothing else runs during the last request.</summary>
    private const int MinChunkFiles = 128;

    private static readonly TimeSpan GatherTime = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(1);

    /// <summary>Yields every file once, in chunks. A chunk is empty if no file became ready in time.</summary>
    /// <remarks>The next chunk reuses the list. Files that do not fit stay in the channel, as backpressure.</remarks>
    public static async IAsyncEnumerable<List<HashedFile>> ReadChunksAsync(
        ChannelReader<HashedFile> hashed, int count, TimeProvider time, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var waiting = new PriorityQueue<(HashedFile File, long Since), int>();
        Task<bool> readable = hashed.WaitToReadAsync(cancellation).AsTask();
        bool hasMore = true;
        List<HashedFile> chunk = [];
        (int next, int limit, long requestTicks) = (0, UsualChunkFiles, 0);
        for (; hasMore || waiting.Count > 0; chunk.Clear())
        {
            int enough = Math.Clamp((count - next) * 2 / 3, MinChunkFiles, UsualChunkFiles);
            Task gathered = Task.Delay(GatherTime, time, cancellation);
            do
            {
                long now = Now();
                if (hasMore && readable.IsCompleted && (hasMore = await readable))
                {
                    while (chunk.Count < limit && hashed.TryRead(out HashedFile file))
                    {
                        if (file.Index == next)
                        {
                            chunk.Add(file);
                            next++;
                        }
                        else
                        {
                            waiting.Enqueue((file, now), file.Index);
                        }

                        Release(mayOvertake: false);
                    }

                    readable = hashed.WaitToReadAsync(cancellation).AsTask();
                }

                Release(mayOvertake: true);
            }
            while (hasMore && chunk.Count < enough && await Task.WhenAny(readable, gathered) == readable
                && !gathered.IsCompleted);

            limit = chunk.Count > 0 ? MaxChunkFiles : limit;
            long yieldedAt = time.GetTimestamp();
            yield return chunk;
            requestTicks += time.GetTimestamp() - yieldedAt;
        }

        // Excludes the time spent in requests, when backpressure may stall the file that the others wait for.
        long Now() => time.GetTimestamp() - requestTicks;

        void Release(bool mayOvertake)
        {
            while (chunk.Count < limit && waiting.TryPeek(out (HashedFile File, long Since) first, out int index)
                && (index <= next || (mayOvertake && time.GetElapsedTime(first.Since, Now()) >= MaxDelay)))
            {
                chunk.Add(waiting.Dequeue().File);
                next = Math.Max(next, index + 1);
            }
        }
    }
}
