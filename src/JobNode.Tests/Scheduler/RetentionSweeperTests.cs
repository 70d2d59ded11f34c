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

    private uint RequiredProtocol => _log.SelectMany(entry => entry.Commands).Max(LogProtocol.RequiredBy);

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

    [Fact]
    public void A_long_result_stays_until_a_retention_is_set()
    {
        Propose(Enqueue(1), Pull(1));
        _real.Advance(Day + Second);
        Propose(Enqueue(2), EnqueueLong(3), Enqueue(4), Pull(2, top: 3), Enqueue(5), Pull(3));
        Assert.Equal([2, 3, 4, 5], Expire(_leader));

        _real.Advance(Day + Second);
        Assert.Equal([3], Expire(_leader));
        Assert.Equal([3], Expire(_leader));
        Assert.Empty(Expire(_leader, isRetentionSet: true));
    }

    [Fact]
    public void Short_jobs_expire_behind_more_long_ones_than_a_command_visits()
    {
        const int Last = (3 * Limits.MaxJobsPerCommand) + 1;
        Propose([.. Enumerable.Range(1, Last - 1).SelectMany(id => (Command[])[EnqueueLong(id), Pull(id)])]);
        Propose(Enqueue(Last), Pull(Last));
        _real.Advance(2 * Day);

        Assert.Equal(Enumerable.Range(1, Last - 1), Expire(_leader));
    }

    [Fact]
    public void A_queue_evicts_long_results_last_and_only_for_a_job_that_needs_the_room()
    {
        Propose(EnqueueLong(1), Pull(1), Enqueue(2), Pull(2));
        _real.Advance(TimeSpan.FromHours(1));
        Propose(Enqueue(3, iterations: 9), new Command { Cancel = Number(3) });
        var eviction = new EarlyEviction(_leader.Clock);
        List<int> order = [];

        while (eviction.FindAny(_leader.Tables, bytes: 1, LogProtocol.Current) is { } command)
        {
            Assert.Equal(order.Contains(3), command.Expire is not null);
            Assert.Equal(command.ExpireShort is null, eviction.FindOld(_leader.Tables, bytes: 1, LogProtocol.Current) is null);
            Propose(command);
            order.AddRange(Enumerable.Range(1, 3).Except(order).Except(ListIds(_leader)).ToArray());
        }

        Assert.Equal([2, 3, 1], order);
    }

    [Fact]
    public void A_long_cancelled_chain_stays_and_needs_the_new_command_only_once_something_behind_it_is_due()
    {
        Propose([.. CancelChain(1, done: 999_999_999), Enqueue(2), Pull(2)]);
        _real.Advance(Second);
        Propose(CancelChain(3));
        _real.Advance(2 * Day);
        Propose([Enqueue(4), Pull(4), .. CancelChain(5, done: 2), EnqueueLong(6), Pull(6)]);
        Assert.Equal([3, 4, 5, 6], Expire(_leader));
        Assert.InRange(RequiredProtocol, 0U, LogProtocol.Oldest);
        Assert.Null(RetentionSweeper.FindExpiryMs(
            _leader.Tables, QueueFixture.ListAll(_leader.Tables).Single(job => job.Id == 3), new() { DataDirectory = "" }));

        _real.Advance(2 * Day);
        Assert.Equal([3, 4, 5, 6], Expire(_leader, protocol: LogProtocol.CancelledChains - 1));
        Assert.InRange(RequiredProtocol, 0U, LogProtocol.Oldest);
        Assert.Equal([3, 6], Expire(_leader));
        Assert.Equal(LogProtocol.CancelledChains, RequiredProtocol);
        Assert.Empty(Expire(_leader, isRetentionSet: true));
    }

    [Fact]
    public void A_queue_evicts_long_cancelled_chains_last_and_only_for_a_job_that_needs_the_room()
    {
        Propose([.. CancelChain(1), .. CancelChain(2, done: 2)]);
        _real.Advance(TimeSpan.FromHours(1));
        Propose([.. CancelChain(3, done: 2), .. CancelChain(4), .. CancelChain(5, done: 2)]);
        var eviction = new EarlyEviction(_leader.Clock);

        Propose(eviction.FindOld(_leader.Tables, bytes: 1 << 20, LogProtocol.Current)!);
        Assert.Equal([1, 3, 4, 5], ListIds(_leader));
        Assert.Null(eviction.FindOld(_leader.Tables, bytes: 1, LogProtocol.Current));

        Propose(eviction.FindAny(_leader.Tables, bytes: 1 << 20, LogProtocol.Current)!);
        Assert.Equal([1, 4], ListIds(_leader));
        Assert.Null(eviction.FindCancelled(_leader.Tables, bytes: 1, LogProtocol.Current));

        Propose(eviction.FindAny(_leader.Tables, bytes: 1, LogProtocol.Current)!);
        Assert.Equal([4], ListIds(_leader));
    }

    [Theory]
    [InlineData(false, true, null, true)]
    [InlineData(true, false, null, true)]
    [InlineData(true, true, null, false)]
    [InlineData(false, false, "1d", false)]
    public void Long_results_expire_only_if_all_voters_or_the_cluster_have_a_retention(
        bool hasOwnFlag, bool hasOtherFlag, string? stored, bool areKept)
    {
        var settings = new EffectiveSettings(new NodeOptions { DataDirectory = "", KeepsLongJobs = !hasOwnFlag });
        settings.Store(stored is null ? [] : [new SettingValue { Flag = "retention", Text = stored }]);
        var longer = new SettingValue { Flag = "retention", Text = "2d" };

        settings.Resolve([new NodeSettings { Values = { longer }, ExpiresLongJobs = hasOtherFlag }]);

        Assert.Equal(areKept, settings.Resolved!.KeepsLongJobs);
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
            cluster.Get<VoterSet>(0),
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

    private static Command EnqueueLong(int id) =>
        new() { EnqueueWithHash = new Job(Enqueue(id, iterations: 1_000_000_000).Enqueue) { Result = Digest(1) } };

    private static Command[] CancelChain(int id, ulong done = 1_000_000_000) =>
    [
        new() { EnqueueWithProof = Enqueue(id, iterations: 2_000_000_000).Enqueue },
        new() { Checkpoint = new ChainState { Id = Number(id), Digest = Digest(1), Done = done } },
        new() { Cancel = Number(id) },
    ];

    private static Command Pull(int key, uint top = 1) => new() { Pull = new Pull { Key = Number(key), Top = top } };

    /// <returns>The IDs of the remaining jobs.</returns>
    private static int[] Expire(
        SimulatedVoter leader, TimeSpan unpulled = default, bool isRetentionSet = false, uint protocol = LogProtocol.Current)
    {
        var options = new NodeOptions { DataDirectory = "", RetentionUnpulled = unpulled, KeepsLongJobs = !isRetentionSet };
        var longResults = new LongResults();
        while (RetentionSweeper.FindExpiry(leader.Tables, options, leader.Clock, longResults, protocol) is { } eviction)
        {
            leader.Propose(eviction);
        }

        return ListIds(leader);
    }

    private static int[] ListIds(SimulatedVoter leader) =>
        [.. QueueFixture.ListAll(leader.Tables).Select(job => (int)job.Id).Order()];

    private void Propose(params Command[] commands) => Array.ForEach(commands, command => _leader.Propose(command));
}
