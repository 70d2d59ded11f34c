using System.Buffers;
using System.IO.Pipelines;
using JobNode.Api.Limiting;
using JobNode.Hashing.Messages;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes the files of one form in parallel lanes. Files arrive sequentially, so each is copied and hashed while the next ones
/// are read. A copy is released as soon as it is hashed, so a slow client does not pin memory. If the node has no memory to
/// spare, each copy is hashed before the next is read.
/// </summary>
internal sealed class FormFileHasher(MessageLanes lanes, MemoryAllowance allowance, long maxFileBytes)
{
    /// <summary>Read-ahead per lane and request: two typical large files.</summary>
    private const int BytesPerLane = 512 << 10;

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
            MemoryAllowance.Share share = allowance.CreateShare();
            bool mayReadAhead = share.TryGrow(copy.Length);
            hasher = AppendAsync(hasher, copy, bytes, share);
            _inFlight.Enqueue((hasher, bytes));
            _inFlightBytes += bytes;
            await ApplyBackpressureAsync(maxBytes: mayReadAhead ? lanes.Lanes * BytesPerLane : 0);
            if (isLast)
            {
                return (length, FinishAsync(hasher));
            }
        }
    }

    private static async Task<UploadDigest> FinishAsync(Task<UploadHasher> hasher) => (await hasher).Finish();

    private async Task<UploadHasher> AppendAsync(Task<UploadHasher> hasher, byte[] copy, int bytes, IDisposable share)
    {
        using IDisposable held = share;
        UploadHasher updated = await hasher;
        updated.Main = await lanes.AppendAsync(updated.Main, new(copy, 0, bytes), mayBlock: false);
        updated.AppendToOthers(new(copy, 0, bytes));
        ArrayPool<byte>.Shared.Return(copy);
        return updated;
    }

    private async ValueTask ApplyBackpressureAsync(int maxBytes)
    {
        while (_inFlight.TryPeek(out (Task Hashed, int Bytes) oldest) && (oldest.Hashed.IsCompleted || _inFlightBytes > maxBytes))
        {
            await oldest.Hashed;
            _inFlightBytes -= _inFlight.Dequeue().Bytes;
        }
    }
}
