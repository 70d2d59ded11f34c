using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Admission;
using JobNode.Tests.Jobs;
using Microsoft.Extensions.Time.Testing;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft.Admission;

public sealed class EvictionNoticesTests
{
    private readonly FakeTimeProvider _time = new();
    private readonly JobStateMachine _machine = new();
    private readonly EvictionNotices _notices;

    public EvictionNoticesTests()
    {
        _notices = new EvictionNotices(_time);
        _machine.Apply(new Command { Enqueue = new Job { Id = Number(1), Digest = Digest(0), Iterations = 9 } }, 1);
        _machine.Apply(new Command { Cancel = Number(1) }, 1);
    }

    [Fact]
    public void The_first_eviction_is_reported_at_once_and_so_is_one_that_halves_the_history()
    {
        Assert.Null(_notices.Take(_machine.Tables));
        Assert.EndsWith("the voters' disks. The history now reaches back 20.0 h", Evict(reachHours: 20));
        Assert.Null(Evict(reachHours: 11));
        Assert.EndsWith("9.0 h", Evict(reachHours: 9));
    }

    [Fact]
    public void An_eviction_in_a_pause_is_reported_once_after_it()
    {
        Evict(reachHours: 20);
        Evict(reachHours: 19);
        _time.Advance(TimeSpan.FromMinutes(10));
        Assert.EndsWith("19.0 h", _notices.Take(_machine.Tables));
        _time.Advance(TimeSpan.FromDays(9));
        Assert.Null(_notices.Take(_machine.Tables));
    }

    [Fact]
    public void A_cluster_that_evicts_all_the_time_soon_says_so_once_a_day()
    {
        int[] perDay = new int[4];
        for (int minute = 0; minute < perDay.Length * TimeSpan.MinutesPerDay; minute++)
        {
            perDay[minute / TimeSpan.MinutesPerDay] += Evict(reachHours: 5) is null ? 0 : 1;
            _time.Advance(TimeSpan.FromMinutes(1));
        }

        Assert.Equal([8, 1, 1, 1], perDay);
    }

    private string? Evict(int reachHours)
    {
        _machine.Tables.LastTimeMs = reachHours * TimeSpan.MillisecondsPerHour;
        _notices.OnEvicted(EvictionReason.Disk);
        return _notices.Take(_machine.Tables);
    }
}
