namespace JobNode.Api;

/// <summary>Services for middleware and extension methods, which get nothing injected.</summary>
internal static class CallServices
{
    extension(HttpContext http)
    {
        public TimeProvider Time => http.RequestServices.GetRequiredService<TimeProvider>();
    }
}
