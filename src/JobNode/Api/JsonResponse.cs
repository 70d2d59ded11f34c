using System.Buffers;
using System.Text.Json;
using DotNext.Buffers;
using JobNode.Api.Limiting;

namespace JobNode.Api;

/// <summary>A JSON response with a trailing newline, so that the shell prompt starts on its own line.</summary>
internal sealed class JsonResponse(object value) : IResult
{
    /// <summary>
    /// The buffer uses pooled memory. A thousand results would otherwise land on the large object heap and trigger full GCs.
    /// </summary>
    [ThreadStatic]
    private static PoolingBufferWriter<byte>? s_json;

    [ThreadStatic]
    private static Utf8JsonWriter? s_writer;

    /// <summary>It is dropped once it is serialized, because a slow reader keeps this response alive.</summary>
    private object? _value = value;

    /// <summary>Set for a pull whose results no retry and no lease would bring back.</summary>
    public bool IsUnrepeatable { get; init; }

    public Task ExecuteAsync(HttpContext httpContext)
    {
        s_json ??= new PoolingBufferWriter<byte>();
        s_writer ??= new Utf8JsonWriter(s_json);
        PoolingBufferWriter<byte> json = s_json;
        Utf8JsonWriter writer = s_writer;
        try
        {
            writer.Reset(json);
            JsonSerializer.Serialize(writer, _value, _value!.GetType(), ApiJson.Default);
            _value = null;
            writer.Flush();
            json.Add((byte)'\n');
            RequestMemory.Find(httpContext)?.Settle(json.WrittenCount);
            httpContext.Response.ContentType = "application/json";
            httpContext.Response.ContentLength = json.WrittenCount;

            // On the cluster port, an HTTP/2 stream that was reset has an empty buffer unless a size is named, and Write throws.
            _ = httpContext.Response.BodyWriter.GetSpan(1);
            httpContext.Response.BodyWriter.Write(json.WrittenMemory.Span);
        }
        finally
        {
            json.Clear();
        }

        Task sending = httpContext.Response.Body.FlushAsync(httpContext.RequestAborted);
        return httpContext.DisconnectIfStalledAsync(sending, IsUnrepeatable);
    }
}
