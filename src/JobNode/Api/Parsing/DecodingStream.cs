using System.Buffers;
using System.IO.Compression;

namespace JobNode.Api.Parsing;

/// <summary>
/// Decompresses all of its source, or throws an <see cref="InvalidDataException"/>. The framework's streams silently drop
/// whatever follows the compressed data; only its decoders say how much they have consumed.
/// </summary>
internal sealed class DecodingStream : Stream
{
    private readonly Stream _source;
    private readonly Func<Decoder> _createDecoder;
    private readonly bool _allowsSeveralMembers;
    private readonly byte[] _input = new byte[16 << 10];
    private ReadOnlyMemory<byte> _unread;

    /// <summary>Null unless a member has begun, and has not ended yet.</summary>
    private Decoder? _decoder;

    private bool _hasWholeMember;

    private DecodingStream(Stream source, bool allowsSeveralMembers, Func<Decoder> createDecoder)
    {
        _source = source;
        _allowsSeveralMembers = allowsSeveralMembers;
        _createDecoder = createDecoder;
    }

    private delegate OperationStatus Decompress(ReadOnlySpan<byte> input, Span<byte> output, out int consumed, out int written);

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    /// <summary>A gzip file is a series of members (RFC 1952, section 2.2). The other formats have only one.</summary>
    public static DecodingStream GZip(Stream source) => new(source, allowsSeveralMembers: true, static () =>
    {
        var decoder = new GZipDecoder();
        return new(decoder.Decompress, decoder.Dispose);
    });

    public static DecodingStream ZLib(Stream source) => new(source, allowsSeveralMembers: false, static () =>
    {
        var decoder = new ZLibDecoder();
        return new(decoder.Decompress, decoder.Dispose);
    });

    public static DecodingStream Brotli(Stream source) => new(source, allowsSeveralMembers: false, static () =>
    {
        // This is a struct, so each method group would get a copy of its own.
        var decoder = default(BrotliDecoder);
        return new(
            (input, output, out consumed, out written) => decoder.Decompress(input, output, out consumed, out written),
            () => decoder.Dispose());
    });

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        while (true)
        {
            // Even without unread input, the decoder may have output left.
            int written = Decode(buffer.Span);
            if (written > 0 || buffer.IsEmpty)
            {
                return written;
            }

            _unread = _input.AsMemory(0, await _source.ReadAsync(_input, cancellationToken));
            if (_unread.IsEmpty)
            {
                return _decoder is null ? 0 : throw Invalid("it is truncated");
            }
        }
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Flush() => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        _decoder?.Free();
        _source.Dispose();
        base.Dispose(disposing);
    }

    /// <summary>Goes on until the output is full, or the input is used up.</summary>
    private int Decode(Span<byte> output)
    {
        int total = 0;
        while (total < output.Length && (_decoder is not null || !_unread.IsEmpty))
        {
            if (_hasWholeMember && !_allowsSeveralMembers)
            {
                throw new InvalidDataException("other bytes follow its end");
            }

            _decoder ??= _createDecoder();
            OperationStatus status = _decoder.Decompress(_unread.Span, output[total..], out int consumed, out int written);
            _unread = _unread[consumed..];
            total += written;
            if (status == OperationStatus.InvalidData)
            {
                throw Invalid("it is corrupt");
            }

            if (status != OperationStatus.Done)
            {
                break;
            }

            _decoder.Free();
            _decoder = null;
            _hasWholeMember = true;
        }

        return total;
    }

    /// <summary>A damaged later member cannot be told from bytes that were never meant as one.</summary>
    private InvalidDataException Invalid(string reason) =>
        new(_hasWholeMember ? $"{reason}, or other bytes follow its end" : reason);

    private sealed record Decoder(Decompress Decompress, Action Free);
}
