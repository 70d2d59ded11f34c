using System.Text.Json.Nodes;
using JobNode.Client.Api;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Clients;

/// <summary>What a <see cref="ScriptedProxy"/> does with a request instead of passing it on and its response back.</summary>
/// <param name="http">The client's request.</param>
/// <param name="forward">Sends it to the node, and returns the body of the response.</param>
internal delegate Task Fault(HttpContext http, Func<Task<byte[]>> forward);

internal static class Faults
{
    /// <summary>The connection breaks before the request has reached the node.</summary>
    public static Fault Reset { get; } = (http, _) =>
    {
        http.Abort();
        return Task.CompletedTask;
    };

    /// <summary>Nothing comes back until the client gives up.</summary>
    public static Fault Silence { get; } = async (http, _) =>
    {
        var closed = new TaskCompletionSource();
        await using CancellationTokenRegistration registration = http.RequestAborted.Register(closed.SetResult);
        await closed.Task;
    };

    public static Fault LostResponse { get; } = async (http, forward) =>
    {
        await forward();
        http.Abort();
    };

    /// <summary>The server closes the connection, because the body is shorter than announced.</summary>
    public static Fault TruncatedResponse { get; } = async (http, forward) =>
    {
        byte[] body = await forward();
        http.Response.ContentLength = body.Length + 1;
        await http.Response.Body.WriteAsync(body.AsMemory(0, body.Length / 2), http.RequestAborted);
    };

    /// <summary>A proxy gives up on a request that the node executes nevertheless.</summary>
    public static Fault GatewayTimeout { get; } = async (http, forward) =>
    {
        await forward();
        await ErrorPage(504)(http, forward);
    };

    public static Fault UnknownParameter { get; } = Problem(400, "parameter-invalid", "Unknown parameter \"run\": omit it.");

    /// <summary>A node answers that does not name its cluster, as before 0.36.</summary>
    public static Fault UnnamedCluster { get; } = async (http, forward) =>
    {
        byte[] body = await forward();
        http.Response.Headers.Remove(ApiHeaders.Cluster);
        await http.Response.Body.WriteAsync(body, http.RequestAborted);
    };

    /// <summary>The request is forwarded once the task has ended.</summary>
    public static Fault HeldUntil(Task release) => async (http, forward) =>
    {
        await release.WaitAsync(http.RequestAborted);
        await http.Response.Body.WriteAsync(await forward(), http.RequestAborted);
    };

    /// <summary>Sends the client to the same path at an address.</summary>
    public static Fault Redirect(int status, string address) => (http, _) =>
    {
        http.Response.StatusCode = status;
        http.Response.Headers.Location = $"http://{address}{http.Request.Path}{http.Request.QueryString}";
        return Task.CompletedTask;
    };

    /// <summary>For the rows of a theory: a fault's name, or the status of an error page.</summary>
    public static Fault Named(string name) => name switch
    {
        "reset" => Reset,
        "lost response" => LostResponse,
        "truncated response" => TruncatedResponse,
        "unknown parameter" => UnknownParameter,
        "unknown route" => Problem(404, "path-unknown", "There is no such path."),
        "504" => GatewayTimeout,
        _ => ErrorPage(int.Parse(name)),
    };

    /// <summary>A proxy's own response.</summary>
    public static Fault ErrorPage(int status, string? retryAfter = null) => (http, _) =>
    {
        http.Response.StatusCode = status;
        http.Response.ContentType = "text/html";
        http.Response.Headers.RetryAfter = retryAfter;
        return http.Response.WriteAsync($"<html><body><h1>Error {status}</h1></body></html>", http.RequestAborted);
    };

    /// <summary>A node's refusal.</summary>
    public static Fault Problem(int status, string kind, string detail) => (http, _) =>
    {
        http.Response.StatusCode = status;
        http.Response.ContentType = "application/problem+json";
        var problem = new JsonObject
        {
            ["type"] = $"/problems/{kind}",
            ["title"] = "Refused",
            ["status"] = status,
            ["detail"] = detail,
            ["node"] = "a",
        };
        return http.Response.WriteAsync(problem.ToJsonString(), http.RequestAborted);
    };
}
