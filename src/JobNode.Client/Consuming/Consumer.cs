using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using JobNode.Api;
using JobNode.Client.Http;
using JobNode.Protocol;

namespace JobNode.Client.Consuming;

/// <summary>One loop over leased results. It pulls about a second of work at a time, and leaves the rest to other consumers.
/// </summary>
internal sealed class Consumer(RetryingConnection cluster, ConsumeOptions options)
{
    public static readonly TimeSpan MinLease = TimeSpan.FromSeconds(1);

    private const int MaxPrefetch = 1000;

    private static readonly TimeSpan LongPoll = TimeSpan.FromSeconds(10);

    /// <summary>A node that is stopping answers a long poll at once, which must not make the loop spin.</summary>
    private static readonly TimeSpan EmptyPollDelay = TimeSpan.FromMilliseconds(200);

    /// <summary>Bounds the release of a lease, which only saves other consumers a wait.</summary>
    private static readonly TimeSpan ReleaseTimeout = TimeSpan.FromSeconds(5);

    private readonly TimeProvider _time = cluster.Connection.Time;
    private readonly RedeliveryDelays _delays = new(options.Lease, cluster.Connection.Time);

    public async IAsyncEnumerable<Delivery> ReadAllAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        int top = 1;
        while (true)
        {
            var pull = new Pull(PullKeys.OncePrefix + RetryingConnection.NewKey(), top);
            List<PulledJob> jobs = await SendAsync(pull, options.Lease, LongPoll, cancellation).ConfigureAwait(false);
            if (jobs.Count == 0)
            {
                await Task.Delay(EmptyPollDelay, _time, cancellation).ConfigureAwait(false);
                continue;
            }

            long startedAt = _time.GetTimestamp();
            await foreach (Delivery delivery in DeliverAsync(pull, jobs, cancellation).ConfigureAwait(false))
            {
                yield return delivery;
            }

            double perSecond = jobs.Count / Math.Max(0.001, _time.GetElapsedTime(startedAt).TotalSeconds);

            // One quick result says little about the next thousand, so the prefetch grows in steps.
            top = (int)Math.Clamp(perSecond, 1, Math.Min(MaxPrefetch, 4 * jobs.Count));
        }
    }

    private async IAsyncEnumerable<Delivery> DeliverAsync(
        Pull pull, List<PulledJob> jobs, [EnumeratorCancellation] CancellationToken cancellation)
    {
        TimeSpan redeliveryDelay = options.Lease;
        int unacknowledged = jobs.Count;
        bool isAbandoned = true;
        var renewal = new LeaseRenewal(
            token => SendAsync(pull, options.Lease, TimeSpan.Zero, token), options.Lease, _time, cluster.Connection.Warn);
        Delivery? current = null;
        try
        {
            foreach (PulledJob job in jobs.Where(job => renewal.Holds(job.Id)))
            {
                cancellation.ThrowIfCancellationRequested();
                WarnIfFailedBefore(job);
                current = new Delivery(ToResult(job), (int)(job.Deliveries ?? 1), token => AcknowledgeAsync(job.Id, token));
                long startedAt = _time.GetTimestamp();
                yield return current;
                if (current.IsAcknowledged)
                {
                    _delays.Forget(job.Id);
                    unacknowledged--;
                }
                else
                {
                    redeliveryDelay = _delays.AddFailure(job.Id, _time.GetElapsedTime(startedAt));
                }

                current = null;
            }

            isAbandoned = false;
        }
        finally
        {
            await renewal.DisposeAsync().ConfigureAwait(false);
            bool holdsResults = unacknowledged > (current is { IsAcknowledged: true } ? 1 : 0);
            if (isAbandoned && holdsResults)
            {
                await ReleaseAsync(pull).ConfigureAwait(false);
            }
        }

        if (redeliveryDelay > options.Lease)
        {
            await SendAsync(pull, redeliveryDelay, TimeSpan.Zero, cancellation).ConfigureAwait(false);
        }
    }

    private static JobResult ToResult(PulledJob job) => new()
    {
        Id = job.Id,
        Result = job.Result,
        Iterations = job.Iterations,
        Hash = Fields.ToEnum<HashAlgorithmKind>(job.Hash),
        Name = job.Name,
    };

    private void WarnIfFailedBefore(PulledJob job)
    {
        if (_delays.HasFailed(job.Id))
        {
            cluster.Connection.Warn($"the result of {job.Name ?? job.Id} was not acknowledged, so it is delivered again.");
        }
    }

    /// <summary>Shortens the lease of a loop that has ended, so that its remaining results soon reach another one.</summary>
    private async Task ReleaseAsync(Pull pull)
    {
        using var timeout = new CancellationTokenSource(ReleaseTimeout, _time);
        try
        {
            await SendAsync(pull, MinLease, TimeSpan.Zero, timeout.Token).ConfigureAwait(false);
        }
        catch (Exception error) when (error is JobNodeException or OperationCanceledException or ObjectDisposedException)
        {
            cluster.Connection.Warn("the remaining results could not be released, so they return when their lease ends.");
        }
    }

    /// <summary>Sending a pull again replaces the duration of its lease, and returns the results that it still holds.</summary>
    private async Task<List<PulledJob>> SendAsync(Pull pull, TimeSpan lease, TimeSpan wait, CancellationToken cancellation)
    {
        string path = string.Create(
            CultureInfo.InvariantCulture,
            $"/pullCompleted?top={pull.Top}&lease={lease.TotalMilliseconds:F0}ms&wait={wait.TotalMilliseconds:F0}ms")
            + Request.Parameter("batch", options.Batch)
            + Request.Parameter("client", options.Client);
        var request = new Request(HttpMethod.Post, path) { IdempotencyKey = pull.Key };
        string json = await cluster.SendAsync(request, cancellation).ConfigureAwait(false);
        return Responses.Parse(json, ClientJson.Default.ListPulledJob);
    }

    private Task<string> AcknowledgeAsync(string id, CancellationToken cancellation)
    {
        var request = new Request(HttpMethod.Post, "/ack")
        {
            Body = new StringContent(JsonSerializer.Serialize([id], ClientJson.Default.ListString), null, "application/json"),
            IdempotencyKey = RetryingConnection.NewKey(),
        };
        return cluster.SendAsync(request, cancellation);
    }

    private sealed record Pull(string Key, int Top);
}
