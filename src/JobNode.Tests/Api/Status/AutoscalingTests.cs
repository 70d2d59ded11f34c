using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Status;

/// <summary>Unless a test says otherwise, a node computes 1e8 iterations a second, and a job of 1e9 takes 160 seconds.</summary>
public sealed class AutoscalingTests(ITestOutputHelper output)
{
    [Fact]
    public void The_model_has_the_policy_and_the_defaults_of_the_deployment()
    {
        string agent = File.ReadAllText(Repository.PathOf("deploy/instance/ec2.sh"));
        Assert.Contains("OnCalendar=minutely", agent);
        Assert.Contains($"[ \"$times\" -ge {AutoscaledCluster.ChecksBeforeScaleIn} ]", agent);

        string template = File.ReadAllText(Repository.PathOf("deploy/cloudformation.yaml"));
        Assert.Matches($@"CoreNodes:\s+Type: Number\s+Default: {AutoscaledCluster.Voters}\s", template);
        Assert.Matches(@"WorkersMax:\s+Type: Number\s+Default: 10\s", template);
        Assert.Matches(@"DrainTarget:\s+Type: String\s+Default: 10m\s", template);
    }

    [Theory]
    [InlineData("c8a", 100e6)]
    [InlineData("c7a", 42e6)]
    [InlineData("c7i", 20e6)]
    public void The_example_takes_as_long_as_the_manual_says(string family, double rate)
    {
        Assert.Contains(
            $"| `{family}` | {MinutesWith(10)} | {MinutesWith(2)} |", File.ReadAllText(Repository.PathOf("docs/ec2.md")));

        double MinutesWith(int workers)
        {
            var cluster = new AutoscaledCluster { NodeRate = rate, WorkersMax = workers };
            cluster.Enqueue(500, 1e9);
            cluster.Drain();
            Print(cluster);
            return Math.Round(cluster.Now / 60.0);
        }
    }

    [Theory]
    [InlineData(500, 1e9, 600, 120)]
    [InlineData(500, 1e9, 600, 300)]
    [InlineData(3_000, 1e9, 600, 180)]
    [InlineData(4_000, 2e8, 600, 60)]
    [InlineData(4_000, 2e8, 600, 180)]
    [InlineData(500, 2.5e9, 600, 180)]
    [InlineData(2_000, 2e8, 120, 180)]
    [InlineData(3_000, 2e9, 3_600, 180)]
    [InlineData(1_500, 4e9, 3_600, 60)]
    [InlineData(1_000, 6e9, 3_600, 120)]
    [InlineData(1_000, 9e9, 3_600, 120)]
    [InlineData(1_000, 2.5e9, 1_800, 60)]
    [SystemTest]
    public void A_burst_ends_within_the_target_plus_the_launch_delay_and_its_workers_leave(
        int jobs, double iterations, int target, int delay)
    {
        var cluster = new AutoscaledCluster { DrainTarget = target, LaunchDelay = delay };
        cluster.Enqueue(jobs, iterations);
        cluster.Drain();
        cluster.Run(300);
        Print(cluster);

        Assert.InRange(cluster.MaxLatency, target / 2, target + delay);
        Assert.InRange(cluster.Desired.Max(), 1, 4 * jobs * iterations / target / cluster.NodeRate);
        Assert.Equal(0, cluster.Desired[^1]);
    }

