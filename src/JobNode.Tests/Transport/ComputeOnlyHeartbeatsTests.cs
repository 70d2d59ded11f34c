using Google.Protobuf;
using Grpc.Core;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Support;
using JobNode.Transport;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Transport;

public sealed class ComputeOnlyHeartbeatsTests : IDispatchHost
{
    private const int JobCount = 24;

    private readonly JobStateMachine _machine = new();
    private readonly Dispatcher _dispatcher = new(() => 0.5, new Random(1));

    [Fact]
    public async Task An_honest_message_passes_unchanged_and_a_malformed_one_ends_the_stream()
    {
        var honest = new FromRunner { Node = Describe("a"), Finished = { ChainOf(1, done: 5) } };
        FromRunner[] malformed =
        [
            new() { Node = Describe("b") },
            new() { Node = new(honest.Node) { Settings = ByteString.CopyFrom(255) } },
            new() { Node = new(honest.Node) { Zone = new string('a', 1 << 20) } },
            new() { Finished = { new ChainState { Id = Number(1) } } },
        ];

        Assert.Equal(honest, await ReadLastAsync(honest.Clone()));
        Assert.Null(await ReadLastAsync(new FromRunner()));
        await Assert.AllAsync(malformed, async message => Assert.Null(await ReadLastAsync(honest, message)));
    }

    [Theory]
    [Seeds(10, quick: 4)]
    public async Task The_leader_schedules_and_reports_whatever_passes(int seed)
    {
        var random = new Random(seed);
        _machine.Apply(new Entry { TimeMs = 1, Commands = { Enumerable.Range(1, JobCount).Select(EnqueueOf) } });
        var pass = new DispatchPass(_dispatcher, this, TimeSpan.Zero);
        var liar = new RunnerState(Describe("a"));
        _dispatcher.Join(liar, [], _ => null);
        _dispatcher.Join(new RunnerState(Describe("b")), [], _ => null);
        for (int step = 1; step <= 300; step++)
        {
            var spoiled = new FromRunner { Node = Describe("a"), Progress = { ChainOf(1 + random.Next(JobCount), step) } };
            spoiled.Finished.Add(step % 10 == 0 ? [ChainOf(1 + random.Next(JobCount), step)] : []);
            for (int fields = 0; fields < 8; fields++)
            {
                OddFields.Spoil(spoiled, random);
            }

            if (await ReadLastAsync(new FromRunner { Node = Describe("a") }, spoiled) is not { } message)
            {
                continue;
            }

            if (message.Node is not null && random.Next(10) == 0)
            {
                _dispatcher.Leave(liar);
                liar = new RunnerState(message.Node);
                _dispatcher.Join(liar, message.Progress, _ => null);
            }

            pass.Receive(liar, message);
            pass.Run(isTick: true, TimeSpan.FromSeconds(step));
            Member[] members = [liar.Member, Describe("b")];
            Totals totals = members.ToTotals();
            Assert.True(double.IsFinite(totals.FullRate + totals.Rate + _dispatcher.Saturation.FedShare), $"{message}");
            Assert.All(HashFunction.All, function => Assert.InRange(NodeSpeed.Of(liar.Member, function).Lanes, 0U, 1U << 20));
            Assert.Empty(new SettingsCheck(TimeSpan.FromSeconds(1)).Compare(members, last: null));
        }
    }

    bool IDispatchHost.Refill(bool isRepeat) => _dispatcher.Jobs.Refill(_machine.Tables);

    void IDispatchHost.Execute(Decisions decisions) =>
        _machine.Apply(new Entry { TimeMs = 1, Commands = { decisions.Commands } });

    void IDispatchHost.Send(RunnerState runner, FromLeader message) => Assert.Contains(runner, _dispatcher.Runners);

    /// <returns>The last message as the leader gets it, or null if the stream has ended.</returns>
    private static async Task<FromRunner?> ReadLastAsync(params FromRunner[] messages)
    {
        var sent = new LocalStream<FromRunner>();
        var heartbeats = new ComputeOnlyHeartbeats(sent, node => node.VoterName = "");
        try
        {
            foreach (FromRunner message in messages)
            {
                await sent.WriteAsync(message);
                await heartbeats.MoveNext(default);
            }

            return heartbeats.Current;
        }
        catch (RpcException error) when (error.StatusCode == StatusCode.InvalidArgument)
        {
            return null;
        }
    }

    private static Command EnqueueOf(int id) => new()
    {
        EnqueueWithHash = new Job
        {
            Id = Number(id),
            Digest = Digest(id),
            Iterations = 1_000UL << id,
            Hash = (HashKind)(id % 2),
            Priority = id >= JobCount - 1 ? (uint)id % 10 : 0,
        },
    };

    private static ChainState ChainOf(int id, int done) => new() { Id = Number(id), Digest = Digest(done), Done = (ulong)done };

    private static Member Describe(string id) => new()
    {
        Id = id,
        Address = $"{id}:5001",
        ComputeOnly = true,
        Threads = 2,
        Lanes = 4,
        NarrowLanes = 1,
        FullRate = 3e6,
        ChainRate = 1e6,
        LaneShares = { 0.7f, 1 },
        Speeds = { [1] = new Speed { Lanes = 4, NarrowLanes = 1, FullRate = 3e6, ChainRate = 1e6, LaneShares = { 0.7f, 1 } } },
    };
}
