using System.Net;
using System.Net.Http.Headers;
using System.Text;
using JobNode.Api;
using JobNode.Api.BulkEnqueue;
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
    /// <param name="wantsResults">Whether to ask for the results that are known at once.</param>
    /// <exception cref="CliException">A line was refused or not answered.</exception>
    public static async Task SendAsync(
        ApiClient client,
        string query,
        ReadOnlyMemory<byte> lines,
        EnqueuedJob?[] jobs,
        CancellationToken cancellation,
        bool wantsResults = false)
    {
        Uri target = client.Nodes.Current;
        var content = new ReadOnlyMemoryContent(lines);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/x-ndjson");
        byte[] answers = await client.TransferAsync(
            HttpMethod.Post,
            $"/jobs?{query}",
            (response, token) => response.Content.ReadAsByteArrayAsync(token),
            cancellation,
            content,
            preference: wantsResults ? BulkResponseWriter.WithResults : null);
        CliException? rejection = null;
        for (int start = 0, index = 0, length; (length = answers.AsSpan(start).IndexOf((byte)'\n')) > 0; start += length + 1)
        {
            ReadOnlySpan<byte> line = answers.AsSpan(start, length);
            EnqueuedJob job = ApiClient.Deserialize(line, ApiJson.Default.EnqueuedJob);
            if (job.Id is not null)
            {
                jobs[index] = job;
            }
            else
            {
                var status = (HttpStatusCode)ApiClient.Deserialize(line, ApiJson.Default.ProblemView).Status;
                rejection ??= ApiErrors.OfResponse(target, status, Encoding.UTF8.GetString(line));
            }

            index++;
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
