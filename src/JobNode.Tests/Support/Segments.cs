using System.Buffers;

namespace JobNode.Tests.Support;

/// <summary>Builds multi-segment sequences, like those that a pipe returns.</summary>
internal sealed class Segments : ReadOnlySequenceSegment<byte>
{
    /// <summary>Splits bytes into segments of random sizes: all tiny, all large, or in between.</summary>
    public static ReadOnlySequence<byte> Split(ReadOnlyMemory<byte> bytes, Random random)
    {
        int maxSize = 4 << random.Next(16);
        var first = new Segments();
        Segments last = first;
        for (int offset = 0; offset < bytes.Length; offset += last.Memory.Length)
        {
            var next = new Segments
            {
                Memory = bytes.Slice(offset, Math.Min(bytes.Length - offset, random.Next(maxSize))),
                RunningIndex = offset,
            };
            last.Next = next;
            last = next;
        }

        return new ReadOnlySequence<byte>(first, 0, last, last.Memory.Length);
    }
}
