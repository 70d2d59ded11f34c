using JobNode.Harness;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runner;
using JobNode.Scheduler;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Support;

/// <summary>A worker of a cluster's first node whose clock stands still, so its jobs are running but never advance.</summary>
internal sealed class IdleWorker : IAsyncDisposable
{
    private readonly TaskCompletionSource _leaving = new();
    private readonly RunnerSession _session;
    private readonly Task _running;

    public IdleWorker(ClusterUnderTest cluster, uint protocol = LogProtocol.Current)
    {
        var jobs = new TimedJobs(cores: 1, lanesPerCore: 4, laneRate: 1e7, clock: () => 0);
        var member = new Member(jobs.Describe()) { Id = "idle", Address = "idle:5001", ComputeOnly = true, Protocol = protocol };
        _session = new RunnerSession(jobs, () => member, _ => { }, cluster.Clock);
        _running = _session.RunAsync(cluster.Get<SchedulerService>(0).Connect, _leaving.Task, default);
    }

    public async ValueTask DisposeAsync()
    {
        _leaving.SetResult();
        await _running;
        _session.Dispose();
    }
}
