namespace JobNode.Api;

internal static class StaticContent
{
    private const int SliceBytes = 16 << 10;

    /// <summary>Sends bytes that all requests share. Kestrel copies whatever it is given, so it gets them in slices.</summary>
    public static async Task WriteSlicesAsync(this HttpResponse response, ReadOnlyMemory<byte> bytes)
    {
        for (int start = 0; start < bytes.Length; start += SliceBytes)
        {
            ReadOnlyMemory<byte> slice = bytes.Slice(start, Math.Min(SliceBytes, bytes.Length - start));
            await response.Body.WriteAsync(slice, response.HttpContext.RequestAborted);
        }
    }
}
