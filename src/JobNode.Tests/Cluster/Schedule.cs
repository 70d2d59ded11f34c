using System.Collections.Concurrent;
using JobNode.Api;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Tests.Cluster;

internal enum Fault
{
    PowerFailure,
    CutOffLeader,
    LossyNetwork,
    HungDisk,
    LimitedBandwidth,
    LateDelivery,
    RestartDuringJoin,
    ForeignCluster,
}

/// <summary>A cluster under load, and the series of faults that a seed chooses for it.</summary>
internal sealed class Schedule : IAsyncDisposable
{
    private const int Clients = 6;

    private static readonly Fault[] s_faults = [Fault.PowerFailure, Fault.PowerFailure, .. Enum.GetValues<Fault>()];

    private readonly Random _random;
    private readonly Fault? _only;
    private readonly ClusterUnderTest _cluster;
    private readonly CancellationTokenSource _end = new();
    private readonly ConcurrentBag<string> _accepted = [];
    private readonly List<PulledJob> _pulled = [];

    /// <summary>Copies of calls that are still on their way. Their clients have gone on, so nobody reads the answers.</summary>
    private readonly Queue<Func<Task>> _lateCopies = new();

    /// <param name="seed">Chooses the faults, and what the network and the disks lose.</param>
    /// <param name="only">The only kind of fault, or null for all.</param>
    public Schedule(int seed, Fault? only)
    {
        (_random, _only) = (new Random(seed), only);
        int nodes = seed % 8 == 0 ? 5 : 3;
        _cluster = new ClusterUnderTest(
            nodes,
            seed,
            (options, _) => nodes == 3 ? options : options with { EntriesPerSnapshot = 40, JournalSegmentBytes = 2_000 });
    }

    public List<Fault> Inflicted { get; } = [];

    private int AnyNode => _random.Next(_cluster.Count);

    private int LeaderOrAnyNode => (IsHeads(), AnyNode, _cluster.Leader()) switch
    {
        (true, _, >= 0 and var leader) => leader,
        (_, var any, _) => any,
    };

