using JobNode.Forwarding;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Forwarding;

public sealed class SharedTimeoutTests
{
    private static readonly TimeSpan Duration = TimeSpan.FromSeconds(10);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void Every_wait_gets_the_full_timeout_and_at_most_one_percent_more()
    {
        var timeout = new SharedTimeout(Duration, _time, CancellationToken.None);
        var random = new Random(1);
        var waits = new List<(long StartedAt, CancellationToken Token)>();
        for (int step = 0; step < 1_000; step++)
        {
            waits.Add((_time.GetTimestamp(), timeout.TokenAt(_time.GetTimestamp())));
            _time.Advance(TimeSpan.FromMilliseconds(random.Next(50)));
            Assert.DoesNotContain(waits, wait => wait.Token.IsCancellationRequested
                ? _time.GetElapsedTime(wait.StartedAt) < Duration
                : _time.GetElapsedTime(wait.StartedAt) > 1.01 * Duration);
        }

        Assert.True(waits[0].Token.IsCancellationRequested);
        Assert.InRange(waits.DistinctBy(wait => wait.Token).Count(), 2, waits.Count / 3);
    }

    [Fact]
    public void Stopping_the_node_cancels_current_and_later_waits()
    {
        using var stop = new CancellationTokenSource();
        var timeout = new SharedTimeout(Duration, _time, stop.Token);
        CancellationToken first = timeout.TokenAt(_time.GetTimestamp());
        _time.Advance(Duration / 2);

        stop.Cancel();

        Assert.True(first.IsCancellationRequested);
        Assert.True(timeout.TokenAt(_time.GetTimestamp()).IsCancellationRequested);
    }
}
