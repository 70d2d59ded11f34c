using System.Buffers;
using System.Buffers.Binary;
using System.IO.Pipelines;

namespace JobNode.Hosting.Http2;

/// <summary>
/// Passes Kestrel's frames on to a client, but replaces what they say about the windows of streams. The client thus sends only
/// what <see cref="Grant"/> allows, which must be within Kestrel's own window.
/// </summary>
internal sealed class FrameRelay : IAsyncDisposable
{
    private const int SettingBytes = 6;
    private const ushort InitialWindowSetting = 4;

    /// <summary>One TLS record. A larger batch would be a second copy of an answer that a slow client has not read.</summary>
    private const int FlushBytes = 16 << 10;

    /// <summary>
    /// Kestrel's flush ends only once its frames were sent, so its backpressure and its timeouts still work. They are relayed on
    /// its thread, because a switch would cost small requests a fifth of their throughput.
    /// </summary>
    private static readonly PipeOptions Unbuffered = new(
        readerScheduler: PipeScheduler.Inline,
        pauseWriterThreshold: 1,
        resumeWriterThreshold: 1,
        useSynchronizationContext: false);

    private readonly Pipe _frames = new(Unbuffered);

    /// <summary>The increments that are not sent yet, by stream. It is its own lock.</summary>
    private readonly Dictionary<int, int> _grants = [];
    private readonly PipeWriter _client;
    private readonly int _initialWindow;
    private readonly Task _relaying;
    private bool _isContinued;

    public FrameRelay(PipeWriter client, int initialWindow)
    {
        _client = client;
        _initialWindow = initialWindow;
        _relaying = RelayAsync();
    }

    /// <summary>Where Kestrel writes its frames.</summary>
    public PipeWriter Writer => _frames.Writer;

    /// <summary>Lets the client send this many more bytes on a stream.</summary>
    public void Grant(int stream, int bytes)
    {
        lock (_grants)
        {
            _grants[stream] = _grants.GetValueOrDefault(stream) + bytes;
        }

        _frames.Reader.CancelPendingRead();
    }

    public async ValueTask DisposeAsync()
    {
        await _frames.Writer.CompleteAsync();
        await _relaying;
    }

    private async Task RelayAsync()
    {
        Exception? failure = null;
        try
        {
            ReadResult read;
            do
            {
                read = await _frames.Reader.ReadAsync();
                ReadOnlySequence<byte> rest = read.Buffer;
                while (TryForwardFrame(ref rest))
                {
                    if (_client.UnflushedBytes >= FlushBytes)
                    {
                        await _client.FlushAsync();
                    }
                }

                WriteGrants();
                await _client.FlushAsync();
                _frames.Reader.AdvanceTo(rest.Start, rest.End);
            }
            while (!read.IsCompleted);
        }
        catch (Exception error)
        {
            // Kestrel's next flush throws it, as its own write would have.
            failure = error;
        }

        await _frames.Reader.CompleteAsync(failure);
    }

    private bool TryForwardFrame(ref ReadOnlySequence<byte> frames)
    {
        Span<byte> start = stackalloc byte[FrameHeader.Bytes];
        if (!new SequenceReader<byte>(frames).TryCopyTo(start))
        {
            return false;
        }

        var header = FrameHeader.Read(start);
        int length = FrameHeader.Bytes + header.Length;
        if (frames.Length < length)
        {
            return false;
        }

        if (header is not { Type: FrameType.WindowUpdate, Stream: not 0 })
        {
            Span<byte> frame = _client.GetSpan(length)[..length];
            frames.Slice(0, length).CopyTo(frame);
            if (header.Type == FrameType.Settings)
            {
                ReplaceInitialWindow(frame[FrameHeader.Bytes..]);
            }

            _client.Advance(length);
        }

        _isContinued = header.IsContinued;
        frames = frames.Slice(length);
        return true;
    }

    private void ReplaceInitialWindow(Span<byte> settings)
    {
        for (; !settings.IsEmpty; settings = settings[SettingBytes..])
        {
            if (BinaryPrimitives.ReadUInt16BigEndian(settings) == InitialWindowSetting)
            {
                BinaryPrimitives.WriteInt32BigEndian(settings[sizeof(ushort)..], _initialWindow);
            }
        }
    }

    private void WriteGrants()
    {
        const int Length = FrameHeader.Bytes + sizeof(int);
        if (_isContinued)
        {
            return;
        }

        lock (_grants)
        {
            foreach ((int stream, int bytes) in _grants)
            {
                Span<byte> frame = _client.GetSpan(Length);
                new FrameHeader(sizeof(int), FrameType.WindowUpdate, Flags: 0, stream).Write(frame);
                BinaryPrimitives.WriteInt32BigEndian(frame[FrameHeader.Bytes..], bytes);
                _client.Advance(Length);
            }

            _grants.Clear();
        }
    }
}
