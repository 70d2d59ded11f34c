using JobNode.Client.Runtime;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api.LongPolling;

/// <summary>Long polling for <c>GET /jobs/{id}</c>: parks requests on the leader until their job finishes.</summary>
internal sealed class JobWaiters
{
    private readonly Lock _lock = new();
    private readonly Dictionary<JobId, List<TaskCompletionSource>> _waiters = [];
    private readonly ReplicatedJobs _jobs;
    private readonly IHostApplicationLifetime _lifetime;
    private readonly TimeProvider _time;

    public JobWaiters(ReplicatedJobs jobs, IHostApplicationLifetime lifetime, TimeProvider time)
    {
        _jobs = jobs;
        _lifetime = lifetime;
        _time = time;
        jobs.Changed += OnJobsChanged;
    }

    /// <summary>The number of jobs with at least one waiter.</summary>
    public int Count => _waiters.Count;

    /// <summary>Waits until the job finishes, the timeout expires, the client disconnects or this node stops.</summary>
    public async Task WaitAsync(JobId id, TimeSpan timeout, CancellationToken token)
    {
        using var cts = new TimeoutTokenSource(timeout, _time, token, _lifetime.ApplicationStopping);
        var finished = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Add(id, finished);

        // Check after registering to avoid a lost wakeup.
        if (_jobs.Read(tables => tables.Jobs.Find(id)) is { State: JobState.Pending })
        {
            await finished.Task.WaitAsync(cts.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        Remove(id, finished);
    }

    private void Add(JobId id, TaskCompletionSource waiter)
    {
        lock (_lock)
        {
            if (!_waiters.TryGetValue(id, out List<TaskCompletionSource>? waiters))
            {
                waiters = [];
                _waiters.Add(id, waiters);
            }

            waiters.Add(waiter);
        }
    }

    private void Remove(JobId id, TaskCompletionSource waiter)
    {
        lock (_lock)
        {
            if (!_waiters.TryGetValue(id, out List<TaskCompletionSource>? waiters))
            {
                return;
            }

            waiters.Remove(waiter);
            if (waiters.Count == 0)
            {
                _waiters.Remove(id);
            }
        }
    }

    private void OnJobsChanged(IReadOnlyList<JobEvent> changes)
    {
        lock (_lock)
        {
            if (_waiters.Count == 0)
            {
                return;
            }

            foreach (JobEvent change in changes)
            {
                if (change.Kind == JobEventKind.Finished)
                {
                    Wake(change.Id);
                }
                else if (change.Kind == JobEventKind.Reset)
                {
                    // Installing a snapshot may have changed any job, so wake every waiter.
                    foreach (JobId id in _waiters.Keys.ToArray())
                    {
                        Wake(id);
                    }
                }
            }
        }
    }

    /// <summary>Wakes all waiters of a job. The caller holds the lock.</summary>
    private void Wake(JobId id)
    {
        if (_waiters.Remove(id, out List<TaskCompletionSource>? waiters))
        {
            waiters.ForEach(waiter => waiter.SetResult());
        }
    }
}
