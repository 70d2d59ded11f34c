using System.Collections.Concurrent;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Membership.Config;
using JobNode.Membership.Voters;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Tests.Support;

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
    Resize,
    MissedRemoval,
}

/// <summary>A cluster under load, and a sequence of faults derived from a seed.</summary>
internal sealed class Schedule : IAsyncDisposable
{
    private const int Clients = 6;

    private static readonly Fault[] s_faults =
        [Fault.PowerFailure, Fault.PowerFailure, .. Enum.GetValues<Fault>().Except([Fault.Resize, Fault.MissedRemoval])];

    private readonly Random _random;
    private readonly Fault? _only;
    private readonly ClusterUnderTest _cluster;

    /// <summary>Null if the cluster is open.</summary>
    private readonly TokenRemovals? _removals;
    private readonly CancellationTokenSource _end = new();
    private readonly ConcurrentBag<string> _accepted = [];
    private readonly List<PulledJob> _pulled = [];

    /// <summary>Delayed duplicates of requests. Their clients have moved on, so nobody reads the responses.</summary>
    private readonly Queue<Func<Task>> _delayedRequests = new();

    /// <param name="seed">Determines the faults, and what the network and the disks lose.</param>
    /// <param name="only">The only kind of fault to inject, or null for all kinds.</param>
    public Schedule(int seed, Fault? only)
    {
        (_random, _only) = (new Random(seed), only);
        int nodes = seed % 8 == 0 || only == Fault.Resize ? 5 : 3;
        _cluster = new ClusterUnderTest(
            nodes,
            seed,
            (options, _) => nodes == 3 ? options : options with { EntriesPerSnapshot = 40, JournalSegmentBytes = 2_000 });
        bool hasTokens = only is null ? seed % 3 == 0 : only == Fault.MissedRemoval;
        _removals = hasTokens ? new TokenRemovals(_cluster) : null;
    }

    public List<Fault> Injected { get; } = [];

    public ClusterLog Log => _cluster.Log;

    private int AnyNode => _random.Next(_cluster.Count);

    private int LeaderOrAnyNode => (IsHeads(), AnyNode, _cluster.Leader()) switch
    {
        (true, _, >= 0 and var leader) => leader,
        (_, var any, _) => any,
    };

    public async Task RunAsync()
    {
        _cluster.UseRealTimeouts();
        _cluster.Incidents.Allow(Incidents.Removed);
        await _cluster.StartAsync();
        await _cluster.WaitForLeaderAsync();
        await (_removals?.CloseClusterAsync() ?? Task.CompletedTask);
        List<Task> clients = [.. Enumerable.Range(0, Clients).Select(EnqueueAsync)];
        if (_removals is not null)
        {
            // The removed token is then tried throughout the other faults.
            Injected.Add(Fault.MissedRemoval);
            await InjectAsync(Fault.MissedRemoval);
            clients.AddRange(_cluster.Running.Select(node => _removals.KeepTryingAsync(node, _end.Token)));
        }

        for (int left = _random.Next(1, 4); left > 0; left--)
        {
            await RealTime.DelayAsync(_random.Next(100, 800));

            // Three voters cannot change their number while one is down, so five always do, in their last round.
            Injected.Add(_only ?? (_cluster.Count == 5 && left == 1 ? Fault.Resize : s_faults[_random.Next(s_faults.Length)]));
            await InjectAsync(Injected[^1]);
            _cluster.AssertOneListPerVersion();
        }

        await _end.CancelAsync();
        await Task.WhenAll(clients);
        await _cluster.WaitForLeaderAsync();
        await DeliverDelayedAsync();
        await _cluster.EnqueueAsync(AnyNode, body: "last");
        await UntilAllVoteAsync();
        await _cluster.AssertConvergedAsync();
        while (await _cluster.PullAsync(AnyNode, 4096) is { Count: > 0 } some)
        {
            _pulled.AddRange(some);
        }

        // Every request has a unique body, so equal results mean a duplicated job.
        Assert.Equal(_pulled.DistinctBy(job => job.Result).Count(), _pulled.Count);
        string[] lost = [.. _accepted.Except(_pulled.Select(job => job.Id))];
        Assert.True(lost.Length == 0, $"{lost.Length} of {_accepted.Count} accepted jobs are lost");
        _cluster.Incidents.AssertAllDeclared();
    }

    public async ValueTask DisposeAsync()
    {
        await _end.CancelAsync();
        await _cluster.DisposeAsync();
        _end.Dispose();
    }

