using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Raft.Proposing;

public sealed class ClockCorrectionTests
{
    [Fact]
    public async Task Rewinding_by_58_years_leaves_no_timestamp_before_1970_which_older_versions_reject()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await LeaseAsync(cluster);
        ReplicatedJobs jobs = cluster.JobsOf(0);
        DateTimeOffset now = DateTimeOffset.UtcNow;
        jobs.Read(tables => tables.LastTimeMs = now.AddYears(58).ToUnixTimeMilliseconds());
        await CorrectAsync(cluster, now);
        Assert.All(jobs.Read(ListTimes), time => Assert.InRange(time, 1, now.AddYears(1).ToUnixTimeMilliseconds()));

        static long[] ListTimes(JobTables tables) =>
        [
            .. Enumerable.Range(0, tables.Deliveries.Pulls.Records.SlotCount)
                .Select(slot => tables.Deliveries.Pulls.Records[slot])
                .Where(pull => pull.Key != UInt128.Zero).Select(pull => pull.TimeMs),
        ];
    }

    [Fact]
    public async Task A_lease_keeps_its_remaining_time()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        DateTimeOffset now = DateTimeOffset.UtcNow;
        ReplicatedJobs jobs = cluster.JobsOf(0);
        jobs.Read(tables => tables.LastTimeMs = now.AddHours(10).ToUnixTimeMilliseconds());
        await LeaseAsync(cluster);
        jobs.Read(tables => tables.LastTimeMs = now.AddHours(11).ToUnixTimeMilliseconds());

        await CorrectAsync(cluster, now);
        long expiryMs = cluster.JobsOf(0).Read(tables => tables.Deliveries.Pulls.NextExpiry!.Value.ExpiryMs);
        Assert.InRange(DateTimeOffset.FromUnixTimeMilliseconds(expiryMs), now.AddHours(1.5), now.AddHours(1.6));
    }

    /// <summary>Leases a result for two and a half hours.</summary>
    private static async Task LeaseAsync(ClusterUnderTest cluster)
    {
        var lease = new Lease { Pull = new Pull { Key = ((UInt128)1).ToBytes(), Top = 1 }, DurationMs = 9_000_000 };
        await cluster.Get<Proposer>(0).ProposeAsync([new Command { Lease = lease }], CancellationToken.None);
    }

    private static async Task CorrectAsync(ClusterUnderTest cluster, DateTimeOffset now)
    {
        var clock = new FakeTimeProvider(now);
        var correction = new ClockCorrection(
            cluster.JobsOf(0), cluster.Get<Proposer>(0), clock, NullLogger<ClockCorrection>.Instance);
        using var stop = new CancellationTokenSource();
        _ = correction.RunAsync(stop.Token);
        await Wait.UntilAsync(
            () =>
            {
                clock.Advance(TimeSpan.FromSeconds(1));
                return cluster.JobsOf(0).Read(tables => tables.LastTimeMs) < now.AddHours(1).ToUnixTimeMilliseconds();
            },
            "the time is corrected");
        await stop.CancelAsync();
    }
}
