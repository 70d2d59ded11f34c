using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using JobNode.Api.Parsing;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Tests.Api.Parsing;

/// <summary>Delivers and reads a multipart form in small pieces of random sizes.</summary>
internal static class ArrivingForm
{
    /// <summary>Returns a reader to which the body arrives a few bytes at a time, in random segments.</summary>
    public static MultipartPipeReader Open(byte[] body, string boundary, Random random) =>
        new(Request(body, random), boundary, Timeout.InfiniteTimeSpan);

    /// <summary>Returns a request whose body arrives in that way.</summary>
    public static HttpContext Request(byte[] body, Random random)
    {
        var http = new DefaultHttpContext();
        http.Features.Set<IRequestBodyPipeFeature>(new ArrivingBody(Segments.Split(body, new(random.Next())), random));
        return http;
    }

    /// <summary>Reads a part to its end as Latin-1, a few bytes at a time.</summary>
    public static async Task<string> ReadContentAsync(PipeReader part, Random random)
    {
        var content = new StringBuilder();
        for (bool isEnd = false; !isEnd;)
        {
            ReadResult read = await part.ReadAsync();
            ReadOnlySequence<byte> segment = read.Buffer.Slice(0, Math.Min(read.Buffer.Length, random.Next(1, 40)));
            content.Append(Encoding.Latin1.GetString(segment));
            isEnd = read.IsCompleted && segment.Length == read.Buffer.Length;
            part.AdvanceTo(segment.End);
        }

        return content.ToString();
    }

    /// <summary>Delivers a few more bytes whenever all buffered bytes have been examined.</summary>
    private sealed class ArrivingBody(ReadOnlySequence<byte> body, Random random) : PipeReader, IRequestBodyPipeFeature
    {
        private ReadOnlySequence<byte> _rest = body;
        private long _arrived;
        private long _examined;

        public PipeReader Reader => this;

        public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            _arrived = Math.Min(_rest.Length, _arrived + (_examined == _arrived ? random.Next(1, 30) : 0));
            return new(new ReadResult(_rest.Slice(0, _arrived), isCanceled: false, isCompleted: _arrived == _rest.Length));
        }

        public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
        {
            _examined = _rest.Slice(consumed, examined).Length;
            _arrived -= _rest.Slice(0, consumed).Length;
            _rest = _rest.Slice(consumed);
        }

        public override bool TryRead(out ReadResult result) => throw new NotSupportedException();

        public override void CancelPendingRead() => throw new NotSupportedException();

        public override void Complete(Exception? exception = null) => throw new NotSupportedException();
    }
}
