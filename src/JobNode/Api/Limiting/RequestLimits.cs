using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Primitives;

namespace JobNode.Api.Limiting;

/// <summary>
/// Limits a request's URL and headers. Kestrel would refuse them with an empty response, so its own limits are much higher, and
/// only bound the memory.
/// </summary>
internal static class RequestLimits
{
    public const int MaxUrlBytes = 8 << 10;
    public const int MaxHeaderBytes = 32 << 10;

    private const int MaxParsedBytes = 256 << 10;

    public static void Raise(KestrelServerLimits limits)
    {
        limits.MaxRequestLineSize = MaxParsedBytes;
        limits.MaxRequestHeadersTotalSize = MaxParsedBytes;
        limits.Http2.MaxRequestHeaderFieldSize = MaxParsedBytes;
    }

    public static Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        // Skip forwarded requests. The forwarding node has checked them, and the prefix and headers that it has added could push
        // a valid request over the limits.
        if (Caller.Of(http).IsForwarded)
        {
            return next(http);
        }

        int urlBytes = http.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget.Length;
        if (urlBytes > MaxUrlBytes)
        {
            return Problems.UrlTooLong(urlBytes).ExecuteAsync(http);
        }

        int headerBytes = 0;
        foreach ((string name, StringValues values) in http.Request.Headers)
        {
            foreach (string? value in values)
            {
                headerBytes += name.Length + (value?.Length ?? 0);
            }
        }

        return headerBytes > MaxHeaderBytes ? Problems.HeadersTooLarge(headerBytes).ExecuteAsync(http) : next(http);
    }
}
