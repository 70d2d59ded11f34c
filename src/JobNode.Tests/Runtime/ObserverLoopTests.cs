using JobNode.Hosting;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Tests.Support;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Runtime;

public sealed class ObserverLoopTests
{
    /// <summary>These can retry a failed round, so they run in the <see cref="ObserverLoop"/>.</summary>
    private static readonly string[] Observers =
    [
        "AbsentPeers", "AdvertiseConflict", "CertificateRenewal", "DataWatch", "DiskBudget", "EventHistorySync", "EventLog",
        "InterfaceWatch", "LoopbackCheck", "MoveVerifier", "NodeHealth", "NodeSearch", "ReachabilityCheck", "RequestThreads",
        "RivalClusters",
    ];

    /// <summary>Without these, a node cannot work, or its readiness would be untrue. So their failure restarts it.</summary>
    private static readonly string[] Essential =
    [
        "ClockCorrection", "ClusterJoiner", "ClusterMonitor", "CommitProber", "ConfigSync", "DeviceService", "LeaderConfig",
        "LeaderServiceHost", "RaftStartup", "Rejoiner", "Replicator", "RetentionSweeper", "RunnerService", "SchedulerService",
        "SelfQuarantine", "SenderLeases", "VoterReconciler", "Watchdog",
    ];

    /// <summary>This only advises too, but it sets its own pace, and has its own log event for a failure.</summary>
    private static readonly string[] SelfContained = ["EtaService"];

    private readonly ManualClock _clock = new();
    private readonly FakeLogCollector _log = new();
    private readonly ObserverLoop _loop;

    public ObserverLoopTests() => _loop = new ObserverLoop(_clock, _log.For<ObserverLoop>());

    [Fact]
    public void Every_background_service_is_either_essential_or_an_observer()
    {
        ILookup<bool, string> byUseOfLoop = typeof(NodeApp).Assembly.GetTypes()
            .Where(type => type.IsClass)
            .Where(type => type.IsAssignableTo(typeof(IHostedService)) || type.IsAssignableTo(typeof(ILeaderService)))
            .ToLookup(
                type => type.GetConstructors().SelectMany(constructor => constructor.GetParameters())
                    .Any(parameter => parameter.ParameterType == typeof(ObserverLoop)),
                type => type.Name);

        Assert.Equal(Observers.Order(), byUseOfLoop[true].Order());
        Assert.Equal(Essential.Concat(SelfContained).Order(), byUseOfLoop[false].Order());
    }

    [Theory]
    [InlineData(typeof(ArgumentException))]
    [InlineData(typeof(OperationCanceledException))]
    public async Task A_failed_round_is_followed_by_another_until_the_node_stops(Type failure)
    {
        var pause = TimeSpan.FromSeconds(1);
        using var stop = new CancellationTokenSource();
        int rounds = 0;
        Task running = _loop.RunAsync("count", pause, FailAsync, stop.Token);

        await _clock.FireAsync(pause);
        await Wait.UntilAsync(() => Volatile.Read(ref rounds) == 2, "a second round runs");
        await stop.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
        Assert.Equal(["This node failed to count"], _log.Lines);

        Task FailAsync(CancellationToken token)
        {
            Interlocked.Increment(ref rounds);
            throw (Exception)Activator.CreateInstance(failure)!;
        }
    }

    [Fact]
    public async Task A_lasting_failure_is_a_warning_until_a_round_succeeds_and_does_not_flood_the_log()
    {
        for (int i = 0; i < ObserverLoop.FailuresBeforeWarning; i++)
        {
            Assert.Empty(_loop.Warnings);
            await FailOnceAsync();
        }

        Assert.StartsWith("This node cannot count, and keeps trying: no fingers.", Assert.Single(_loop.Warnings));
        Assert.Single(_log.Lines);
        _clock.Advance(ObserverLoop.LogInterval);
        await FailOnceAsync();
        Assert.Equal(2, _log.Lines.Length);

        await _loop.RunOnceAsync("count", _ => Task.CompletedTask, CancellationToken.None);
        Assert.Empty(_loop.Warnings);

        Task FailOnceAsync() => _loop.RunOnceAsync("count", _ => throw new IOException("no fingers"), CancellationToken.None);
    }
}
