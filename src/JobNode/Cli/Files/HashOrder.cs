using System.Runtime.CompilerServices;
using System.Threading.Channels;
using JobNode.Hashing.Messages;

namespace JobNode.Cli.Files;

/// <summary>
/// Lanes finish files in any order, but a batch lists its results in the order sent. So a file waits for those before it, though
/// not for long: one huge file or idle pipe must not keep the cluster from working.
/// </summary>
internal sealed class HashOrder
{
    /// <summary>A request with this many files has about 4 MB, and takes the node a tenth of a second.</summary>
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

    private readonly ChannelReader<HashedFile> _hashed;
    private readonly TimeProvider _time;
    private readonly List<HashedFile> _chunk = [];

    /// <summary>The files that wait for an earlier one, by index.</summary>
    private readonly PriorityQueue<(HashedFile File, long Since), int> _waiting = new();

    /// <summary>Completes with false once all files have been read from the channel.</summary>
    private Task<bool> _readable;
    private bool _hasMore = true;
    private int _nextIndex;
    private int _chunkLimit = UsualChunkFiles;
    private long _requestTicks;

    private HashOrder(ChannelReader<HashedFile> hashed, TimeProvider time, CancellationToken cancellation)
    {
        _hashed = hashed;
        _time = time;
        _readable = hashed.WaitToReadAsync(cancellation).AsTask();
    }

    /// <summary>This clock stops during requests, when backpressure may stall the file that the others wait for.</summary>
    private long Now => _time.GetTimestamp() - _requestTicks;

    /// <summary>Yields every file once, in chunks. A chunk is empty if no file became ready in time.</summary>
    /// <remarks>The next chunk reuses the list. Files that do not fit stay in the channel, as backpressure.</remarks>
    public static async IAsyncEnumerable<List<HashedFile>> ReadChunksAsync(
        ChannelReader<HashedFile> hashed, int count, TimeProvider time, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var order = new HashOrder(hashed, time, cancellation);
        while (order._hasMore || order._waiting.Count > 0)
        {
            await order.FillChunkAsync(count, cancellation);
            long yieldedAt = time.GetTimestamp();
            yield return order._chunk;
            order._requestTicks += time.GetTimestamp() - yieldedAt;
        }
    }

    private async Task FillChunkAsync(int count, CancellationToken cancellation)
    {
        _chunk.Clear();
        int enough = Math.Clamp((count - _nextIndex) * 2 / 3, MinChunkFiles, UsualChunkFiles);
        Task gathered = Task.Delay(GatherTime, _time, cancellation);
        do
        {
            await ReadAvailableAsync(cancellation);
            Release(mayOvertake: true);
            if (!_hasMore || _chunk.Count >= enough)
            {
                break;
            }

            await Task.WhenAny(_readable, gathered);
        }
        while (!gathered.IsCompleted);

        if (_chunk.Count > 0)
        {
            _chunkLimit = MaxChunkFiles;
        }
    }

    /// <summary>Takes the files that are already hashed, as far as the chunk has room.</summary>
    private async ValueTask ReadAvailableAsync(CancellationToken cancellation)
    {
        if (!_readable.IsCompleted)
        {
            return;
        }

        _hasMore = await _readable;
        if (!_hasMore)
        {
            return;
        }

        long now = Now;
        while (_chunk.Count < _chunkLimit && _hashed.TryRead(out HashedFile file))
        {
            if (file.Index == _nextIndex)
            {
                _chunk.Add(file);
                _nextIndex++;
            }
            else
            {
                _waiting.Enqueue((file, now), file.Index);
            }

            Release(mayOvertake: false);
        }

        _readable = _hashed.WaitToReadAsync(cancellation).AsTask();
    }

    /// <summary>Moves the waiting files whose turn has come into the chunk.</summary>
    private void Release(bool mayOvertake)
    {
        while (_chunk.Count < _chunkLimit && _waiting.TryPeek(out (HashedFile File, long Since) first, out int index))
        {
            bool isDue = index <= _nextIndex || (mayOvertake && _time.GetElapsedTime(first.Since, Now) >= MaxDelay);
            if (!isDue)
            {
                return;
            }

            _chunk.Add(_waiting.Dequeue().File);
            _nextIndex = Math.Max(_nextIndex, index + 1);
        }
    }
}
