using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text.Json;
using JobNode.Api;
using JobNode.Client.Api;

namespace JobNode.Soak;

/// <summary>The response to a bulk request.</summary>
/// <param name="Ids">The ID of each job, or null if it got none.</param>
/// <param name="IsInterrupted">Whether a node or the leader was lost on the way.</param>
internal sealed record Receipt(string?[] Ids, bool IsInterrupted)
{
    public bool IsComplete => Array.TrueForAll(Ids, id => id is not null);
}

/// <summary>Sends requests to random nodes. Only an enqueue may be refused, and only by backpressure.</summary>
internal sealed class SoakClient(Voters voters) : IDisposable
{
    public const string MemoryLow = "/problems/memory-low";
    public const string DiskLow = "/problems/disk-low";

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan ElectionTimeout = TimeSpan.FromSeconds(30);

    private readonly HttpClient _http = new() { Timeout = Timeout };
    private int _retriesForElections;

    /// <summary>How often a pull or a change was sent again because the leader was lost outside a planned restart.</summary>
    public int RetriesForElections => _retriesForElections;

    /// <summary>The number of refused requests, by the type of their problem.</summary>
    public ConcurrentDictionary<string, int> Refusals { get; } = new() { [MemoryLow] = 0, [DiskLow] = 0 };

    /// <summary>Why the last enqueue was refused; null if it was not.</summary>
    public ApiProblem? Refusal { get; private set; }

    public async Task<Receipt> EnqueueAsync(IReadOnlyList<SoakJob> jobs)
    {
        string?[] ids = new string?[jobs.Count];
        (HttpStatusCode? status, string body) = await PostAsync("/jobs", string.Join('\n', jobs.Select(job => job.Line)));
        if (status is null)
        {
            return new Receipt(ids, IsInterrupted: true);
        }

        ApiProblem? problem = null;
        foreach ((int index, string line) in body.Split('\n', StringSplitOptions.RemoveEmptyEntries).Index())
        {
            if (line.StartsWith("{\"id\":", StringComparison.Ordinal))
            {
                ids[index] = JsonSerializer.Deserialize(line, ApiJson.Default.EnqueuedJob)!.Id;
            }
            else
            {
                problem ??= ApiProblem.Parse(line);
            }
        }

        var receipt = new Receipt(ids, IsInterrupted: problem?.Status == 503);
        SoakException.ThrowIf(problem is null && !receipt.IsComplete, "the response to an enqueue ended early without a reason");
        SoakException.ThrowIf(problem is { Status: not (429 or 503 or 507) }, $"an enqueue failed: {problem}");
        Refusal = receipt.IsInterrupted ? null : problem;
        if (Refusal is not null)
        {
            Refusals.AddOrUpdate(Refusal.Type, 1, (_, count) => count + 1);
        }

        return receipt;
    }

    /// <summary>Sends one job to the folder's paused batch, and returns on any answer.</summary>
    public Task EnqueueEndlessAsync() =>
        PostAsync("/jobs", $$"""{"text":"","iterations":{{Folder.Iterations}},"batch":"{{Folder.Batch}}"}""");

    /// <summary>Returns once each voter has answered, or has refused the connection.</summary>
    public async Task PingAllAsync()
    {
        Task pings = Task.WhenAll(voters.Urls.Select(url => _http.GetStringAsync(new Uri(url, "/livez"))));
        await pings.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public async Task<List<PulledJob>> PullAsync(int top) => JsonSerializer.Deserialize(
        await RequireAsync("a pull", $"/pullCompleted?top={top}", $"once:{Guid.NewGuid()}"), ApiJson.Default.ListPulledJob)!;

    /// <param name="verb">Such as <c>pause</c>.</param>
    /// <param name="filter">The query that selects the jobs.</param>
    public Task ChangeAsync(string verb, string filter) =>
        RequireAsync($"a request to {verb} jobs", $"/jobs/{verb}?{filter}", $"{Guid.NewGuid()}");

    public void Dispose() => _http.Dispose();

    /// <summary>Only a planned restart or the crowd excuses a failure, or an election, which a busy machine may cause.</summary>
    private async Task<string> RequireAsync(string request, string path, string key)
    {
        var sinceFailure = new Stopwatch();
        while (true)
        {
            long sentAt = Stopwatch.GetTimestamp();
            (HttpStatusCode? status, string body) = await PostAsync(path, "", key);
            if (status == HttpStatusCode.OK)
            {
                return body;
            }

            bool isRestart = (status is null or HttpStatusCode.ServiceUnavailable) && voters.WereRestartedSince(sentAt);
            bool isElection = body.Contains("/problems/outcome-unknown", StringComparison.Ordinal)
                || body.Contains("/problems/no-quorum", StringComparison.Ordinal);
            bool isCrowd = body.Contains("/problems/overloaded", StringComparison.Ordinal);
            bool isExcused = (isRestart || isElection || isCrowd) && sinceFailure.Elapsed < ElectionTimeout;
            SoakException.ThrowIf(!isExcused, $"{request} failed: {body.Trim()}");
            if (isElection && !isRestart)
            {
                Interlocked.Increment(ref _retriesForElections);
            }

            sinceFailure.Start();
            await Task.Delay(RetryInterval);
        }
    }

    /// <returns>If the connection fails, no status, and the error instead of a body.</returns>
    private async Task<(HttpStatusCode? Status, string Body)> PostAsync(string path, string body, string? key = null)
    {
        var url = new Uri(voters.Urls[Random.Shared.Next(Voters.Count)], path);
        using var request = new HttpRequestMessage(HttpMethod.Post, url) { Content = new StringContent(body) };
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        try
        {
            using HttpResponseMessage response = await _http.SendAsync(request);
            return (response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (Exception error) when (error is HttpRequestException or SocketException)
        {
            return (null, error.GetBaseException().Message);
        }
        catch (TaskCanceledException)
        {
            throw new SoakException($"{url} did not answer within {Timeout.TotalMinutes} minutes");
        }
    }
}

internal sealed record ApiProblem(int Status, string Type, string Detail)
{
    public static ApiProblem Parse(string json) => JsonSerializer.Deserialize<ApiProblem>(json, JsonSerializerOptions.Web)!;

    public override string ToString() => $"{Status} {Type}: {Detail}";
}
