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
    public async Task The_pull_of_an_earlier_version_is_as_much_older_as_its_message_was_late()
    {
        (LocalStream<Proposals> proposals, LocalStream<Outcomes> answers) = (new(), new());
        using var ended = new CancellationTokenSource();
        _ = CommandStreamServer.ServeAsync(AnswerWithAgeAsync, proposals, answers, _time, ended);

        Assert.Equal(0U, await PullAsync(sentSeconds: 100));
        _time.Advance(TimeSpan.FromSeconds(3));

        // A thousandth may be due to the clocks.
        Assert.InRange(await PullAsync(sentSeconds: 100), 2_995U, 3_000U);
        Assert.Equal(0U, await PullAsync(sentSeconds: 103));
        await ended.CancelAsync();

        async Task<uint> PullAsync(double sentSeconds)
        {
            var pull = new Command { Pull = new Pull { OpenMs = 0 } };
            await proposals.WriteAsync(new Proposals { SentSeconds = sentSeconds, Commands = { pull } }, ended.Token);
            await answers.MoveNext(ended.Token);
            return answers.Current.Outcomes_[0].Changed;
        }
    }

    [Fact]
    public void Clocks_that_drift_apart_make_no_message_late()
    {
        var transit = new DelayEstimator(_time);
        for (int second = 0; second < 100_000; second++)
        {
            Assert.InRange(transit.Measure(second * 0.9999).TotalSeconds, 0, 0.0001);
            _time.Advance(TimeSpan.FromSeconds(1));
        }
    }

    private static Task<IReadOnlyList<Outcome>> AnswerWithAgeAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
        Task.FromResult<IReadOnlyList<Outcome>>([.. commands.Select(pull => new Outcome { Changed = pull.Pull.OpenMs })]);
}
