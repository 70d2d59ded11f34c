using System.Diagnostics;

namespace JobNode.Soak;

/// <summary>Sends the jobs of the plan, one request at a time. Refused jobs are dropped.</summary>
internal sealed class Producer(SoakPlan plan, Voters voters, SoakClient client, Ledger ledger, Cancellations cancellations)
{
    /// <summary>The client reads the response only after it has sent the request, so the node must buffer that.</summary>
    private const int MaxLongRequestJobs = 300_000;

    /// <summary>A long request waits until the queue is this full. Any sooner, it would leave no room for other loads.</summary>
    private const double LongRequestAbove = 0.7;

    /// <summary>After a slow request, the next one makes up for at most this much time.</summary>
    private const double MaxSecondsPerRequest = 2;

    private const int RequestsPerRetry = 8;

    private static readonly TimeSpan RequestInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan CancelInterval = TimeSpan.FromSeconds(20);

    private readonly Random _random = new(plan.Seed);
    private long _nextNumber;
    private bool _isLongRequestDue;

    public long Accepted { get; private set; }

    public int LongRequests { get; private set; }

    public async Task RunAsync(Phase phase, Task end)
    {
        _isLongRequestDue = phase.HasLongRequest;
        while (!end.IsCompleted)
        {
            await cancellations.PauseAsync();
            await SendUntilAsync(phase, Task.WhenAny(end, Task.Delay(CancelInterval)));
            await cancellations.CancelHeldAsync();
            ledger.Check();
        }
    }

    /// <returns>Whether all jobs were accepted.</returns>
    public async Task<bool> SendAsync(JobKind kind, int count)
    {
        var range = new JobRange(kind, _nextNumber, count);
        _nextNumber += count;
        SoakJob[] jobs = [.. range.Jobs()];
        long sentAt = Stopwatch.GetTimestamp();
        Receipt receipt = await client.EnqueueAsync(jobs);
        string?[] ids = receipt.Ids;

        // A retry is safe only while the jobs of the first attempt cannot have expired.
        if (receipt.IsInterrupted && jobs[0].HasKey && Stopwatch.GetElapsedTime(sentAt) < plan.History / 8)
        {
            receipt = await client.EnqueueAsync(jobs);
            ids = [.. ids.Zip(receipt.Ids, (first, second) => first ?? second)];
        }

        foreach ((SoakJob job, string? id) in jobs.Zip(ids))
        {
            if (id is not null)
            {
                Accept(job, id);
            }
        }

        if (!receipt.IsComplete)
        {
            ledger.Doubt(range);
        }

        return receipt.IsComplete;
    }

    private async Task SendUntilAsync(Phase phase, Task end)
    {
        using var timer = new PeriodicTimer(RequestInterval);
        var sinceRequest = Stopwatch.StartNew();
        for (int request = 0; !end.IsCompleted; request++)
        {
            await timer.WaitForNextTickAsync();
            if (request % RequestsPerRetry == 0)
            {
                await cancellations.RetrySomeAsync();
            }

            JobKind kind = _random.NextDouble() < phase.CancelledShare ? JobKind.ToCancel : phase.Kind;
            double seconds = Math.Min(sinceRequest.Elapsed.TotalSeconds, MaxSecondsPerRequest);
            sinceRequest.Restart();
            bool isAccepted = await SendAsync(kind, (int)Math.Ceiling(plan.JobsPerSecondOf(kind) * seconds));
            if (_isLongRequestDue && isAccepted && voters.Fill > LongRequestAbove)
            {
                _isLongRequestDue = false;
                LongRequests++;
                await SendAsync(phase.Kind, Math.Min(SoakPlan.CapacityFor(phase.Kind), MaxLongRequestJobs));
            }
        }
    }

    private void Accept(SoakJob job, string id)
    {
        Accepted++;
        if (job.Kind == JobKind.ToCancel)
        {
            cancellations.Hold(job, id);
        }
        else
        {
            ledger.Accept(job);
        }
    }
}
