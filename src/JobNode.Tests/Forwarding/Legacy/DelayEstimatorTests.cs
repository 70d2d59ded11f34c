using JobNode.Forwarding;
using JobNode.Forwarding.Legacy;
using JobNode.Protocol;
using JobNode.Scheduler;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Forwarding.Legacy;

public sealed class DelayEstimatorTests
{
    private readonly FakeTimeProvider _time = new();

    [Fact]
    public async Task A_legacy_pull_ages_by_the_delay_of_its_message()
    {
        (LocalStream<Proposals> proposals, LocalStream<Outcomes> replies) = (new(), new());
        using var ended = new CancellationTokenSource();
        _ = CommandStreamServer.ServeAsync(ReplyWithAgeAsync, proposals, replies, _time, ended);

        Assert.Equal(0U, await PullAsync(sentSeconds: 100));
        _time.Advance(TimeSpan.FromSeconds(3));

        // Up to 0.1% is attributed to clock drift.
        Assert.InRange(await PullAsync(sentSeconds: 100), 2_995U, 3_000U);
        Assert.Equal(0U, await PullAsync(sentSeconds: 103));
        await ended.CancelAsync();

        async Task<uint> PullAsync(double sentSeconds)
        {
            var pull = new Command { Pull = new Pull { OpenMs = 0 } };
            await proposals.WriteAsync(new Proposals { SentSeconds = sentSeconds, Commands = { pull } }, ended.Token);
            await replies.MoveNext(ended.Token);
            return replies.Current.Outcomes_[0].Changed;
        }
    }

    [Fact]
    public void Clock_drift_is_not_mistaken_for_delay()
    {
        var estimator = new DelayEstimator(_time);
        for (int second = 0; second < 100_000; second++)
        {
            Assert.InRange(estimator.Measure(second * 0.9999).TotalSeconds, 0, 0.0001);
            _time.Advance(TimeSpan.FromSeconds(1));
        }
    }

    private static Task<IReadOnlyList<Outcome>> ReplyWithAgeAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
        Task.FromResult<IReadOnlyList<Outcome>>([.. commands.Select(pull => new Outcome { Changed = pull.Pull.OpenMs })]);
}
