using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Client.Http;

namespace JobNode.Cli.Http;

internal static class Changes
{
    /// <summary>Sends a mutating request and prints the response's message.</summary>
    /// <remarks>
    /// With a key, an unanswered request is retried once, which also makes a delayed duplicate a no-op. A node's answer is final,
    /// because it says how much was changed, which the answer to a retry might not.
    /// </remarks>
    public static async Task ChangeAsync(
        this ApiClient api,
        ParseResult parsed,
        HttpMethod method,
        string path,
        CancellationToken cancellation,
        string? key = null,
        bool ownJobs = false)
    {
        RetryPolicy retries = Retries.ForRequest(parsed, attempts: key is null ? 1 : 2) with
        {
            IsFinal = (failure, _) => failure.Problem is not null,
        };
        string json =
            await retries.RunAsync(() => api.SendAsync(method, path, cancellation, key, ownJobs: ownJobs), cancellation);
        if (parsed.AsJson)
        {
            await parsed.Out.WriteLineAsync(json);
            return;
        }

        Done done = Responses.Parse(json, ApiJson.Default.Done);
        await parsed.Out.WriteLineAsync(Terminal.Format(parsed.Out, done.Detail));
    }
}
