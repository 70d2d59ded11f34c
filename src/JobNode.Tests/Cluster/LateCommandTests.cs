using Grpc.Core;
using JobNode.Cluster;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Work;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cluster;

/// <summary>An interrupted connection delivers a pull late. The leader must know how old it is, or it would give results to a
/// call whose client has gone on (<see cref="KeyRule"/>).</summary>
public sealed class LateCommandTests
{
    private readonly SlowLine _line = new();

    [Fact]
    public async Task A_pull_is_as_old_as_its_way_was_longer_than_usual()
    {
        using var stream = new LeaderStream(_line, _line.SenderTime);

        Assert.Equal(0U, await PullAsync(stream));

        // A thousandth may be due to the clocks.
        Assert.InRange(await PullWhileInterruptedAsync(stream), 2_995U, 3_000U);
        Assert.Equal(0U, await PullAsync(stream));
    }

    [Fact]
    public async Task The_first_pull_of_a_connection_is_as_old_as_it_waited_for_it()
    {
        _line.Interrupt();
        using var stream = new LeaderStream(_line, _line.SenderTime);

        Assert.Equal(3_000 + SlowLine.UsualMs, await PullWhileInterruptedAsync(stream));
    }

    [Fact]
    public void Clocks_that_drift_apart_make_no_message_late()
    {
        var time = new FakeTimeProvider();
        var transit = new Transit(time);
        for (int second = 0; second < 100_000; second++)
        {
            Assert.InRange(transit.Measure(second * 0.9999).TotalSeconds, 0, 0.0001);
            time.Advance(TimeSpan.FromSeconds(1));
        }
    }

    private static async Task<uint> PullAsync(LeaderStream stream)
    {
        var command = new Command { Pull = new Pull { Top = 1, OpenMs = 0 } };
        return (await stream.SendAsync(command, CancellationToken.None)).Changed;
    }

    private async Task<uint> PullWhileInterruptedAsync(LeaderStream stream)
    {
        _line.Interrupt();
        Task<uint> pull = PullAsync(stream);
        await _line.HasMessage.WaitAsync();
        _line.Pass(TimeSpan.FromSeconds(3));
        _line.Restore();
        return await pull;
    }

    /// <summary>A leader at the end of a line. It answers each pull with the age that it has there.</summary>
    private sealed class SlowLine : Nodes.NodesClient
    {
        public const uint UsualMs = 20;

        private readonly FakeTimeProvider _leaderTime = new();
        private TaskCompletionSource _isThere = new();

        public SlowLine()
        {
            _leaderTime.Advance(TimeSpan.FromDays(3));
            Restore();
        }

        public FakeTimeProvider SenderTime { get; } = new();

        /// <summary>Counts the messages that were sent while it was interrupted.</summary>
        public SemaphoreSlim HasMessage { get; } = new(0);

        public void Interrupt() => _isThere = _isThere.Task.IsCompleted ? new TaskCompletionSource() : _isThere;

        public void Restore() => _isThere.SetResult();

        public void Pass(TimeSpan time)
        {
            _leaderTime.Advance(time);
            SenderTime.Advance(time);
        }

        public override AsyncDuplexStreamingCall<Proposals, Outcomes> Propose(
            Metadata? headers = null, DateTime? deadline = null, CancellationToken cancellationToken = default)
        {
            (LocalStream<Proposals> sent, LocalStream<Proposals> arrived, LocalStream<Outcomes> answers) = (new(), new(), new());
            _ = CarryAsync();
            _ = ProposalStream.ServeAsync(
                AnswerAsync, arrived, answers, _leaderTime, CancellationTokenSource.CreateLinkedTokenSource(cancellationToken));
            return new(sent, answers, Task.FromResult(Metadata.Empty), () => Status.DefaultSuccess, () => [], () => { });

            async Task CarryAsync()
            {
                while (await sent.MoveNext(cancellationToken))
                {
                    if (!_isThere.Task.IsCompleted)
                    {
                        HasMessage.Release();
                    }

                    await _isThere.Task;
                    Pass(TimeSpan.FromMilliseconds(UsualMs));
                    await arrived.WriteAsync(sent.Current, cancellationToken);
                }
            }
        }

        private static Task<IReadOnlyList<Outcome>> AnswerAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
            Task.FromResult<IReadOnlyList<Outcome>>([.. commands.Select(pull => new Outcome { Changed = pull.Pull.OpenMs })]);
    }
}
