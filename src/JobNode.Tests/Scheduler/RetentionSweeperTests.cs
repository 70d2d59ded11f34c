using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Scheduler;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Raft;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Scheduler;

public sealed class RetentionSweeperTests
{
    private static readonly TimeSpan Day = TimeSpan.FromDays(1);
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly FakeTimeProvider _real = new();
    private readonly List<Entry> _log = [];
    private readonly SimulatedVoter _leader;

    public RetentionSweeperTests() => _leader = new SimulatedVoter(_real, _log);

    [Fact]
    public void A_pulled_job_expires_when_its_retention_ends_and_no_sooner()
    {
        Propose(Enqueue(1), Pull(1));
        _real.Advance(Second);
        Propose(Enqueue(2), Pull(2));
        _real.Advance(Day);
        Assert.Equal([2], Expire(_leader));
        _real.Advance(Second);
        Assert.Empty(Expire(_leader));
    }

    [Theory]
    [InlineData(0, new[] { 1, 2 })]
    [InlineData(1_001, new[] { 1, 2 })]
    [InlineData(999, new[] { 2 })]
    public void Unpulled_results_have_their_own_retention_and_pending_jobs_never_expire(int days, int[] left)
    {
        Propose(Enqueue(1), Enqueue(2, iterations: 9), Enqueue(3, iterations: 9), new Command { Cancel = Number(3) });
        _real.Advance(1_000 * Day);
        Assert.Equal(left, Expire(_leader, unpulled: days * Day));
    }

    [Fact]
    public void A_clock_that_is_a_year_ahead_deletes_nothing_for_ten_minutes_even_under_the_next_leader()
    {
        var next = new SimulatedVoter(_real, _log);
        Propose(Enqueue(1), Pull(1), Enqueue(2));
        _leader.Wall.Jump = 365 * Day;
        _leader.Restart();
        Propose(Enqueue(3));
        next.CatchUp();

        _real.Advance(EntryClock.JumpGracePeriod - Second);
        Assert.Equal([1, 2, 3], Expire(_leader, unpulled: Day));
        Assert.Equal([1, 2, 3], Expire(next, unpulled: Day));

        _real.Advance(Second);
        Assert.Equal([3], Expire(_leader, unpulled: Day));
    }

    [Fact]
    public void A_leader_that_has_just_replayed_its_log_expires_jobs_at_once()
    {
        Propose(Enqueue(1), Pull(1));
        _real.Advance(2 * Day);
        Propose(Enqueue(2), Pull(2));
        _leader.Restart();
        _leader.CatchUp();
        Assert.Equal([2], Expire(_leader));
    }

    [Fact]
    public async Task An_idle_leader_expires_more_jobs_than_fit_into_one_command()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        (ReplicatedJobs jobs, Proposer proposer) = (cluster.JobsOf(0), cluster.Get<Proposer>(0));
        await proposer.ProposeAsync(
            [.. Enumerable.Range(1, (2 * Limits.MaxJobsPerCommand) + 1).Select(id => Enqueue(id))], default);

        using var end = new CancellationTokenSource();
        var settings = new EffectiveSettings(cluster.OptionsOf(0) with { RetentionUnpulled = TimeSpan.FromMilliseconds(1) });
        settings.Resolve(voters: []);
        var sweeper = new RetentionSweeper(
            jobs,
            cluster.Get<FrozenStates>(0),
            proposer,
            cluster.Get<AdmissionControl>(0),
            cluster.Get<EvictionNotices>(0),
            settings,
            cluster.Get<EntryClock>(0),
            _real);
        _ = sweeper.RunAsync(end.Token);
        await Wait.UntilAsync(
            () =>
            {
                _real.Advance(5 * Second);
                return jobs.Read(tables => tables.Jobs.Count) == 0;
            },
            "all jobs have expired");
        await end.CancelAsync();
    }

    private static Command Enqueue(int id, ulong iterations = 1) =>
        new() { Enqueue = new Job { Id = Number(id), Digest = Digest(0), Iterations = iterations } };

    private static Command Pull(int key) => new() { Pull = new Pull { Key = Number(key), Top = 1 } };

    /// <returns>The IDs of the remaining jobs.</returns>
    private static int[] Expire(SimulatedVoter leader, TimeSpan unpulled = default)
    {
        var options = new NodeOptions { DataDirectory = "", Retention = Day, RetentionUnpulled = unpulled };
        while (RetentionSweeper.FindExpiry(leader.Tables, options, leader.Clock) is { } eviction)
        {
            leader.Propose(eviction);
        }

        return [.. QueueFixture.ListAll(leader.Tables).Select(job => (int)job.Id).Order()];
    }

    private void Propose(params Command[] commands) => Array.ForEach(commands, command => _leader.Propose(command));
}
