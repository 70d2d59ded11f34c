using JobNode.Client.Runtime;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Runtime;

public sealed class TimeoutTokenSourceTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void It_expires_on_its_time_provider_and_a_restart_resets_the_timer()
    {
        using var timeout = new TimeoutTokenSource(Hour, _time, default);
        _time.Advance(Hour / 2);
        timeout.Restart(Hour);
        _time.Advance(Hour / 2);
        Assert.False(timeout.IsCancellationRequested);
        _time.Advance(Hour / 2);
        Assert.True(timeout.IsCancellationRequested);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Either_token_cancels_it_unless_it_is_disposed(bool isFirst)
    {
        using var source = new CancellationTokenSource();
        (CancellationToken first, CancellationToken second) =
            isFirst ? (source.Token, CancellationToken.None) : (CancellationToken.None, source.Token);
        using var timeout = new TimeoutTokenSource(Hour, _time, first, second);
        var disposed = new TimeoutTokenSource(Hour, _time, first, second);
        disposed.Dispose();
        source.Cancel();
        Assert.Equal((true, false), (timeout.IsCancellationRequested, disposed.IsCancellationRequested));
    }
}
