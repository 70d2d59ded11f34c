namespace JobNode.Api;

/// <summary>Services for middleware and extension methods, which get nothing injected.</summary>
internal static class HttpContextExtensions
{
    extension(HttpContext http)
    {
        public TimeProvider Time => http.RequestServices.GetRequiredService<TimeProvider>();
    }
}
