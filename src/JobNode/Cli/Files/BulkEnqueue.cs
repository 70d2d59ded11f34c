using System.Net;
using System.Net.Http.Headers;
using JobNode.Api;
using JobNode.Cli.Http;

namespace JobNode.Cli.Files;

internal static class BulkEnqueue
{
    /// <summary>Sends lines to <c>POST /jobs</c>.</summary>
    /// <param name="client">The cluster.</param>
    /// <param name="query">Starts with <see cref="JobOptions.Query"/>.</param>
    /// <param name="lines">NDJSON.</param>
    /// <param name="jobs">Receives the job of each line that is accepted, even if another is not.</param>
    /// <param name="cancellation">Ends the command.</param>
    /// <exception cref="CliException">A line was refused or not answered.</exception>
    public static async Task SendAsync(
        ApiClient client, string query, ReadOnlyMemory<byte> lines, EnqueuedJob?[] jobs, CancellationToken cancellation)
    {
        Uri target = client.Nodes.Current;
        var content = new ReadOnlyMemoryContent(lines);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/x-ndjson");
        string answers = await client.TransferAsync(
            HttpMethod.Post,
            $"/jobs?{query}",
            (response, token) => response.Content.ReadAsStringAsync(token),
            cancellation,
            content);
        CliException? rejection = null;
        foreach ((int index, string line) in answers.Split('\n', StringSplitOptions.RemoveEmptyEntries).Index())
        {
            if (ApiClient.Deserialize(line, ApiJson.Default.EnqueuedJob) is { Id: not null } job)
            {
                jobs[index] = job;
            }
            else
            {
                rejection ??= ApiErrors.OfResponse(
                    target, (HttpStatusCode)ApiClient.Deserialize(line, ApiJson.Default.ProblemView).Status, line);
            }
        }

        rejection ??= jobs.Contains(null) ? new CliException(ExitCode.Unreachable, "the response was cut off.") : null;
        if (rejection is null)
        {
            return;
        }

        if (rejection.Code != ExitCode.Failed)
        {
            client.Nodes.FailOver(target);
        }

        throw rejection;
    }
}
