using System.Diagnostics;

namespace JobNode.Soak;

/// <summary>Another client, which enqueues single jobs and fails the run if one has to wait.</summary>
internal sealed class WaitProbe(Voters voters, SoakClient client)
{
    /// <summary>A snapshot may add a second. The other is for the bulk requests that are ahead, or for an election.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(50);

    private TimeSpan _longest;
    private TimeSpan _longestWait;
    private int _count;

    public async Task RunAsync(Task end)
    {
        while (!end.IsCompleted)
        {
            long sentAt = Stopwatch.GetTimestamp();
            TimeSpan wait = await MeasureAsync(client.EnqueueEndlessAsync());
            TimeSpan elapsed = Stopwatch.GetElapsedTime(sentAt);
            if (!voters.WereRestartedSince(sentAt))
            {
                _count++;
                _longest = elapsed > _longest ? elapsed : _longest;
                _longestWait = wait > _longestWait ? wait : _longestWait;
                SoakException.ThrowIf(wait > MaxWait, $"an enqueue waited {elapsed.TotalSeconds:0.0} s");
            }

            await Task.Delay(Interval);
        }
    }

    public override string ToString() => $"the slowest of {_count:N0} single enqueues took {_longest.TotalSeconds:0.00} s; "
        + $"without the machine's own delays, {_longestWait.TotalSeconds:0.00} s";

    /// <summary>A busy machine delays everything. So the clock stops while a voter owes an answer that needs no log.</summary>
    private async Task<TimeSpan> MeasureAsync(Task request)
    {
        TimeSpan wait = TimeSpan.Zero;
        while (await Task.WhenAny(request, Task.Delay(Tick)) != request)
        {
            wait += Tick;
            await Task.WhenAny(request, client.PingAllAsync());
        }

        await request;
        return wait;
    }
}
