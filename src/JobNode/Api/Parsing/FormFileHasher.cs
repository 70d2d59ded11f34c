using System.Buffers;
using System.IO.Pipelines;
using JobNode.Hashing.Messages;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes the files of one form in parallel lanes. Files arrive sequentially, so each is copied and hashed while the next ones
/// are read. A copy is released as soon as it is hashed, so a slow client does not pin memory.
/// </summary>
internal sealed class FormFileHasher(MessageLanes lanes, long maxFileBytes)
{
    /// <summary>Read-ahead per lane and request: two typical large files.</summary>
    private const int BytesPerLane = 512 << 10;

    /// <summary>Limit on copies across all requests. Beyond it, the lanes are full without read-ahead.</summary>
    private const long MaxTotalBytes = 32 << 20;

    private static long _totalBytes;

    private readonly Queue<(Task Hashed, int Bytes)> _inFlight = new();
    private int _inFlightBytes;

    /// <summary>Reads a file to its end.</summary>
    /// <returns>The file's length, and its digest, which may still be pending.</returns>
    /// <exception cref="ProblemException">The file is too large.</exception>
    public async ValueTask<(long Length, Task<UploadDigest> Digest)> ReadAsync(PipeReader file, UploadHasher initial)
    {
        Task<UploadHasher> hasher = Task.FromResult(initial);
        long length = 0;
        while (true)
        {
            ReadResult read = await file.ReadAsync();
            (ReadOnlySequence<byte> chunk, bool isLast) = Uploads.TakeChunk(read);
            length += chunk.Length;
            if (length > maxFileBytes)
            {
                file.AdvanceTo(chunk.End);
                throw new ProblemException(Problems.BodyTooLarge(maxFileBytes));
            }

            int bytes = (int)chunk.Length;
            byte[] copy = ArrayPool<byte>.Shared.Rent(bytes);
            chunk.CopyTo(copy);
            file.AdvanceTo(chunk.End);
            hasher = AppendAsync(hasher, copy, bytes);
            _inFlight.Enqueue((hasher, bytes));
            _inFlightBytes += bytes;
            await ApplyBackpressureAsync();
            if (isLast)
            {
                return (length, FinishAsync(hasher));
            }
        }
    }

    private static async Task<UploadDigest> FinishAsync(Task<UploadHasher> hasher) => (await hasher).Finish();

    private async Task<UploadHasher> AppendAsync(Task<UploadHasher> hasher, byte[] copy, int bytes)
    {
        Interlocked.Add(ref _totalBytes, bytes);
        UploadHasher updated = await hasher;
        updated.Main = await lanes.AppendAsync(updated.Main, new(copy, 0, bytes), mayBlock: false);
        updated.AppendToOthers(new(copy, 0, bytes));
        Interlocked.Add(ref _totalBytes, -bytes);
        ArrayPool<byte>.Shared.Return(copy);
        return updated;
    }

    private async ValueTask ApplyBackpressureAsync()
    {
        while (_inFlight.TryPeek(out (Task Hashed, int Bytes) oldest)
            && (oldest.Hashed.IsCompleted
                || _inFlightBytes > lanes.Lanes * BytesPerLane
                || Volatile.Read(ref _totalBytes) > MaxTotalBytes))
        {
            await oldest.Hashed;
            _inFlightBytes -= _inFlight.Dequeue().Bytes;
        }
    }
}
