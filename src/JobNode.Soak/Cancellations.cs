using System.Diagnostics;

namespace JobNode.Soak;

/// <summary>Cancels jobs, and then sends some of them again, as a late retry would. None may become a second job.</summary>
internal sealed class Cancellations(SoakClient client, Ledger ledger, TimeSpan history)
{
    private const int JobsPerRetry = 20;

    /// <summary>The leader's clock decides when a key expires, and may differ a little.</summary>
    private static readonly TimeSpan Margin = TimeSpan.FromSeconds(10);

    private readonly List<(SoakJob Job, string Id)> _held = [];
    private readonly List<Cancelled> _recent = [];

    public long Count { get; private set; }

    public long Retries { get; private set; }

    /// <summary>Call this before sending jobs to cancel. A pause also holds the jobs that come later.</summary>
    public Task PauseAsync() => client.ChangeAsync("pause", $"batch={SoakJob.BatchToCancel}");

    public void Hold(SoakJob job, string id) => _held.Add((job, id));

    public async Task CancelHeldAsync()
    {
        long startedAt = Stopwatch.GetTimestamp();
        await client.ChangeAsync("cancel", $"batch={SoakJob.BatchToCancel}");
        foreach ((SoakJob job, string id) in _held)
        {
            ledger.Cancel(job);
            _recent.Add(new Cancelled(job, id, startedAt));
        }

        Count += _held.Count;
        _held.Clear();
    }

    public async Task RetrySomeAsync()
    {
        _recent.RemoveRange(0, _recent.TakeWhile(MayBeForgotten).Count());
        if (_recent.Count == 0)
        {
            return;
        }

        Cancelled[] sample = [.. Enumerable.Range(0, JobsPerRetry).Select(_ => _recent[Random.Shared.Next(_recent.Count)])];
        Receipt receipt = await client.EnqueueAsync([.. sample.Select(cancelled => cancelled.Job)]);
        foreach ((Cancelled first, string? id) in sample.Zip(receipt.Ids))
        {
            if (id is not null && id != first.Id && !MayBeForgotten(first))
            {
                throw new SoakException(
                    $"a job is doubled: {Stopwatch.GetElapsedTime(first.At).TotalSeconds:0} s after {first.Id} was cancelled, "
                    + $"a retry with its key created {id}");
            }
        }

        Retries += sample.Length;
    }

    private bool MayBeForgotten(Cancelled job) => Stopwatch.GetElapsedTime(job.At) > history - Margin;

    private readonly record struct Cancelled(SoakJob Job, string Id, long At);
}
