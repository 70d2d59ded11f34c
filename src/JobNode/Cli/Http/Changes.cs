using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Output;

namespace JobNode.Cli.Http;

internal static class Changes
{
    /// <summary>Sends a mutating request and prints the response's message.</summary>
    /// <remarks>With a key, an unanswered request is retried once, which also fences off a delayed duplicate.</remarks>
    public static async Task ChangeAsync(
        this ApiClient client,
        ParseResult parsed,
        HttpMethod method,
        string path,
        CancellationToken cancellation,
        string? key = null,
        bool ownJobs = false)
    {
        string json;
        try
        {
            json = await client.SendAsync(method, path, cancellation, key, ownJobs: ownJobs);
        }
        catch (CliException failure) when (key is not null && failure.Code == ExitCode.Unreachable)
        {
            json = await client.SendAsync(method, path, cancellation, key, ownJobs: ownJobs);
        }

        await parsed.Out.WriteLineAsync(
            parsed.AsJson ? json : Terminal.Format(parsed.Out, ApiClient.Deserialize(json, ApiJson.Default.Done).Detail));
    }
}
