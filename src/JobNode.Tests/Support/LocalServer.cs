using System.Net;
using JobNode.Api;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace JobNode.Tests.Support;

/// <summary>A web server on loopback that stands in for a node or another service.</summary>
internal static class LocalServer
{
    /// <param name="map">Maps its endpoints.</param>
    /// <param name="port">The port; by default, any free one.</param>
    /// <param name="listen">Configures the listener.</param>
    public static async Task<WebApplication> StartAsync(
        Action<WebApplication> map, int port = 0, Action<ListenOptions>? listen = null)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.Services.ConfigureHttpJsonOptions(
            json => json.SerializerOptions.TypeInfoResolverChain.Insert(0, ApiJson.Default));
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.Limits.MaxRequestBodySize = null;
            kestrel.Listen(IPAddress.Loopback, port, listen ?? (_ => { }));
        });
        WebApplication server = builder.Build();
        map(server);
        await server.StartAsync();
        return server;
    }
}
