using Grpc.Core;
using JobNode.Client.Runtime;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;

namespace JobNode.Api.LongPolling;

/// <summary>
/// Long polling for pulls. They wait on the leader, which is the first to know of new results. Each result wakes the
/// longest-waiting pull that matches it.
/// </summary>
internal sealed class ResultWaiters : IDisposable
{
    /// <summary>How often to check for unclaimed results, since the client of a woken pull may have disconnected.</summary>
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();

    /// <summary>The waiters of each filter, in order of arrival. A waiter may be in several queues.</summary>
    private readonly Dictionary<ResultFilter, LinkedList<Waiter>> _waiting = [];
    private readonly ReplicatedJobs _jobs;
    private readonly LeaderClient _leader;
    private readonly EntryClock _clock;
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private long _arrivals;

    public ResultWaiters(ReplicatedJobs jobs, LeaderClient leader, EntryClock clock, TimeProvider time)
    {
        _jobs = jobs;
        _leader = leader;
        _clock = clock;
        _time = time;
        _timer = time.CreateTimer(_ => WakeAll(onlyForResults: leader.IsSelf), null, Timeout.InfiniteTimeSpan, PollInterval);
        jobs.Changed += OnChanged;
    }

    /// <summary>The number of pulls that are waiting on this node.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _waiting.Values.SelectMany(queue => queue).Distinct().Count();
            }
        }
    }

    /// <summary>Waits until a pull is likely to find results, or the timeout expires.</summary>
    /// <param name="batches">Batch keys; zero means any batch.</param>
    /// <param name="owner">The client whose results are wanted, or null.</param>
    /// <param name="timeout">How long to wait.</param>
    /// <param name="token">Cancels the wait with an exception.</param>
    public async Task WaitAsync(UInt128[] batches, Owner? owner, TimeSpan timeout, CancellationToken token)
    {
        var request = new ResultsRequest { WaitMs = (uint)timeout.TotalMilliseconds, Owner = owner };
        request.BatchKeys.Add(batches.Select(batch => batch.ToBytes()));
        using var noLeader = new TimeoutTokenSource(timeout, _time, token);
        try
        {
            await _leader.CallAsync(WaitAtAsync, noLeader.Token);
        }
        catch (OperationCanceledException) when (!token.IsCancellationRequested)
        {
            // There was no leader. The caller's next pull reports that.
        }
        catch (RpcException) when (!token.IsCancellationRequested)
        {
            // The leader has stepped down or is unreachable. The caller's next pull finds the next one.
            await Task.Delay(PollInterval, _time, token);
        }

        async ValueTask<bool> WaitAtAsync(Leader leader, CancellationToken _)
        {
            if (leader.IsSelf)
            {
                await WaitLocallyAsync(batches, owner, timeout, token);
            }
            else
            {
                await leader.Rpc.AwaitResultsAsync(request, cancellationToken: token).ResponseAsync;
            }

            return true;
        }
    }

    /// <summary>Waits on this node, which should be the leader.</summary>
    public async Task WaitLocallyAsync(UInt128[] batches, Owner? owner, TimeSpan timeout, CancellationToken token)
    {
        ResultFilter[] filters = _jobs.Read(tables => Array.ConvertAll(batches, batch => tables.FilterOf(batch, owner)));
        Waiter waiter = Add(filters);
        try
        {
            // Check after registering to avoid a lost wakeup.
            if (!HasResults(batches, owner))
            {
                await waiter.Signal.Task.WaitAsync(timeout, _time, token);
            }
        }
        catch (TimeoutException)
        {
            // No result arrived in time.
        }
        finally
        {
            Remove(waiter);
        }
    }

    /// <summary>Waits for a leader, and asks it how many results a pull would return now, at most.</summary>
    /// <exception cref="NoQuorumException">The token was canceled first.</exception>
    public async Task<uint> CountReadyAsync(Pull pull, CancellationToken token)
    {
        try
        {
            return await _leader.CallAsync(CountAtAsync, token);
        }
        catch (Exception error) when (error is OperationCanceledException or RpcException)
        {
            throw new NoQuorumException(mayHaveCommitted: false);
        }

        async ValueTask<uint> CountAtAsync(Leader leader, CancellationToken _)
        {
            try
            {
                var request = new ResultsRequest { Pull = pull };
                ResultsReply reply =
                    leader.IsSelf ? CountLocally(pull) : await leader.Rpc.AwaitResultsAsync(request, cancellationToken: token);
                return reply.Ready;
            }
            catch (RpcException) when (!token.IsCancellationRequested)
            {
                throw new LeaderLostException(mayBeLogged: false);
            }
        }
    }

    public ResultsReply CountLocally(Pull? pull) => pull is null
        ? new()
        : new() { Ready = _jobs.Read(tables => new PullPreview(tables, _clock.NowMs(tables)).CountResults(pull)) };

    public void Dispose() => _timer.Dispose();

    private Waiter Add(ResultFilter[] filters)
    {
        lock (_lock)
        {
            _arrivals++;
            var waiter = new Waiter(_arrivals);
            if (_waiting.Count == 0)
            {
                _timer.Change(PollInterval, PollInterval);
            }

            foreach (ResultFilter filter in filters)
            {
                if (!_waiting.TryGetValue(filter, out LinkedList<Waiter>? queue))
                {
                    queue = [];
                    _waiting[filter] = queue;
                }

                LinkedListNode<Waiter> node = queue.AddLast(waiter);
                waiter.Nodes.Add((filter, node));
            }

            return waiter;
        }
    }

    private void Remove(Waiter waiter)
    {
        lock (_lock)
        {
            foreach ((ResultFilter filter, LinkedListNode<Waiter> node) in waiter.Nodes)
            {
                LinkedList<Waiter> queue = node.List!;
                queue.Remove(node);
                if (queue.Count == 0)
                {
                    _waiting.Remove(filter);
                }
            }

            waiter.Nodes.Clear();
            if (_waiting.Count == 0)
            {
                _timer.Change(Timeout.InfiniteTimeSpan, PollInterval);
            }
        }
    }

    private void OnChanged(IReadOnlyList<JobEvent> changes)
    {
        lock (_lock)
        {
            if (_waiting.Count == 0)
            {
                return;
            }
        }

        if (changes.Any(change => change.Kind is JobEventKind.Requeued or JobEventKind.Reset))
        {
            WakeAll(onlyForResults: true);
            return;
        }

        ResultFilter[] results = _jobs.Read(tables => changes
            .Where(change => change.Kind is JobEventKind.Finished or JobEventKind.AddedCompleted)
            .Select(change => tables.Jobs.Find(change.Id).GetValueOrDefault())
            .Where(job => job.State == JobState.Completed)
            .Select(job => new ResultFilter(tables.Labels.BatchOf(job.Id), tables.Clients[job.ClientNumber].Name))
            .ToArray());
        lock (_lock)
        {
            foreach (ResultFilter result in results)
            {
                if (FindLongestWaiting(result) is { } waiter)
                {
                    Wake(waiter);
                }
            }
        }
    }

    /// <summary>Finds the oldest waiter whose filter matches a result's batch and client. The caller holds the lock.</summary>
    private Waiter? FindLongestWaiting(ResultFilter result)
    {
        ReadOnlySpan<ResultFilter> matching = [result, result with { Batch = 0 }, result with { Client = null }, default];
        Waiter? oldest = null;
        foreach (ResultFilter filter in matching)
        {
            if (_waiting.GetValueOrDefault(filter)?.First?.Value is not { } waiter)
            {
                continue;
            }

            if (oldest is null || waiter.Number < oldest.Number)
            {
                oldest = waiter;
            }
        }

        return oldest;
    }

    /// <summary>Wakes every pull that has matching results or, after losing leadership, every pull.</summary>
    private void WakeAll(bool onlyForResults)
    {
        ResultFilter[] filters;
        lock (_lock)
        {
            filters = [.. _waiting.Keys];
        }

        foreach (ResultFilter filter in filters)
        {
            if (onlyForResults && !HasResults(filter))
            {
                continue;
            }

            lock (_lock)
            {
                while (_waiting.GetValueOrDefault(filter)?.First is { } next)
                {
                    Wake(next.Value);
                }
            }
        }
    }

    private void Wake(Waiter waiter)
    {
        Remove(waiter);
        waiter.Signal.TrySetResult();
    }

    private bool HasResults(ResultFilter filter)
    {
        Owner? owner = filter.Client is null ? null : new Owner { Name = filter.Client };
        return HasResults([filter.Batch], owner);
    }

    private bool HasResults(UInt128[] batches, Owner? owner) =>
        _jobs.Read(tables => new PullPreview(tables, _clock.NowMs(tables)).HasResults(batches, owner));

    /// <param name="number">Arrival order: lower numbers have waited longer.</param>
    private sealed class Waiter(long number)
    {
        public long Number => number;

        public List<(ResultFilter Filter, LinkedListNode<Waiter> Node)> Nodes { get; } = [];

        public TaskCompletionSource Signal { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
