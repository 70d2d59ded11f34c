using System.Buffers;
using System.IO.Pipelines;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes the files of one form together in lanes. They arrive one after the other, so each is copied, and hashed while the next
/// ones are read. A copy is released as soon as it is hashed, however slow the client is.
/// </summary>
internal sealed class FileHashes(MessageLanes lanes, long fileBytesMax)
{
    /// <summary>How far a request reads ahead: two of the largest usual files.</summary>
    private const int BytesPerLane = 512 << 10;

    /// <summary>The copies of all requests. Above this, there are enough to fill the lanes without reading ahead.</summary>
    private const long AllBytesMax = 32 << 20;

    private static long _allBytes;

    private readonly Queue<(Task Hashed, int Bytes)> _copies = new();
    private int _bytes;

    /// <summary>Reads a file to its end.</summary>
    /// <returns>Its length, and its digest, which may not be computed yet.</returns>
    /// <exception cref="ProblemException">It is too large.</exception>
    public async ValueTask<(long Length, Task<Digest512> Digest)> ReadAsync(PipeReader file)
    {
        Task<BodyHasher> message = Task.FromResult(new BodyHasher());
        for (long length = 0; ;)
        {
            ReadResult read = await file.ReadAsync();
            (ReadOnlySequence<byte> piece, bool isLast) = Uploads.TakePiece(read);
            length += piece.Length;
            if (length > fileBytesMax)
            {
                file.AdvanceTo(piece.End);
                throw new ProblemException(Problems.BodyTooLarge(fileBytesMax));
            }

            int bytes = (int)piece.Length;
            byte[] copy = ArrayPool<byte>.Shared.Rent(bytes);
            piece.CopyTo(copy);
            file.AdvanceTo(piece.End);
            message = AppendAsync(message, copy, bytes);
            _copies.Enqueue((message, bytes));
            _bytes += bytes;
            await ApplyBackpressureAsync();
            if (isLast)
            {
                return (length, FinishAsync(message));
            }
        }
    }

    private static async Task<Digest512> FinishAsync(Task<BodyHasher> message) => (await message).Finish();

    private async Task<BodyHasher> AppendAsync(Task<BodyHasher> message, byte[] copy, int bytes)
    {
        Interlocked.Add(ref _allBytes, bytes);
        BodyHasher longer = await lanes.AppendAsync(await message, new(copy, 0, bytes), mayBlock: false);
        Interlocked.Add(ref _allBytes, -bytes);
        ArrayPool<byte>.Shared.Return(copy);
        return longer;
    }

    private async ValueTask ApplyBackpressureAsync()
    {
        while (_copies.TryPeek(out (Task Hashed, int Bytes) oldest)
            && (oldest.Hashed.IsCompleted || _bytes > lanes.Lanes * BytesPerLane || Volatile.Read(ref _allBytes) > AllBytesMax))
        {
            await oldest.Hashed;
            _bytes -= _copies.Dequeue().Bytes;
        }
    }
}
