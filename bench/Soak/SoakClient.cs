using System.Collections;
using System.Diagnostics;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using JobNode.Api;

namespace JobNode.Bench.Soak;

/// <summary>Sends numbered jobs at a steady rate, and checks that each result arrives once. A refusal ends the run.</summary>
internal sealed class SoakClient(IReadOnlyList<Uri> nodes, int jobs, double jobsPerSecond) : IDisposable
{
    private const int JobsPerRequest = 200;
    private const int JobsPerBatch = 10_000;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>How long a request is retried, and how long the consumer waits for the next result.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    private readonly HttpClient _http = new();

    public int Sent { get; private set; }

    public int Received { get; private set; }

    public async Task ProduceAsync()
    {
        long startedAt = Stopwatch.GetTimestamp();
        foreach (int[] numbers in Enumerable.Range(0, jobs).Chunk(JobsPerRequest))
        {
            double secondsEarly = (Sent / jobsPerSecond) - Stopwatch.GetElapsedTime(startedAt).TotalSeconds;
            await Task.Delay(TimeSpan.FromSeconds(Math.Max(0, secondsEarly)));
            await PostAsync(
                $"/jobs?batch={Sent / JobsPerBatch}",
                string.Join('\n', numbers.Select(LineOf)),
                key: null,
                isComplete: response => response.AsSpan().Count("\"id\"") == numbers.Length);
            Sent += numbers.Length;
        }
    }

    public async Task ConsumeAsync()
    {
        var isReceived = new BitArray(jobs);
        long receivedAt = Stopwatch.GetTimestamp();
        while (Received < jobs)
        {
            await Task.Delay(PollInterval);
            string response = await PostAsync("/pullCompleted?top=4096", "", $"once:{Guid.NewGuid()}", isComplete: _ => true);
            foreach (PulledJob job in JsonSerializer.Deserialize(response, ApiJson.Default.ListPulledJob)!)
            {
                int number = int.Parse(job.Name!);
                SoakException.ThrowIf(isReceived[number], $"job {number} was delivered twice");
                SoakException.ThrowIf(job.Result != ResultOf(number), $"job {number} has a wrong result");
                isReceived[number] = true;
                Received++;
                receivedAt = Stopwatch.GetTimestamp();
            }

            SoakException.ThrowIf(Stopwatch.GetElapsedTime(receivedAt) > Timeout, $"{Sent - Received} results do not arrive");
        }
    }

    public void Dispose() => _http.Dispose();

    /// <summary>One job in ten is long enough to go through the scheduler.</summary>
    private static int IterationsOf(int number) => number % 10 == 0 ? 40 : 2;

    private static string LineOf(int number) =>
        $$"""{"text":"{{number}}","name":"{{number}}","idempotencyKey":"{{number}}","iterations":{{IterationsOf(number)}}}""";

    private static string ResultOf(int number) => Convert.ToHexStringLower(Enumerable.Range(0, IterationsOf(number))
        .Aggregate(Encoding.ASCII.GetBytes($"{number}"), (data, _) => SHA512.HashData(data)));

    /// <summary>Sends a request to random nodes until one answers it in full.</summary>
    private async Task<string> PostAsync(string path, string body, string? key, Func<string, bool> isComplete)
    {
        string answer = "";
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < Timeout; await Task.Delay(PollInterval))
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(nodes[Random.Shared.Next(nodes.Count)], path));
            request.Content = new StringContent(body);
            if (key is not null)
            {
                request.Headers.Add("Idempotency-Key", key);
            }

            try
            {
                using HttpResponseMessage response = await _http.SendAsync(request);
                answer = await response.Content.ReadAsStringAsync();

                // A bulk enqueue reports a refusal in a line of its response.
                bool isRefused = response.StatusCode is not (HttpStatusCode.OK or HttpStatusCode.ServiceUnavailable)
                    || answer.Contains("/problems/memory-low", StringComparison.Ordinal);
                SoakException.ThrowIf(isRefused, $"{path} was refused with {(int)response.StatusCode}: {answer}");
                if (response.IsSuccessStatusCode && isComplete(answer))
                {
                    return answer;
                }
            }
            catch (Exception restarting) when (restarting is HttpRequestException or System.Net.Sockets.SocketException)
            {
                answer = restarting.Message;
            }
        }

        throw new SoakException($"no node serves {path}: {answer}");
    }
}

/// <summary>A finding of the soak test.</summary>
internal sealed class SoakException(string finding) : Exception(finding)
{
    public static void ThrowIf(bool isFound, string finding)
    {
        if (isFound)
        {
            throw new SoakException(finding);
        }
    }
}
