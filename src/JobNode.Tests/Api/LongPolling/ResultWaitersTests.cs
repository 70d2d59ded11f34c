using Google.Protobuf;
using JobNode.Api.LongPolling;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Api.LongPolling;

/// <summary>The fixture node only supplies leadership. Each test has its own job state and clock.</summary>
public sealed class ResultWaitersTests : IClassFixture<OneNode>, IDisposable
{
    private const int Night = 7;

    private readonly FakeTimeProvider _time = new();
    private readonly ReplicatedJobs _jobs;
    private readonly LeaderDiscovery _discovery;
    private readonly ResultWaiters _waiters;
    private int _entries;

    public ResultWaitersTests(OneNode node)
    {
        var downgrades = node.Cluster.Get<DowngradeGuard>(0);
        var snapshots = new SnapshotSchedule(node.Cluster.Get<RaftLog>(0), int.MaxValue, _time);
        var stateLock = new StateLock(_time);
        var frozen = new FrozenStates(stateLock, long.MaxValue, _time, NullLogger<FrozenStates>.Instance);
        _jobs = new("", downgrades, snapshots, frozen, stateLock, long.MaxValue);
        _discovery = node.Cluster.Get<LeaderDiscovery>(0);
        var clock = new EntryClock(new DebouncedClock(_time));
        _waiters = new ResultWaiters(_jobs, node.Cluster.Get<LeaderClient>(0), clock, _time);
    }

    [Fact]
    public async Task Each_result_wakes_the_longest_waiting_pull_that_matches()
    {
        Task first = WaitAsync(Night);
        Task second = WaitAsync();
        Task third = WaitAsync(Night);

        Finish(1, Night);
        await EndAsync(first);
        Assert.False(second.IsCompleted);
        Finish(2, Night);
        await EndAsync(second);
        Finish(3, batch: 8);
        Assert.False(third.IsCompleted);
        Finish(4, Night);
        await EndAsync(third);
    }

    [Fact]
    public async Task A_pull_does_not_wait_if_there_is_a_result_for_it()
    {
        Finish(1, Night);
        Assert.False(WaitAsync(8).IsCompleted);
        await EndAsync(WaitAsync(8, Night));
        await EndAsync(WaitAsync());
    }

    [Fact]
    public async Task A_result_that_the_first_pull_does_not_take_wakes_the_next_one()
    {
        Task[] pulls = [WaitAsync(), WaitAsync()];
        Finish(1);
        await EndAsync(pulls[0]);
        Assert.False(pulls[1].IsCompleted);
        _time.Advance(TimeSpan.FromSeconds(1));
        await EndAsync(pulls[1]);
    }

    [Fact]
    public async Task An_expired_lease_wakes_a_pull()
    {
        Finish(1);
        Apply(new Command
        {
            Lease = new Lease { Pull = new Pull { Key = RandomCommands.Number(1), Top = 1 }, DurationMs = 10_000 },
        });
        Task pull = WaitAsync();
        _time.Advance(TimeSpan.FromSeconds(9));
        Assert.False(pull.IsCompleted);
        _time.Advance(TimeSpan.FromSeconds(2));
        await EndAsync(pull);
    }

    [Fact]
    public async Task A_pull_stops_waiting_at_its_timeout()
    {
        Task pull = WaitAsync();
        _time.Advance(TimeSpan.FromSeconds(59));
        Assert.False(pull.IsCompleted);
        _time.Advance(TimeSpan.FromSeconds(1));
        await EndAsync(pull);
    }

    [Fact]
    public async Task Losing_leadership_wakes_all_pulls()
    {
        Task pull = WaitAsync();
        _discovery.Suspect(_discovery.Current!);
        _time.Advance(TimeSpan.FromSeconds(1));
        _discovery.Suspect("");
        await EndAsync(pull);
    }

    public void Dispose() => _waiters.Dispose();

    private static Task EndAsync(Task pull) => pull.WaitAsync(TimeSpan.FromMinutes(1));

    /// <param name="batches">Empty means any batch.</param>
    private Task WaitAsync(params UInt128[] batches) =>
        _waiters.WaitLocallyAsync(batches is [] ? [0] : batches, null, TimeSpan.FromMinutes(1), CancellationToken.None);

    private void Finish(int id, int batch = 0)
    {
        var job = new Job { Id = RandomCommands.Number(id), Digest = RandomCommands.Digest(id), Iterations = 1 };
        if (batch > 0)
        {
            (job.Batch, job.BatchKey) = ($"{batch}", RandomCommands.Number(batch));
        }

        Apply(new Command { Enqueue = job }, new Command { Complete = new() { Id = job.Id, Digest = job.Digest } });
    }

    private void Apply(params Command[] commands) => _jobs.Apply(new JournalEntry(
        ++_entries,
        term: 1,
        isConfiguration: false,
        new Entry { TimeMs = _time.GetUtcNow().ToUnixTimeMilliseconds(), Commands = { commands } }.ToByteArray()));
}