    public async Task RunAsync()
    {
        await _cluster.StartAsync();
        await _cluster.WaitForLeaderAsync();
        Task[] clients = [.. Enumerable.Range(0, Clients).Select(EnqueueAsync)];
        for (int left = _random.Next(1, 4); left > 0; left--)
        {
            await Task.Delay(_random.Next(100, 800));
            Inflicted.Add(_only ?? s_faults[_random.Next(s_faults.Length)]);
            await InflictAsync(Inflicted[^1]);
        }

        await _end.CancelAsync();
        await Task.WhenAll(clients);
        await _cluster.WaitForLeaderAsync();
        await DeliverLateCopiesAsync();
        await _cluster.EnqueueAsync(AnyNode, body: "last");
        await UntilAllVoteAsync();
        await _cluster.AssertEqualAsync();
        while (await _cluster.PullAsync(AnyNode, 4096) is { Count: > 0 } some)
        {
            _pulled.AddRange(some);
        }

        // No two calls have the same body.
        Assert.Equal(_pulled.DistinctBy(job => job.Result).Count(), _pulled.Count);
        string[] lost = [.. _accepted.Except(_pulled.Select(job => job.Id))];
        Assert.True(lost.Length == 0, $"{lost.Length} of {_accepted.Count} accepted jobs are lost");
        Assert.Empty(_cluster.Failures);
    }

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _cluster.DisposeAsync();
        _end.Dispose();
    }

    private bool IsHeads() => _random.Next(2) == 0;

    private int PortOf(int node) => _cluster.OptionsOf(node).ClusterListen.Port;

    private int[] AllOr(int node) => _random.Next(3) == 0 ? [.. _cluster.Running] : [node];

    private Task LastAsync() => Task.Delay(_random.Next(200, 1500));

    private async Task InflictAsync(Fault fault)
    {
        await (fault switch
        {
            Fault.PowerFailure => RestartAsync(AllOr(AnyNode)),
            Fault.CutOffLeader => CutOffLeaderAsync(),
            Fault.LossyNetwork => LoseMessagesAsync(),
            Fault.HungDisk => HangDisksAsync(AllOr(LeaderOrAnyNode)),
            Fault.LimitedBandwidth => LimitBandwidthAsync(LeaderOrAnyNode),
            Fault.LateDelivery => HoldBackCallsAsync(),
            Fault.RestartDuringJoin => RestartDuringJoinAsync(AnyNode),
            _ => ReplaceByForeignClusterAsync(LeaderOrAnyNode),
        });
        _cluster.Network.Heal();
    }

    private async Task RestartAsync(params int[] nodes)
    {
        await _cluster.CrashAsync(nodes);
        _cluster.Network.Heal();
        await Task.WhenAll(nodes.Select(_cluster.StartAsync));
    }

    private Task CutOffLeaderAsync()
    {
        _cluster.Network.Cut(PortOf(Math.Max(0, _cluster.Leader())));
        return LastAsync();
    }

    private Task LoseMessagesAsync()
    {
        _cluster.Network.Loss = 0.2;
        _cluster.Network.DelayMs = 100;
        return LastAsync();
    }

    /// <summary>With a single hung disk, the other nodes must go on. The disks come back, or lose their power.</summary>
    private async Task HangDisksAsync(int[] nodes)
    {
        await UntilAllVoteAsync();
        Array.ForEach(nodes, node => _cluster.DiskOf(node).Hang());
        await LastAsync();
        if (nodes is [int only] && IsHeads())
        {
            _accepted.Add(await _cluster.EnqueueAsync((only + 1) % _cluster.Count, body: $"hung {Inflicted.Count}"));
        }

        if (IsHeads())
        {
            await RestartAsync(nodes);
        }

        Array.ForEach(nodes, node => _cluster.DiskOf(node).Release());
    }

    private Task LimitBandwidthAsync(int node)
    {
        int bytesPerSecond = 1_000 << _random.Next(7);
        foreach (int other in _cluster.Running.Where(other => other != node))
        {
            _cluster.Network.Limit(PortOf(node), PortOf(other), bytesPerSecond);
        }

        return LastAsync();
    }

    /// <summary>
    /// A client repeats calls that are held up on their way, gets its answers, and goes on. The first copies arrive at once, or
    /// after the other faults. The pull that found nothing must not take the result then, nor the enqueue add a second job.
    /// </summary>
    private async Task HoldBackCallsAsync()
    {
        string name = $"late-{Inflicted.Count}";
        Task<List<PulledJob>> PullAsync(string key) => _cluster.CallAsync(
            HttpMethod.Post, AnyNode, $"/pullCompleted?top=1&batch={name}", ApiJson.Default.ListPulledJob, key: key);
        Task<EnqueuedJob> PutAsync(string body) => _cluster.CallAsync(
            HttpMethod.Put, AnyNode, $"/enqueue?iterations=1&batch={name}", ApiJson.Default.EnqueuedJob, body, key: body);

        // The first pull finds nothing, the second one a result, and another result is left for the copies.
        foreach (string round in (string[])[$"{name}-a", $"{name}-b"])
        {
            _pulled.AddRange(await PullAsync($"once:{round}"));
            _accepted.Add((await PutAsync(round)).Id);
            _lateCopies.Enqueue(() => PullAsync($"once:{round}"));
            _lateCopies.Enqueue(() => PutAsync(round));
        }

        if (IsHeads())
        {
            await DeliverLateCopiesAsync();
        }
    }

    private async Task DeliverLateCopiesAsync()
    {
        while (_lateCopies.TryDequeue(out Func<Task>? deliver))
        {
            await deliver();
        }
    }

    /// <summary>A voter loses its disk. While it joins as a new node, it or the leader loses power.</summary>
    private async Task RestartDuringJoinAsync(int node)
    {
        await UntilAllVoteAsync();
        await _cluster.StopAsync(node);
        _cluster.Wipe(node);
        await _cluster.StartAsync(node);
        for (int left = _random.Next(1, 3); left > 0; left--)
        {
            if (IsHeads())
            {
                await ClusterUnderTest.UntilAsync(() => !_cluster.Get<VoterSet>(node).IsEmpty, "it is admitted");
            }

            await Task.Delay(_random.Next(1 << _random.Next(10)));
            await RestartAsync(_random.Next(3) == 0 ? LeaderOrAnyNode : node);
        }

        await UntilAllVoteAsync();
    }

    /// <summary>While a node is away, another cluster runs at its address. Neither may take the other's jobs or orders.</summary>
    private async Task ReplaceByForeignClusterAsync(int node)
    {
        await UntilAllVoteAsync();
        await _cluster.StopAsync(node);
        await using (var foreign = new ClusterUnderTest(
            1, adapt: (options, _) => options with { ClusterListen = _cluster.OptionsOf(node).ClusterListen }))
        {
            await foreign.StartAsync();
            string own = await foreign.EnqueueAsync(0, body: "foreign");
            await LastAsync();
            _accepted.Add(await _cluster.EnqueueAsync((node + 1) % _cluster.Count, body: $"own {Inflicted.Count}"));

            Assert.Equal([own], (await foreign.PullAsync(0, 4096)).Select(job => job.Id));
            Assert.False(foreign.Get<NodeLifetime>(0).WillArchiveLog, "the foreign node gives up its data");
            Assert.DoesNotContain(_cluster.Running, other => _cluster.Get<NodeLifetime>(other).WillArchiveLog);
        }

        await _cluster.StartAsync(node);
    }

    /// <summary>The addresses alone would not tell a new node from the one that it replaces.</summary>
    private async Task UntilAllVoteAsync()
    {
        await _cluster.UntilVotersAsync([.. _cluster.Running]);
        await ClusterUnderTest.UntilAsync(
            () => Task.FromResult(_cluster.Running.All(node =>
                _cluster.Get<VoterSet>(node).IsVoter
                && _cluster.Get<VoterSet>(node).Names.Order().SequenceEqual(_cluster.Get<VoterSet>(0).Names.Order()))),
            () => $"all nodes vote\n{_cluster.Describe()}");
    }

    private async Task EnqueueAsync(int client)
    {
        CancellationToken end = _end.Token;
        for (int call = 0; !end.IsCancellationRequested; call++)
        {
            try
            {
                _accepted.Add(await _cluster.EnqueueAsync(client % _cluster.Count, body: $"{client} {call}", token: end));
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException or IOException)
            {
                // It was refused, or the answer was lost and it may have been accepted. A node that is down refuses at once.
                await Task.Delay(10, CancellationToken.None);
            }
        }
    }
}
