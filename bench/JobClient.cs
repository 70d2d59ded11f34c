using System.Collections.Concurrent;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using JobNode.Api;

namespace JobNode.Bench;

/// <summary>Sends jobs and pulls results. The callers are distributed over the nodes.</summary>
internal sealed class JobClient(params IReadOnlyList<Uri> nodes) : IDisposable
{
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(20) };

    public async Task<string> EnqueueAsync(int caller, byte[] body, ulong iterations)
    {
        using var content = new ByteArrayContent(body);
        using HttpResponseMessage response = await _http.PutAsync(
            UriOf(caller, $"/enqueue?iterations={iterations}"), content);
        EnqueuedJob? job = await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync(
            ApiJson.Default.EnqueuedJob);
        return job!.Id;
    }

    /// <summary>Sends small jobs in a single call.</summary>
    public async Task EnqueueAsync(IReadOnlyCollection<ulong> iterations)
    {
        using var content = new StringContent(
            string.Concat(iterations.Select((count, job) => $"{{\"text\":\"{job}\",\"iterations\":{count}}}\n")),
            new MediaTypeHeaderValue("application/x-ndjson"));
        using HttpResponseMessage response = await _http.PostAsync(UriOf(0, "/jobs"), content);
        string text = await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync();
        if (text.AsSpan().Count("{\"id\":") != iterations.Count)
        {
            throw new HttpRequestException($"Not all jobs were accepted: {text[..Math.Min(500, text.Length)]}");
        }
    }

    public async Task<List<PulledJob>> PullAsync(int caller, int top)
    {
        using HttpResponseMessage response = await _http.PostAsync(UriOf(caller, $"/pullCompleted?top={top}"), null);
        return (await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync(ApiJson.Default.ListPulledJob))!;
    }

    /// <summary>Sends a job, and pulls until there is a result.</summary>
    public async Task RunOneJobAsync(byte[] body, ulong iterations)
    {
        await EnqueueAsync(0, body, iterations);
        while ((await PullAsync(0, 1)).Count == 0)
        {
            // Ask again at once, because this measures latency.
        }
    }

    /// <summary>
    /// Lets each caller send a job and wait for its result. Another connection pulls the results for all of them.
    /// </summary>
    public async Task<LoadReport> RunEndToEndAsync(int callers, TimeSpan duration, byte[] body, ulong iterations)
    {
        // A result may be pulled before the answer to its enqueue is read, so either of them may create the entry.
        var results = new ConcurrentDictionary<string, TaskCompletionSource>();
        TaskCompletionSource ResultOf(string id) =>
            results.GetOrAdd(id, _ => new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));

        using var stop = new CancellationTokenSource();
        Task pulling = Task.Run(async () =>
        {
            while (!stop.IsCancellationRequested)
            {
                foreach (PulledJob job in await PullAsync(0, 1000))
                {
                    ResultOf(job.Id).SetResult();
                }
            }
        });
        LoadReport report = await LoadDriver.RunAsync(callers, duration, async caller =>
        {
            string id = await EnqueueAsync(caller, body, iterations);
            await await Task.WhenAny(ResultOf(id).Task, pulling);
            results.TryRemove(id, out _);
        });
        await stop.CancelAsync();
        await pulling;
        return report;
    }

    public void Dispose() => _http.Dispose();

    private Uri UriOf(int caller, string path) => new(nodes[caller % nodes.Count], path);
}
