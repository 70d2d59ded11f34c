using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;

namespace JobNode.Api.Endpoints;

/// <summary>Lets calls at the leader wait until a job is finished.</summary>
internal sealed class JobWaiters
{
    private readonly Lock _gate = new();
    private readonly Dictionary<JobId, List<TaskCompletionSource>> _waiting = [];
    private readonly ReplicatedJobs _jobs;
    private readonly IHostApplicationLifetime _node;
    private readonly TimeProvider _time;

    public JobWaiters(ReplicatedJobs jobs, IHostApplicationLifetime node, TimeProvider time)
    {
        (_jobs, _node, _time) = (jobs, node, time);
        jobs.Changed += Note;
    }

    /// <summary>Number of jobs that calls are waiting for.</summary>
    public int Count => _waiting.Count;

    /// <summary>Waits until the job is finished, the time is up, the client has gone or this node stops.</summary>
    public async Task WaitAsync(JobId id, TimeSpan patience, CancellationToken gone)
    {
        using var end = new TimeLimit(patience, _time, gone, _node.ApplicationStopping);
        var finished = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_gate)
        {
            if (!_waiting.TryGetValue(id, out List<TaskCompletionSource>? others))
            {
                _waiting.Add(id, others = []);
            }

            others.Add(finished);
        }

        // Check only after registering, so that the job cannot finish unnoticed in between.
        if (_jobs.Read(tables => tables.Find(id)) is { State: JobState.Pending })
        {
            await finished.Task.WaitAsync(end.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        lock (_gate)
        {
            if (_waiting.TryGetValue(id, out List<TaskCompletionSource>? others) && others.Remove(finished) && others.Count == 0)
            {
                _waiting.Remove(id);
            }
        }
    }

    private void Note(IReadOnlyList<JobEvent> changes)
    {
        lock (_gate)
        {
            if (_waiting.Count == 0)
            {
                return;
            }

            foreach (JobEvent change in changes)
            {
                // A snapshot does not say what has changed, so all callers must look.
                JobId[] finished = change.Kind switch
                {
                    JobEventKind.Finished => [change.Id],
                    JobEventKind.Reset => [.. _waiting.Keys],
                    _ => [],
                };
                foreach (JobId id in finished)
                {
                    if (_waiting.Remove(id, out List<TaskCompletionSource>? waiters))
                    {
                        waiters.ForEach(waiter => waiter.SetResult());
                    }
                }
            }
        }
    }
}
