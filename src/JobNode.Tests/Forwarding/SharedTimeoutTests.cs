using JobNode.Forwarding;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Forwarding;

public sealed class SharedTimeoutTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(10);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void Every_wait_gets_its_time_and_at_most_a_hundredth_more()
    {
        var deadlines = new SharedTimeout(Limit, _time, CancellationToken.None);
        var random = new Random(1);
        var waits = new List<(long Began, CancellationToken End)>();
        for (int step = 0; step < 1_000; step++)
        {
            waits.Add((_time.GetTimestamp(), deadlines.TokenAt(_time.GetTimestamp())));
            _time.Advance(TimeSpan.FromMilliseconds(random.Next(50)));
            Assert.DoesNotContain(waits, wait => wait.End.IsCancellationRequested
                ? _time.GetElapsedTime(wait.Began) < Limit
                : _time.GetElapsedTime(wait.Began) > 1.01 * Limit);
        }

        Assert.True(waits[0].End.IsCancellationRequested);
        Assert.InRange(waits.DistinctBy(wait => wait.End).Count(), 2, waits.Count / 3);
    }

    [Fact]
    public void All_waits_end_when_the_node_stops_and_later_ones_at_once()
    {
        using var stop = new CancellationTokenSource();
        var deadlines = new SharedTimeout(Limit, _time, stop.Token);
        CancellationToken first = deadlines.TokenAt(_time.GetTimestamp());
        _time.Advance(Limit / 2);

        stop.Cancel();

        Assert.True(first.IsCancellationRequested);
        Assert.True(deadlines.TokenAt(_time.GetTimestamp()).IsCancellationRequested);
    }
}