    private bool IsHeads() => _random.Next(2) == 0;

    private int[] AllOr(int node) => _random.Next(3) == 0 ? [.. _cluster.Running] : [node];

    private Task HoldFaultAsync() => RealTime.DelayAsync(_random.Next(200, 1500));

    private async Task InjectAsync(Fault fault)
    {
        Log.Note($"injects {fault}");
        await (fault switch
        {
            Fault.PowerFailure => RestartAsync(AllOr(AnyNode)),
            Fault.CutOffLeader => CutOffLeaderAsync(),
            Fault.LossyNetwork => LoseMessagesAsync(),
            Fault.HungDisk => HangDisksAsync(AllOr(LeaderOrAnyNode)),
            Fault.LimitedBandwidth => LimitBandwidthAsync(LeaderOrAnyNode),
            Fault.LateDelivery => DelayRequestsAsync(),
            Fault.RestartDuringJoin => RestartDuringJoinAsync(AnyNode),
            Fault.Resize => ResizeAsync(LeaderOrAnyNode),
            Fault.MissedRemoval => MissRemovalAsync(LeaderOrAnyNode),
            _ => ReplaceByForeignClusterAsync(LeaderOrAnyNode),
        });
        _cluster.Network.Heal();
        Log.Note($"ends {fault}");
    }

    private async Task RestartAsync(params int[] nodes)
    {
        await _cluster.CrashAsync(nodes);
        _cluster.Network.Heal();
        await Task.WhenAll(nodes.Select(_cluster.StartAsync));
    }

    private Task CutOffLeaderAsync()
    {
        int leader = Math.Max(0, _cluster.Leader());
        Log.Note($"cuts off node {leader}");
        _cluster.Network.Cut(_cluster.PortOf(leader));
        return HoldFaultAsync();
    }

    /// <summary>A token is removed while a node is down or cut off. Requests with it then wait there for the leader.</summary>
    private async Task MissRemovalAsync(int node)
    {
        await UntilAllVoteAsync();
        string token = await _removals!.AddAsync();
        bool isDown = IsHeads();
        _cluster.Network.Cut(_cluster.PortOf(node));
        await (isDown ? _cluster.CrashAsync(node) : Task.CompletedTask);
        await _removals.RemoveAsync(token, absent: node);
        await (isDown ? _cluster.StartAsync(node) : RealTime.DelayAsync(ConfigSync.Lease));
        Task refused = _removals.AssertRefusedAsync(node, CancellationToken.None);
        await HoldFaultAsync();
        _cluster.Network.Heal();
        await refused;
    }

    private Task LoseMessagesAsync()
    {
        _cluster.Network.Loss = 0.2;
        _cluster.Network.DelayMs = 100;
        return HoldFaultAsync();
    }

    /// <summary>The cluster must stay available with a single hung disk. Afterward the disks either recover or lose
    /// power.</summary>
    private async Task HangDisksAsync(int[] nodes)
    {
        await UntilAllVoteAsync();
        Log.Note($"hangs the disk of node {string.Join(", ", nodes)}");
        Array.ForEach(nodes, node => _cluster.DiskOf(node).Hang());
        await HoldFaultAsync();
        if (nodes is [int only] && IsHeads())
        {
            _accepted.Add(await _cluster.EnqueueAsync((only + 1) % _cluster.Count, body: $"hung {Injected.Count}"));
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
        Log.Note($"limits node {node} to {bytesPerSecond} bytes per second");
        foreach (int other in _cluster.Running.Where(other => other != node))
        {
            _cluster.Network.Limit(_cluster.PortOf(node), _cluster.PortOf(other), bytesPerSecond);
        }

        return HoldFaultAsync();
    }

    /// <summary>
    /// A client retries delayed requests, gets its responses and moves on. The originals arrive either right away or after the
    /// other faults. By then, a pull that found nothing must not consume a result, and an enqueue must not add a second job.
    /// </summary>
    private async Task DelayRequestsAsync()
    {
        string name = $"late-{Injected.Count}";
        Task<List<PulledJob>> PullAsync(string key) => _cluster.RequestAsync(
            HttpMethod.Post, AnyNode, $"/pullCompleted?top=1&batch={name}", ApiJson.Default.ListPulledJob, key: key);
        Task<EnqueuedJob> PutAsync(string body) => _cluster.RequestAsync(
            HttpMethod.Put, AnyNode, $"/enqueue?iterations=1&batch={name}", ApiJson.Default.EnqueuedJob, body, key: body);

        // The first pull finds nothing, the second finds a result, and one more result is left for the duplicates to find.
        foreach (string round in (string[])[$"{name}-a", $"{name}-b"])
        {
            _pulled.AddRange(await PullAsync($"once:{round}"));
            _accepted.Add((await PutAsync(round)).Id);
            _delayedRequests.Enqueue(() => PullAsync($"once:{round}"));
            _delayedRequests.Enqueue(() => PutAsync(round));
        }

        if (IsHeads())
        {
            await DeliverDelayedAsync();
        }
    }

    private async Task DeliverDelayedAsync()
    {
        while (_delayedRequests.TryDequeue(out Func<Task>? deliver))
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
                await Wait.UntilAsync(() => !_cluster.Get<VoterSet>(node).IsEmpty, "it is prepared");
            }

            await RealTime.DelayAsync(_random.Next(1 << _random.Next(10)));
            await RestartAsync(_random.Next(3) == 0 ? LeaderOrAnyNode : node);
        }

