using Google.Protobuf;
using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

/// <summary>Tests clusters that are large enough for the leader to slow their messages down.</summary>
public sealed class PacingTests
{
    private const double Endless = 1e6;

    [Theory]
    [InlineData(5, 1_000_000)]
    [InlineData(1_000, 100)]
    public void A_small_or_nearly_idle_cluster_waits_for_nothing(int runners, int jobs)
    {
        Pacing pacing = Pacing.For(runners, jobs, longJobs: Math.Min(jobs, 4_000));
        Assert.Equal(Pacing.None.ToMessage(), pacing.ToMessage());
        Assert.Equal(0, pacing.LookaheadSeconds);
    }

    [Theory]
    [InlineData(0.2)]
    [InlineData(0.75)]
    [InlineData(3)]
    [SystemTest]
    public void Lanes_do_not_wait_for_batched_messages_and_no_job_runs_twice(double jobSeconds)
    {
        PacedCluster cluster = Start(workers: 128, lanes: 4);
        cluster.Enqueue(14_000 + (int)(512 * 12 / jobSeconds), jobSeconds);
        cluster.Run(2);

        Assert.InRange(cluster.Run(5), 0.99, 1.001);
        cluster.ElectLeader();
        Assert.InRange(cluster.Run(5), 0.9, 1.001);
        Assert.Equal(TimeSpan.FromMilliseconds(128), cluster.Dispatcher.Pacing.MessageInterval);

        cluster.Run((30 * jobSeconds) + 5);
        Assert.Equal(0, cluster.Tables.Queues.Pending.Count);
        Assert.Equal(jobSeconds, cluster.BusySeconds / cluster.Jobs.Count, tolerance: 0.01 * jobSeconds);
    }

    [Fact]
    [SystemTest]
    public void A_lane_gets_several_successors_if_its_jobs_are_shorter_than_the_wait_for_the_leader()
    {
        PacedCluster cluster = Start(workers: 530, lanes: 4);
        cluster.Enqueue(100_000, 1.1e6 / PacedCluster.LaneRate);
        cluster.Run(3);
        Assert.InRange(cluster.Run(3), 0.99, 1.001);
        Assert.Equal(TimeSpan.FromMilliseconds(512), cluster.Dispatcher.Pacing.MessageInterval);
    }

    [Fact]
    public void While_no_job_starts_or_ends_the_leader_does_little_and_a_crash_still_costs_ten_seconds()
    {
        const int Lanes = 25 * 1_000;
        PacedCluster cluster = Start(workers: 25, lanes: 1_000);
        cluster.Enqueue(Lanes + 5_000, Endless);
        cluster.Run(2);
        long reports = cluster.ProgressReports;
        for (int second = 0; second < 20; second++)
        {
            cluster.Run(1);
            Assert.InRange(MeasureUnsavedSeconds(cluster), 0, SchedulingPolicy.CheckpointSeconds);
        }

        Assert.InRange(cluster.ProgressReports - reports, 4 * Lanes, 5 * Lanes);
        Assert.Equal(Lanes, cluster.Dispatcher.ListRunning().Length);
        Assert.InRange(cluster.Dispatcher.Jobs.PreemptionOf(HashFunction.Baseline).Visits, 1, 220);
        Assert.Equal(0, cluster.Dispatcher.Saturation.FedShare);
    }

    [Fact]
    public void A_late_client_gets_half_of_the_lanes_and_a_priority_job_gets_one()
    {
        PacedCluster cluster = Start(workers: 64, lanes: 100);
        cluster.Enqueue(10_000, Endless);
        cluster.Run(3);
        cluster.Enqueue(10_000, Endless, client: "late");
        cluster.Enqueue(1, 2 * Endless, priority: 1);

        Assert.InRange(cluster.Run(2), 0.99, 1.001);
        DispatchedJob[] running = [.. cluster.Dispatcher.Runners.SelectMany(runner => runner.Jobs)];
        Assert.Equal([3_200, 3_200], running.CountBy(job => job.ClientQueues).Select(client => client.Value));
        Assert.Single(running, job => job.Priority == 1);
    }

    [Fact]
    public void A_leader_that_cannot_keep_up_knows_how_many_lanes_it_feeds_until_it_recovers()
    {
        PacedCluster cluster = Start(workers: 4, lanes: 4);
        cluster.Slowdown = 100;
        cluster.Enqueue(1_000, seconds: 0.8);
        double busy = cluster.Run(17);
        Assert.InRange(busy, 0.2, 0.6);
        Assert.Equal(busy, cluster.Dispatcher.Saturation.FedShare, tolerance: 0.1);

        cluster.Slowdown = 1;
        cluster.Enqueue(16, Endless, priority: 1);
        cluster.Run(17);
        Assert.Equal(0, cluster.Dispatcher.Saturation.FedShare);
    }

    [Fact]
    public void Lanes_that_are_idle_for_lack_of_jobs_are_not_blamed_on_the_leader()
    {
        PacedCluster cluster = Start(workers: 4, lanes: 4);
        cluster.Enqueue(3, Endless);
        cluster.Run(17);
        Assert.Equal(0, cluster.Dispatcher.Saturation.FedShare);
    }

    /// <summary>Older nodes, and the logs that they have written, have a job where this version has a chain state.</summary>
    [Fact]
    public void A_chain_state_is_encoded_as_a_job()
    {
        ByteString id = ByteString.CopyFrom(1), digest = ByteString.CopyFrom(2);
        var job = new Job { Id = id, Digest = digest, Done = 3, Iterations = 4, HasProof = true, Hash = HashKind.Sha256 };
        var state = new ChainState { Id = id, Digest = digest, Done = 3, Iterations = 4, HasProof = true, Hash = job.Hash };
        Assert.Equal(job.ToByteArray(), state.ToByteArray());
        Assert.Null(Job.Descriptor.FindFieldByNumber(ChainState.IsStandbyFieldNumber));
    }

    private static PacedCluster Start(int workers, int lanes)
    {
        var cluster = new PacedCluster();
        cluster.Join(workers, lanes);
        return cluster;
    }

    /// <summary>The work on endless jobs that is computed but not in the log, in seconds per lane.</summary>
    private static double MeasureUnsavedSeconds(PacedCluster cluster)
    {
        double left = (double)cluster.Tables.Queues.Pending.IterationsLeft / PacedCluster.LaneRate;
        double saved = (cluster.Jobs.Count * Endless) - left;
        return (cluster.BusySeconds - saved) / cluster.Lanes;
    }
}
