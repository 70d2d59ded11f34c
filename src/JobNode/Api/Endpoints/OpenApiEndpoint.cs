using System.Text;
using System.Text.Json;
using JobNode.Security;
using Microsoft.AspNetCore.Http.Extensions;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.OpenApi;

namespace JobNode.Api.Endpoints;

/// <summary>
/// <c>GET /openapi.json</c>. <c>MapOpenApi</c> would build the document for each request, which takes megabytes and needs no
/// token. Here it is built once, and only the server's URL comes from the request.
/// </summary>
internal static class OpenApiEndpoint
{
    private const string DocumentName = "v1";
    private const string UrlPlaceholder = "SERVER-URL";

    public static void MapApiDescription(this IEndpointRouteBuilder routes)
    {
        var template = new Lazy<Task<Template>>(() => BuildAsync(routes.ServiceProvider));
        routes.MapGet("/openapi.json", async http => await WriteAsync(http, await template.Value))
            .Allow(Audience.Public)
            .ExcludeFromDescription();
    }

    private static async Task<Template> BuildAsync(IServiceProvider services)
    {
        OpenApiDocument document =
            await services.GetRequiredKeyedService<IOpenApiDocumentProvider>(DocumentName).GetOpenApiDocumentAsync();
        document.Servers = [new OpenApiServer { Url = UrlPlaceholder }];
        string[] parts = (await document.SerializeAsJsonAsync(ApiDescription.Version)).Split(UrlPlaceholder, 2);
        return new Template(parts[0], Encoding.UTF8.GetBytes(parts[1]));
    }

    private static async Task WriteAsync(HttpContext http, Template template)
    {
        string url = UriHelper.BuildAbsolute(http.Request.Scheme, http.Request.Host, http.Request.PathBase);
        http.Response.ContentType = "application/json;charset=utf-8";
        await http.Response.WriteAsync($"{template.BeforeUrl}{JsonEncodedText.Encode(url)}", http.RequestAborted);
        await http.Response.WriteSlicesAsync(template.AfterUrl);
    }

    private sealed record Template(string BeforeUrl, byte[] AfterUrl);
}
