using System.Text.Json.Nodes;
using JobNode.Security;
using JobNode.Tests.Cluster;
using Microsoft.AspNetCore.Http.Metadata;
using Microsoft.AspNetCore.Routing;
using static JobNode.Tests.Documents.ReferencePage;

namespace JobNode.Tests.Documents;

/// <summary>The reference's section on the routes that <c>/openapi.json</c> describes.</summary>
internal static class ReferenceRoutes
{
    private static readonly string[] Headers = ["method", "path", "parameters", "scope", "summary"];

    public static async Task WriteAsync(ReferencePage page, ClusterUnderTest cluster)
    {
        JsonNode paths = JsonNode.Parse(await cluster.Http.GetStringAsync(cluster.Api(0, "/openapi.json")))!["paths"]!;
        ILookup<bool, string[]> byIsAdmin = cluster.Get<EndpointDataSource>(0).Endpoints.OfType<RouteEndpoint>()
            .SelectMany(route => (route.Metadata.GetMetadata<HttpMethodMetadata>()?.HttpMethods ?? []).Select(
                method => (Route: route, Method: method, Operation: paths[PathOf(route)]?[method.ToLowerInvariant()])))
            .Where(entry => entry.Operation is not null)
            .OrderBy(entry => $"{PathOf(entry.Route)} {entry.Method}", StringComparer.Ordinal)
            .ToLookup(
                entry => entry.Route.Metadata.GetMetadata<AllowAttribute>()!.Scope == "admin",
                entry => RowOf(entry.Route, entry.Method, entry.Operation!));
        Assert.NotEmpty(byIsAdmin[true]);

        page.Add("## Routes");
        page.Add("""
            [The HTTP API](http.md) explains the parameters, and `GET /openapi.json` has the schemas. The scope is what a
            [token](security.md) needs if the cluster has tokens.
            """);
        page.Add("### Admin routes");
        page.Add("Without API tokens, a node accepts these only from its own machine.");
        page.AddTable(Headers, byIsAdmin[true]);
        page.Add("### Other routes");
        page.AddTable(Headers, byIsAdmin[false]);
    }

    private static string PathOf(RouteEndpoint route) => $"/{route.RoutePattern.RawText!.TrimStart('/')}";

    private static string[] RowOf(RouteEndpoint route, string method, JsonNode operation) =>
    [
        method,
        Code(PathOf(route)),
        Code((operation["parameters"]?.AsArray() ?? []).Select(parameter => $"{parameter!["name"]}")),
        route.Metadata.GetMetadata<AllowAttribute>() switch
        {
            { Scope: { } scope } => Code(scope),
            { Audience: Audience.Public } => "public",
            _ => "any",
        },
        Prose(route.Metadata.GetMetadata<IEndpointSummaryMetadata>()?.Summary),
    ];
}
