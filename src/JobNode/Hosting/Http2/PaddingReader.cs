using System.Buffers;
using System.IO.Pipelines;

namespace JobNode.Hosting.Http2;

/// <summary>
/// Finds the padding in a client's frames. It counts against a stream's window but is no part of the body, so
/// <see cref="WindowedBody"/> alone would let that window shrink to nothing.
/// </summary>
/// <param name="client">All that the client sends.</param>
/// <param name="grant">Receives a stream, and the bytes to return to its window.</param>
internal sealed class PaddingReader(PipeReader client, Action<int, int> grant) : ObservedReader(client)
{
    private const int PrefaceBytes = 24;

    /// <summary>The next frame's header, and the length of its padding.</summary>
    private readonly byte[] _start = new byte[FrameHeader.Bytes + 1];
    private int _startBytes;
    private long _bytesToSkip = PrefaceBytes;

    protected override void OnExamined(in ReadOnlySequence<byte> bytes)
    {
        var reader = new SequenceReader<byte>(bytes);
        while (_bytesToSkip < reader.Remaining)
        {
            reader.Advance(_bytesToSkip);
            reader.TryRead(out _start[_startBytes++]);
            _bytesToSkip = _startBytes < FrameHeader.Bytes ? 0 : InspectFrame();
        }

        _bytesToSkip -= reader.Remaining;
    }

    /// <summary>Returns how many bytes precede the next one of interest.</summary>
    private int InspectFrame()
    {
        var header = FrameHeader.Read(_start);
        if (!header.IsPaddedData)
        {
            _startBytes = 0;
            return header.Length;
        }

        if (_startBytes < _start.Length)
        {
            return 0;
        }

        grant(header.Stream, 1 + _start[^1]);
        _startBytes = 0;
        return header.Length - 1;
    }
}
