using JobNode.Jobs;
using JobNode.Scheduler;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Tests.Scheduler;

public sealed class SortedJobsTests
{
    [Fact]
    public void Ready_jobs_keep_their_order_whether_or_not_they_arrive_in_it()
    {
        var random = new Random(1);
        var jobs = new LoadedJobs();
        List<DispatchedJob> ready = [];
        for (ulong number = 1; number <= 2_000; number++)
        {
            ulong iterations = 2 + number + (ulong)random.Next(8);
            DispatchedJob job = jobs.Add(new JobRecord { Id = number, Sequence = number, Iterations = iterations });
            if (random.Next(3) == 0)
            {
                job.RestartBefore("faulty");
            }

            job.MakeReady();
            ready.Add(job);
            while (ready.Count > random.Next(20))
            {
                DispatchedJob leaving = ready[random.Next(ready.Count)];
                leaving.Withdraw();
                ready.Remove(leaving);
            }

            Assert.Equal(ready.Count, job.Queue.ReadyCount);
            Assert.Same(ready.MinBy(each => each.Key), job.Queue.FirstFor(LaneKind.Fast));
            Assert.Same(ready.Where(each => each.IsUnstarted).MaxBy(each => each.Key), job.Queue.LastUnstarted);
        }
    }
}
