using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Long polling for pulls. They wait on the leader, which is the first to know of new results. Each result wakes the
/// longest-waiting pull that matches it.
/// </summary>
internal sealed class ResultWaiters : IDisposable
{
    /// <summary>How often to check for unclaimed results, since the client of a woken pull may have disconnected.</summary>
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    private readonly Lock _lock = new();

    /// <summary>FIFO queues of waiters by batch key; zero means any batch. A waiter may be in several queues.</summary>
    private readonly Dictionary<UInt128, LinkedList<Waiter>> _waiting = [];
    private readonly ReplicatedJobs _jobs;
    private readonly LeaderClient _leader;
    private readonly EntryClock _clock;
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private long _waiters;

    public ResultWaiters(ReplicatedJobs jobs, LeaderClient leader, EntryClock clock, TimeProvider time)
    {
        (_jobs, _leader, _clock, _time) = (jobs, leader, clock, time);
        _timer = time.CreateTimer(_ => WakeAll(onlyForResults: leader.IsSelf), null, Timeout.InfiniteTimeSpan, PollInterval);
        jobs.Changed += OnChanged;
    }

    /// <summary>Waits until a pull is likely to find results, or the timeout expires.</summary>
    /// <param name="batches">Batch keys; zero means any batch.</param>
    /// <param name="timeout">How long to wait.</param>
    /// <param name="token">Cancels the wait with an exception.</param>
    public async Task WaitAsync(UInt128[] batches, TimeSpan timeout, CancellationToken token)
    {
        var request = new ResultsRequest { WaitMs = (uint)timeout.TotalMilliseconds };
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
            await (leader.IsSelf
                ? WaitLocallyAsync(batches, timeout, token)
                : leader.Rpc.AwaitResultsAsync(request, cancellationToken: token).ResponseAsync);
            return true;
        }
    }

    /// <summary>Waits on this node, which should be the leader.</summary>
    public async Task WaitLocallyAsync(UInt128[] batches, TimeSpan timeout, CancellationToken token)
    {
        Waiter waiter = Add(batches);
        try
        {
            // Check after registering to avoid a lost wakeup.
            if (!HasResults(batches))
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

    public void Dispose() => _timer.Dispose();

    private Waiter Add(UInt128[] batches)
    {
        lock (_lock)
        {
            var waiter = new Waiter(++_waiters);
            if (_waiting.Count == 0)
            {
                _timer.Change(PollInterval, PollInterval);
            }

            foreach (UInt128 batch in batches)
            {
                if (!_waiting.TryGetValue(batch, out LinkedList<Waiter>? queue))
                {
                    _waiting[batch] = queue = [];
                }

                waiter.Nodes.Add((batch, queue.AddLast(waiter)));
            }

            return waiter;
        }
    }

    private void Remove(Waiter waiter)
    {
        lock (_lock)
        {
            foreach ((UInt128 batch, LinkedListNode<Waiter> node) in waiter.Nodes)
            {
                LinkedList<Waiter> queue = node.List!;
                queue.Remove(node);
                if (queue.Count == 0)
                {
                    _waiting.Remove(batch);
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

        UInt128[] batches = _jobs.Read(tables => changes
            .Where(change => change.Kind is JobEventKind.Finished or JobEventKind.AddedCompleted)
            .Where(change => tables.Find(change.Id) is { State: JobState.Completed })
            .Select(change => tables.Labels.BatchOf(change.Id.Value))
            .ToArray());
        lock (_lock)
        {
            foreach (UInt128 batch in batches)
            {
                Waiter? first = FirstOf(default);
                Waiter? firstOfBatch = FirstOf(batch);
                Wake(first is null || firstOfBatch?.Number < first.Number ? firstOfBatch : first);
            }
        }

        Waiter? FirstOf(UInt128 batch) => _waiting.GetValueOrDefault(batch)?.First?.Value;
    }

    /// <summary>Wakes every pull that has matching results or, after losing leadership, every pull.</summary>
    private void WakeAll(bool onlyForResults)
    {
        UInt128[] batches;
        lock (_lock)
        {
            batches = [.. _waiting.Keys];
        }

        foreach (UInt128 batch in batches.Where(batch => !onlyForResults || HasResults([batch])))
        {
            lock (_lock)
            {
                while (_waiting.GetValueOrDefault(batch)?.First is { } next)
                {
                    Wake(next.Value);
                }
            }
        }
    }

    private void Wake(Waiter? waiter)
    {
        if (waiter is not null)
        {
            Remove(waiter);
            waiter.Signal.TrySetResult();
        }
    }

    private bool HasResults(UInt128[] batches) => _jobs.Read(tables => tables.HasResults(batches, _clock.NowMs(tables)));

    /// <param name="number">Arrival order: lower numbers have waited longer.</param>
    private sealed class Waiter(long number)
    {
        public long Number => number;

        public List<(UInt128 Batch, LinkedListNode<Waiter> Node)> Nodes { get; } = [];

        public TaskCompletionSource Signal { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
