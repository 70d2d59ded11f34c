using JobNode.Runtime;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Runtime;

public sealed class TimeoutTokenSourceTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void It_expires_by_its_clock_also_after_a_restart()
    {
        using var limit = new TimeoutTokenSource(Hour, _time, default);
        _time.Advance(Hour / 2);
        limit.Restart(Hour);
        _time.Advance(Hour / 2);
        Assert.False(limit.IsCancellationRequested);
        _time.Advance(Hour / 2);
        Assert.True(limit.IsCancellationRequested);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Either_token_cancels_it_unless_it_is_disposed(bool isFirst)
    {
        using var source = new CancellationTokenSource();
        (CancellationToken first, CancellationToken second) =
            isFirst ? (source.Token, CancellationToken.None) : (CancellationToken.None, source.Token);
        using var limit = new TimeoutTokenSource(Hour, _time, first, second);
        var disposed = new TimeoutTokenSource(Hour, _time, first, second);
        disposed.Dispose();
        source.Cancel();
        Assert.Equal((true, false), (limit.IsCancellationRequested, disposed.IsCancellationRequested));
    }
}
