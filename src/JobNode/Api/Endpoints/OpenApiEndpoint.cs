using System.Text;
using JobNode.Security;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.OpenApi;

namespace JobNode.Api.Endpoints;

/// <summary>
/// <c>GET /openapi.json</c>. <c>MapOpenApi</c> would build the document for each request, which takes megabytes and needs no
/// token. Here it is built once.
/// </summary>
internal static class OpenApiEndpoint
{
    private const string DocumentName = "v1";

    public static void MapApiDescription(this IEndpointRouteBuilder routes)
    {
        var json = new Lazy<Task<byte[]>>(() => BuildAsync(routes.ServiceProvider));
        routes.MapGet("/openapi.json", async http =>
            {
                http.Response.ContentType = "application/json;charset=utf-8";
                await http.Response.WriteSlicesAsync(await json.Value);
            })
            .Allow(Audience.Public)
            .ExcludeFromDescription();
    }

    private static async Task<byte[]> BuildAsync(IServiceProvider services)
    {
        OpenApiDocument document =
            await services.GetRequiredKeyedService<IOpenApiDocumentProvider>(DocumentName).GetOpenApiDocumentAsync();
        return Encoding.UTF8.GetBytes(await document.SerializeAsJsonAsync(ApiDescription.Version));
    }
}
