using System.Buffers;

namespace JobNode.Tests.Support;

/// <summary>Bytes in segments, as a pipe has them.</summary>
internal sealed class Segments : ReadOnlySequenceSegment<byte>
{
    /// <summary>Splits bytes into segments of random sizes: all tiny, all large, or in between.</summary>
    public static ReadOnlySequence<byte> Split(ReadOnlyMemory<byte> bytes, Random random)
    {
        int sizeMax = 4 << random.Next(16);
        var first = new Segments();
        Segments last = first;
        for (int at = 0; at < bytes.Length; at += last.Memory.Length)
        {
            var next = new Segments
            {
                Memory = bytes.Slice(at, Math.Min(bytes.Length - at, random.Next(sizeMax))),
                RunningIndex = at,
            };
            last.Next = next;
            last = next;
        }

        return new ReadOnlySequence<byte>(first, 0, last, last.Memory.Length);
    }
}
