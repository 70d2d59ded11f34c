using System.Net;
using System.Net.Http.Headers;
using System.Text;
using System.Text.Json;
using JobNode.Api;
using JobNode.Api.BulkEnqueue;
using JobNode.Cli.Http;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Cli.Files;

/// <summary>An <see cref="EnqueuedJob"/> without strings, since there may be millions. The default value is no job.</summary>
/// <param name="Id">Its ID.</param>
/// <param name="IsReplay">Whether the cluster already had it.</param>
/// <param name="Result">Null unless the response had it.</param>
internal readonly record struct SentJob(JobId Id, bool IsReplay, Digest512? Result)
{
    public bool Exists => Id != default;
}

/// <summary>Sends jobs to <c>POST /jobs</c>.</summary>
/// <param name="client">The cluster.</param>
/// <param name="function">The jobs' function.</param>
/// <param name="wantsResults">Whether to ask for the results that are known at once.</param>
internal sealed class BulkEnqueue(ApiClient client, HashFunction function, bool wantsResults = false)
{
    /// <summary>Holds any line of a response.</summary>
    private const int BufferBytes = 64 << 10;

    /// <param name="query">Starts with <see cref="JobOptions.Query"/>.</param>
    /// <param name="lines">NDJSON, with a newline after each job.</param>
    /// <param name="onJob">Receives the index and the job of each line that is accepted, even if another is not.</param>
    /// <param name="cancellation">Ends the command.</param>
    /// <exception cref="CliException">A line was refused or not answered.</exception>
    public async Task SendAsync(
        string query, ReadOnlyMemory<byte> lines, Action<int, SentJob> onJob, CancellationToken cancellation)
    {
        Uri target = client.Nodes.Current;
        var content = new ReadOnlyMemoryContent(lines);
        content.Headers.ContentType = new MediaTypeHeaderValue("application/x-ndjson");
        CliException? rejection = null;
        int answers = await client.TransferAsync(
            HttpMethod.Post,
            $"/jobs?{query}",
            ReadAsync,
            cancellation,
            content,
            preference: wantsResults ? BulkResponseWriter.WithResults : null);
        rejection ??= answers < lines.Span.Count((byte)'\n') ? new(ExitCode.Unreachable, "the response was cut off.") : null;
        if (rejection is null)
        {
            return;
        }

        if (rejection.Code != ExitCode.Failed)
        {
            client.Nodes.FailOver(target);
        }

        throw rejection;

        async Task<int> ReadAsync(HttpResponseMessage response, CancellationToken token)
        {
            await using Stream body = await response.Content.ReadAsStreamAsync(token);
            byte[] buffer = new byte[BufferBytes];
            int index = 0;
            for (int kept = 0; await ApiClient.ReadAsync(body, buffer.AsMemory(kept), token) is > 0 and int read;)
            {
                ReadOnlySpan<byte> rest = buffer.AsSpan(0, kept + read);
                for (int length; (length = rest.IndexOf((byte)'\n')) >= 0; rest = rest[(length + 1)..], index++)
                {
                    if (Parse(rest[..length]) is { Exists: true } job)
                    {
                        onJob(index, job);
                    }
                    else
                    {
                        var status = (HttpStatusCode)ApiClient.Deserialize(rest[..length], ApiJson.Default.ProblemView).Status;
                        rejection ??= ApiErrors.OfResponse(target, status, Encoding.UTF8.GetString(rest[..length]));
                    }
                }

                rest.CopyTo(buffer);
                kept = rest.Length;
            }

            return index;
        }
    }

    /// <returns>No job if the line is a problem, or is not JSON.</returns>
    private SentJob Parse(ReadOnlySpan<byte> line)
    {
        SentJob job = default;
        var json = new Utf8JsonReader(line);
        try
        {
            for (json.Read(); json.Read() && json.TokenType == JsonTokenType.PropertyName; json.Skip())
            {
                ReadOnlySpan<byte> field = json.ValueSpan;
                json.Read();
                if (field.SequenceEqual("id"u8) && json.TryGetGuid(out Guid id))
                {
                    job = job with { Id = JobId.From(id) };
                }
                else if (field.SequenceEqual("result"u8) && function.TryParse(json.ValueSpan, out Digest512 result))
                {
                    job = job with { Result = result };
                }
                else if (field.SequenceEqual("replayed"u8))
                {
                    job = job with { IsReplay = json.GetBoolean() };
                }
            }

            return job;
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            return default;
        }
    }
}
