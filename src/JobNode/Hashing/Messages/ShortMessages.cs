using System.Buffers;
using System.Runtime.CompilerServices;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Messages;

/// <summary>Hashes many messages of a few blocks each in lanes, on the calling thread.</summary>
internal static class ShortMessages
{
    /// <param name="plan">The kernels.</param>
    /// <param name="items">One for each message.</param>
    /// <param name="maxBytes">The length of the longest message, or more.</param>
    /// <param name="write">Writes an item's message, and returns its length.</param>
    /// <param name="digests">Receives the hash of each message. It may be the same memory as the items.</param>
    [SkipLocalsInit]
    public static unsafe void HashEach<T>(
        this LanePlan<MessageKernel> plan,
        ReadOnlySpan<T> items,
        int maxBytes,
        Func<T, Span<byte>, int> write,
        Span<Digest512> digests)
    {
        HashFunction function = plan.Function;
        int lanes = Math.Min(items.Length, plan.Lanes);
        int stride = maxBytes + (2 * function.BlockBytes);
        Span<ulong> states = stackalloc ulong[lanes * StateWords];
        Span<nint> messages = stackalloc nint[lanes];
        Span<int> blocks = stackalloc int[lanes];
        byte[] buffer = ArrayPool<byte>.Shared.Rent(lanes * stride);
        fixed (byte* start = buffer)
        {
            for (int first = 0, width; first < items.Length; first += width)
            {
                MessageKernel kernel = plan.FirstKernel(Math.Min(items.Length - first, lanes));
                width = Math.Min(items.Length - first, kernel.Lanes);
                int shared = int.MaxValue;
                for (int i = 0; i < width; i++)
                {
                    Span<byte> message = buffer.AsSpan(i * stride, stride);
                    int length = write(items[first + i], message[..maxBytes]);
                    blocks[i] = BodyHasher.Pad(function, message, length, (ulong)length) / function.BlockBytes;
                    shared = Math.Min(shared, blocks[i]);
                    messages[i] = (nint)(start + (i * stride));
                    function.InitialState.Span.CopyTo(states[(i * StateWords)..]);
                }

                kernel.Absorb(states[..(width * StateWords)], messages[..width], shared);
                for (int i = 0; i < width; i++)
                {
                    Span<ulong> state = states.Slice(i * StateWords, StateWords);
                    if (blocks[i] > shared)
                    {
                        function.Stream.Absorb(state, [messages[i] + (shared * function.BlockBytes)], blocks[i] - shared);
                    }

                    function.WriteDigest(state, digests[first + i].Bytes);
                }
            }
        }

        ArrayPool<byte>.Shared.Return(buffer);
    }
}
