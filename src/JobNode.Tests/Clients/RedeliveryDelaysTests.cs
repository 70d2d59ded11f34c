using JobNode.Client.Consuming;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Clients;

public sealed class RedeliveryDelaysTests
{
    private static readonly TimeSpan Lease = TimeSpan.FromSeconds(60);

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void A_result_that_fails_quickly_comes_back_after_its_lease_every_time()
    {
        var delays = new RedeliveryDelays(Lease, _time);
        for (int attempt = 0; attempt < 100; attempt++)
        {
            Assert.Equal(Lease, delays.AddFailure("a", TimeSpan.FromSeconds(1)));
            _time.Advance(Lease);
        }
    }

    [Fact]
    public void Results_that_have_succeeded_or_never_came_back_no_longer_count()
    {
        var delays = new RedeliveryDelays(Lease, _time);
        delays.AddFailure("succeeds", Lease);
        Assert.Equal(4 * Lease, delays.AddFailure("goes to another consumer", Lease));

        delays.Forget("succeeds");
        _time.Advance(9 * Lease);

        Assert.Equal(Lease, delays.AddFailure("new", TimeSpan.FromSeconds(1)));
    }

    /// <summary>Plays a queue in which the failing results are the oldest, and the good ones never run out.</summary>
    [Theory]
    [InlineData(1, 120)]
    [InlineData(3, 30)]
    [InlineData(100, 1)]
    [InlineData(100, 30)]
    public void Good_results_get_about_half_of_the_time_and_failing_ones_are_still_retried(int failing, int seconds)
    {
        var delays = new RedeliveryDelays(Lease, _time);
        var duration = TimeSpan.FromSeconds(seconds);
        var dueAt = new DateTimeOffset[failing];
        int[] attempts = new int[failing];
        const int Turns = 5000;
        for (int turn = 0; turn < Turns; turn++)
        {
            int due = Array.FindIndex(dueAt, time => time <= _time.GetUtcNow());
            _time.Advance(duration);
            if (due >= 0)
            {
                attempts[due]++;
                dueAt[due] = _time.GetUtcNow() + delays.AddFailure($"{due}", duration);
            }
        }

        Assert.InRange(attempts.Sum(), 0, 0.55 * Turns);
        Assert.All(attempts, count => Assert.InRange(count, 10, Turns));
    }
}
