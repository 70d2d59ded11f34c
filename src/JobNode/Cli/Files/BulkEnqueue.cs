using System.Text.Json;
using JobNode.Api.BulkEnqueue;
using JobNode.Cli.Http;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Sending;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Cli.Files;

/// <summary>An <see cref="EnqueuedJob"/> without strings, since there may be millions. The default value is no job.</summary>
/// <param name="Id">Its ID.</param>
/// <param name="IsReplay">Whether the cluster already had it.</param>
/// <param name="Result">Null unless the response had it.</param>
/// <param name="Warning">Why its batch does not list it, or null.</param>
/// <param name="ContinuedFrom">The iterations that it has taken over from a cancelled job, or 0.</param>
internal readonly record struct SentJob(
    JobId Id, bool IsReplay, Digest512? Result, string? Warning = null, ulong ContinuedFrom = 0)
{
    public bool Exists => Id != default;
}

/// <summary>Sends jobs to <c>POST /jobs</c>.</summary>
/// <param name="api">The cluster.</param>
/// <param name="function">The jobs' function.</param>
/// <param name="wantsResults">Whether to ask for the results that are known at once.</param>
internal sealed class BulkEnqueue(ApiClient api, HashFunction function, bool wantsResults = false)
{
    /// <param name="query">Starts with <see cref="JobOptions.Query"/>.</param>
    /// <param name="lines">NDJSON, with a newline after each job.</param>
    /// <param name="onJob">Receives the index and the job of each line that is accepted, even if another is not.</param>
    /// <param name="cancellation">Ends the command.</param>
    /// <exception cref="JobNodeException">A line was refused or not answered.</exception>
    public Task SendAsync(string query, ReadOnlyMemory<byte> lines, Action<int, SentJob> onJob, CancellationToken cancellation)
    {
        string? preference = wantsResults ? BulkResponseWriter.WithResults : api.Preference;
        return BulkRequest.SendAsync(api.Connection, query, lines, preference, ReadAccepted, cancellation);

        bool ReadAccepted(int index, ReadOnlySpan<byte> line)
        {
            SentJob job = Parse(line);
            if (job.Exists)
            {
                onJob(index, job);
            }

            return job.Exists;
        }
    }

    /// <returns>No job if the line is a problem, or is not JSON.</returns>
    private SentJob Parse(ReadOnlySpan<byte> line)
    {
        SentJob job = default;
        var json = new Utf8JsonReader(line);
        try
        {
            // The first token starts the object.
            json.Read();
            while (json.Read() && json.TokenType == JsonTokenType.PropertyName)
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
                else if (field.SequenceEqual("warning"u8))
                {
                    job = job with { Warning = json.GetString() };
                }
                else if (field.SequenceEqual("continuedFrom"u8) && json.TryGetUInt64(out ulong done))
                {
                    job = job with { ContinuedFrom = done };
                }

                json.Skip();
            }

            return job;
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            return default;
        }
    }
}
