using System.Globalization;
using System.Runtime.CompilerServices;
using JobNode.Client.Api;
using JobNode.Client.Runtime;

namespace JobNode.Client.Consuming;

/// <summary>Hands out results to a loop whose body acknowledges them.</summary>
/// <remarks>
/// When the loop asks for the next result, the last one may have failed, or may still be handled in parallel. Nothing here
/// depends on which: it is handed back with its backoff, during which it can still be acknowledged.
/// </remarks>
internal sealed class DeliveryLoop(Consumer consumer)
{
    public async IAsyncEnumerable<Delivery> ReadAllAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        while (true)
        {
            LeasedResults results = await consumer.PullAsync(long.MaxValue, cancellation).ConfigureAwait(false);
            WarnOfRedeliveries(results.Jobs);
            await foreach (Delivery delivery in DeliverAsync(results, cancellation).ConfigureAwait(false))
            {
                yield return delivery;
            }
        }
    }

    private async IAsyncEnumerable<Delivery> DeliverAsync(
        LeasedResults results, [EnumeratorCancellation] CancellationToken cancellation)
    {
        using var abort = new TimeoutTokenSource(Timeout.InfiniteTimeSpan, consumer.Time, CancellationToken.None);
        Task maintaining = results.MaintainAsync(abort.Token);
        PulledJob? current = null;
        try
        {
            foreach (PulledJob job in results.Jobs.Where(job => !cancellation.IsCancellationRequested && results.TryStart(job)))
            {
                current = job;
                yield return new Delivery(
                    JobResult.Of(job), (int)(job.Deliveries ?? 1), token => results.AcknowledgeAsync(job, token));
                results.Return(job, consumer.BackoffOf(job), hasFailed: !cancellation.IsCancellationRequested);
                current = null;
            }
        }
        finally
        {
            if (current is not null)
            {
                // The loop has ended, so another one should soon get this result. But if the result made the body throw, it must
                // still back off, or the next loop would end with it too.
                results.Return(current, Backoff.After(current.Deliveries, Backoff.MinLease), hasFailed: false);
            }

            results.ReturnWaiting();
            abort.Restart(Consumer.StopTimeout);
            await maintaining.ConfigureAwait(false);
        }
    }

    private void WarnOfRedeliveries(IReadOnlyList<PulledJob> jobs)
    {
        string[] names = [.. jobs.Where(job => job.Deliveries > 1).Select(job => job.Name ?? job.Id)];
        if (names.Length == 1)
        {
            consumer.Warn($"the result of {names[0]} was not acknowledged, so it is delivered again.");
        }
        else if (names.Length > 1)
        {
            consumer.Warn(string.Create(
                CultureInfo.InvariantCulture,
                $"{names.Length} results, such as that of {names[0]}, were not acknowledged, so they are delivered again."));
        }
    }
}