        await UntilAllVoteAsync();
    }

    /// <summary>While one voter is down, another leaves, and those entries are compacted. The first then needs a snapshot, and it
    /// or the leader loses power meanwhile.</summary>
    private async Task ResizeAsync(int down)
    {
        await UntilAllVoteAsync();
        await _cluster.StopAsync(down);
        int leader = await _cluster.WaitForLeaderAsync();
        int leaving = _cluster.Running.First(node => node != leader);
        Log.Note($"lets node {leaving} leave");
        _cluster.Get<NodeLifetime>(leaving).IsLeaving = true;
        await _cluster.Get<LeadershipTransfer>(leaving).StandByAsync();
        await Wait.UntilAsync(
            () => _cluster.Running.All(node => node == leaving || _cluster.Get<VoterSet>(node).Count == 4),
            "four voters are left");
        await _cluster.StopAsync(leaving);
        foreach (string id in await _cluster.CompactAsync())
        {
            _accepted.Add(id);
        }

        await _cluster.StartAsync(down);
        await RealTime.DelayAsync(_random.Next(1 << _random.Next(10)));
        await RestartAsync(IsHeads() ? down : await _cluster.WaitForLeaderAsync());
        await _cluster.UntilOneConfigurationAsync([.. _cluster.Running]);
        _cluster.Wipe(leaving);
        await _cluster.StartAsync(leaving);
    }

    /// <summary>While a node is down, another cluster runs at its address. Neither may accept the other's jobs or
    /// commands.</summary>
    private async Task ReplaceByForeignClusterAsync(int node)
    {
        await UntilAllVoteAsync();
        await _cluster.StopAsync(node);
        await using (var foreign = new ClusterUnderTest(1))
        {
            // It accepts no jobs once this cluster has called it, so it gets its job before it takes the address.
            await foreign.StartAsync();
            string own = await foreign.EnqueueAsync(0, body: "foreign");
            await foreign.StopAsync(0);
            foreign.Change(0, options => options with { ClusterListen = _cluster.OptionsOf(node).ClusterListen });
            await foreign.StartAsync();
            await HoldFaultAsync();
            _accepted.Add(await _cluster.EnqueueAsync((node + 1) % _cluster.Count, body: $"own {Injected.Count}"));

            Assert.Equal([own], (await foreign.PullAsync(0, 4096)).Select(job => job.Id));
            Assert.False(foreign.HasGivenUpData(0), "the foreign node archived its data");
            Assert.DoesNotContain(_cluster.Running, _cluster.HasGivenUpData);
        }

        await _cluster.StartAsync(node);
    }

    private Task UntilAllVoteAsync() => _cluster.UntilOneConfigurationAsync([.. _cluster.Running]);

    private async Task EnqueueAsync(int client)
    {
        CancellationToken end = _end.Token;
        for (int request = 0; !end.IsCancellationRequested; request++)
        {
            try
            {
                _accepted.Add(await _cluster.EnqueueAsync(client % _cluster.Count, body: $"{client} {request}", token: end));
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException or IOException)
            {
                Assert.DoesNotContain("token-needed", error.Message);

                // Rejected, or the response was lost and the outcome is unknown. Back off, because a stopped node fails at once.
                await RealTime.DelayAsync(10, CancellationToken.None);
            }
        }
    }
}
