using JobNode.Protocol;
using Microsoft.Extensions.Time.Testing;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft;

public sealed class EntryClockTests
{
    private static readonly TimeSpan Lease = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(1);

    private readonly FakeTimeProvider _real = new();
    private readonly List<Entry> _log = [];
    private int _keys;

    private long RealMs => _real.GetUtcNow().ToUnixTimeMilliseconds();

    [Fact]
    public void No_clock_jump_restart_or_leader_change_shortens_a_lease()
    {
        double[] jumps = [0, 2, -2, 45, -45, 1_000, -1_000, 30_000_000];
        var random = new Random(505);
        SimulatedVoter[] voters = [.. Enumerable.Range(0, 3).Select(_ => new SimulatedVoter(_real, _log))];
        SimulatedVoter leader = voters[0];
        Complete(leader);
        (long leasedMs, int leases) = (0, 0);
        for (int step = 0; step < 5_000; step++)
        {
            SimulatedVoter any = voters[random.Next(voters.Length)];
            _real.Advance(TimeSpan.FromMilliseconds(random.Next(200)));
            long sentMs = RealMs;
            switch (random.Next(30))
            {
                case < 3:
                    any.Wall.Jump = TimeSpan.FromSeconds(jumps[random.Next(jumps.Length)]);
                    break;
                case < 6:
                    leader = any;
                    break;
                case 6:
                    any.Restart();
                    break;
                case 7:
                    leader.Propose(new Command { RewindClock = true });
                    break;
                case < 15:
                    any.CatchUp();
                    break;
                case < 30 when TryLease(leader, TimeSpan.FromMilliseconds(random.Next(2, 300))):
                    Assert.InRange(sentMs - leasedMs, Lease.TotalMilliseconds, double.MaxValue);
                    (leasedMs, leases) = (sentMs, leases + 1);
                    break;
            }
        }

        Assert.InRange(leases, 100, int.MaxValue);
    }

    /// <summary>A jump toward the cluster's time takes effect immediately, without debouncing.</summary>
    [Fact]
    public void A_lease_outlasts_a_second_wrong_clock_while_the_log_is_still_ahead_from_the_first()
    {
        var voter = new SimulatedVoter(_real, _log) { Wall = { Jump = TimeSpan.FromMinutes(16) } };
        voter.Restart();
        Complete(voter);
        voter.Wall.Jump = TimeSpan.Zero;
        voter.Restart();
        Assert.True(TryLease(voter));

        voter.Wall.Jump = TimeSpan.FromMinutes(18);

        AssertLeaseExpiresAfter(Lease, voter);
    }

    [Fact]
    public void After_an_outage_the_log_time_catches_up_and_a_lease_keeps_its_remaining_time()
    {
        var voter = new SimulatedVoter(_real, _log);
        Complete(voter);
        Assert.True(TryLease(voter));
        _real.Advance(TimeSpan.FromSeconds(1));
        Assert.False(TryLease(voter));

        _real.Advance(TimeSpan.FromHours(9));
        voter.Restart();

        AssertLeaseExpiresAfter(Lease - TimeSpan.FromSeconds(1), voter);
        Assert.Equal(RealMs, voter.Tables.LastTimeMs);
    }

    [Fact]
    public void Neither_a_clock_that_is_behind_nor_slow_and_frequent_commits_make_a_lease_longer()
    {
        var voter = new SimulatedVoter(_real, _log);
        Complete(voter);
        voter.Wall.Jump = TimeSpan.FromSeconds(-50);
        long expiryMs = RealMs + (long)Lease.TotalMilliseconds;
        Assert.True(TryLease(voter));
        while (RealMs < expiryMs)
        {
            Assert.False(TryLease(voter, commitLatency: TimeSpan.FromMilliseconds(0.7)));
        }

        Assert.True(TryLease(voter));
    }

    private void AssertLeaseExpiresAfter(TimeSpan time, SimulatedVoter leader)
    {
        Assert.False(TryLease(leader));
        _real.Advance(time - (2 * Tick));
        Assert.False(TryLease(leader));
        _real.Advance(2 * Tick);
        Assert.True(TryLease(leader));
    }

    private static void Complete(SimulatedVoter leader) =>
        leader.Propose(new Command { Enqueue = new Job { Id = Number(1), Digest = Digest(0), Iterations = 1 } });

    private bool TryLease(SimulatedVoter leader, TimeSpan commitLatency = default)
    {
        var lease = new Lease { Pull = new Pull { Key = Number(++_keys), Top = 1 }, DurationMs = (uint)Lease.TotalMilliseconds };
        return leader.Propose(new Command { Lease = lease }, commitLatency).Jobs.Count > 0;
    }
}
