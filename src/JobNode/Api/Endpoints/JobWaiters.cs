using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Api.Endpoints;

/// <summary>Lets calls at the leader wait until a job is finished.</summary>
internal sealed class JobWaiters
{
    private readonly Lock _lock = new();
    private readonly Dictionary<JobId, List<TaskCompletionSource>> _waiters = [];
    private readonly ReplicatedJobs _jobs;
    private readonly IHostApplicationLifetime _lifetime;
    private readonly TimeProvider _time;

    public JobWaiters(ReplicatedJobs jobs, IHostApplicationLifetime lifetime, TimeProvider time)
    {
        (_jobs, _lifetime, _time) = (jobs, lifetime, time);
        jobs.Changed += OnJobsChanged;
    }

    /// <summary>Number of jobs that calls are waiting for.</summary>
    public int Count => _waiters.Count;

    /// <summary>Waits until the job is finished, the time is up, the client has gone or this node stops.</summary>
    public async Task WaitAsync(JobId id, TimeSpan timeout, CancellationToken token)
    {
        using var cts = new TimeoutTokenSource(timeout, _time, token, _lifetime.ApplicationStopping);
        var finished = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            if (!_waiters.TryGetValue(id, out List<TaskCompletionSource>? waiters))
            {
                _waiters.Add(id, waiters = []);
            }

            waiters.Add(finished);
        }

        // Check only after registering, so that the job cannot finish unnoticed in between.
        if (_jobs.Read(tables => tables.Find(id)) is { State: JobState.Pending })
        {
            await finished.Task.WaitAsync(cts.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (_lock)
        {
            if (_waiters.TryGetValue(id, out List<TaskCompletionSource>? waiters) && waiters.Remove(finished) && waiters.Count == 0)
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
                // A snapshot does not say what has changed, so all callers must look.
                JobId[] finished = change.Kind switch
                {
                    JobEventKind.Finished => [change.Id],
                    JobEventKind.Reset => [.. _waiters.Keys],
                    _ => [],
                };
                foreach (JobId id in finished)
                {
                    if (_waiters.Remove(id, out List<TaskCompletionSource>? waiters))
                    {
                        waiters.ForEach(waiter => waiter.SetResult());
                    }
                }
            }
        }
    }
}