    /// <summary>Each burst is work for the voters and 47 workers. Its mean length is a fraction of the target.</summary>
    [Theory]
    [InlineData(0.27, 0.5, 600, 10)]
    [InlineData(0.35, 0, 600, 10)]
    [InlineData(0.55, 0, 600, 10)]
    [InlineData(0.55, 0.5, 600, 10)]
    [InlineData(0.35, 0.5, 3_600, 60)]
    public void A_burst_of_jobs_that_take_much_of_the_target_gets_few_more_workers_than_it_keeps_busy(
        double mean, double spread, int target, int delay)
    {
        const int Nodes = 50, Lanes = 16, Lengths = 40;
        var cluster = new AutoscaledCluster { DrainTarget = target, LaunchDelay = delay, ChainSpeedup = 2.5 };
        for (int i = 0; i < Lengths; i++)
        {
            double seconds = mean * target * double.Lerp(1 - spread, 1 + spread, (i + 0.5) / Lengths);
            cluster.Enqueue((int)(Nodes * Lanes / mean / Lengths), seconds * cluster.NodeRate / Lanes);
        }

        cluster.Drain();
        Print(cluster);
        Assert.InRange(cluster.MaxLatency, target / 2, target + delay);
        Assert.InRange(cluster.Desired.Max(), 47, 59);
    }

    [Theory]
    [InlineData(600, 269)]
    [InlineData(600, 449)]
    [InlineData(3_600, 2_969)]
    public void A_burst_ends_in_time_although_half_the_workers_and_the_leader_are_lost(int target, int lostAt)
    {
        var cluster = new AutoscaledCluster { DrainTarget = target, LaunchDelay = 180 };
        cluster.Enqueue(3_000, target * 5e5);
        cluster.Run(lostAt);
        cluster.LoseWorkers(cluster.Desired[^1] / 2);
        cluster.ChangeLeader();
        cluster.Drain();
        Print(cluster);

        Assert.InRange(cluster.MaxLatency, lostAt, target + cluster.LaunchDelay);
    }

    /// <summary>Each stream keeps the voters and 17 workers busy. The group dips once the first backlog is gone.</summary>
    [Theory]
    [InlineData(100, 2e8, 1, 16)]
    [InlineData(20, 1e9, 1, 13)]
    [InlineData(8, 2.5e9, 1, 16)]
    [InlineData(8, 2.5e9, 2.5, 15)]
    [SystemTest]
    public void A_steady_stream_settles_near_the_workers_that_it_keeps_busy(
        int jobs, double iterations, double speedup, int floor)
    {
        var cluster = new AutoscaledCluster { ChainSpeedup = speedup };
        while (cluster.Now < 3_600)
        {
            cluster.Enqueue(jobs, iterations);
            cluster.Run(10);
        }

        Print(cluster);
        Assert.InRange(cluster.MaxLatency, 1, cluster.DrainTarget + cluster.LaunchDelay);
        Assert.InRange(cluster.Desired.Max(), 17, 26);
        Assert.All(cluster.Desired[30..], workers => Assert.InRange(workers, floor, 20));
        Assert.All(cluster.Desired[45..], workers => Assert.InRange(workers, 15, 20));
    }

    [Fact]
    public void An_endless_job_neither_keeps_the_workers_of_a_burst_nor_makes_it_urgent()
    {
        var cluster = new AutoscaledCluster();
        cluster.Enqueue(1, 1e12);
        cluster.Run(1_800);
        Assert.Equal(0, cluster.Desired.Max());

        cluster.Enqueue(4_000, 2e8);
        cluster.Run(1_200);
        Print(cluster);
        Assert.InRange(cluster.Desired.Max(), 11, 16);
        Assert.Equal(0, cluster.Desired[^1]);
    }

    [Fact]
    public void A_saturated_leader_sheds_workers_and_asks_for_more_only_once_it_can_feed_them()
    {
        var cluster = new AutoscaledCluster { FedNodes = 10, WorkersMax = 50 };
        cluster.Enqueue(4_000, 1.5e9);
        cluster.Run(1_225);
        cluster.ChangeLeader();
        cluster.Run(600);
        cluster.LoseWorkers(6);
        cluster.Run(900);
        Print(cluster);
        Assert.All(cluster.Desired[7..], workers => Assert.Equal(12, workers));

        cluster.FedNodes = 100;
        cluster.Run(360);
        Assert.Equal(50, cluster.Desired[^1]);
    }

    private void Print(AutoscaledCluster cluster) =>
        output.WriteLine($"slowest job {cluster.MaxLatency} s; workers by minute: {string.Join(' ', cluster.Desired)}");
}
