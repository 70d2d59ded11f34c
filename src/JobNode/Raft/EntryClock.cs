using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runtime;

namespace JobNode.Raft;

/// <summary>
/// The time of the log, in Unix ms. It is that of the last applied entry, plus what the monotonic clock has counted since this
/// node stamped or applied it. So it never runs faster than real time, whichever node leads, and no lease ends early. It follows
/// the calendar only by explicit jumps, which do not count against leases or retention.
/// </summary>
internal sealed class EntryClock(DebouncedClock clock)
{
    /// <summary>Retention ignores a jump for this long, in case the calendar is corrected.</summary>
    public static readonly TimeSpan JumpGracePeriod = TimeSpan.FromMinutes(10);

    /// <summary>Every change of leader costs the log a few milliseconds. They are not worth moving all leases.</summary>
    private const long MinJumpMs = 1_000;

    /// <summary>Guards all fields.</summary>
    private readonly Lock _lock = new();
    private readonly long _start = clock.GetTimestamp();

    /// <summary>Forward jumps within the grace period, at most one a second.</summary>
    private readonly List<(long UptimeMs, long Ms)> _jumps = [];
    private long _appliedMs;

    /// <summary>The time of the log is this plus the uptime.</summary>
    private long _offsetMs;

    /// <summary>The last entry that this node stamped. Its offset counts once the entry is applied.</summary>
    private (long TimeMs, long OffsetMs) _stamp;

    private long UptimeMs => (long)clock.GetElapsedTime(_start).TotalMilliseconds;

    public long NowMs(JobTables tables) => NowMs(tables.LastTimeMs);

    /// <summary>The time without the forward jumps of the last period, which is at most <see cref="JumpGracePeriod"/>.</summary>
    public long SettledMs(JobTables tables, TimeSpan period)
    {
        lock (_lock)
        {
            long nowMs = NowMs(tables);
            long since = UptimeMs - (long)Math.Min(period.TotalMilliseconds, JumpGracePeriod.TotalMilliseconds);
            return nowMs - _jumps.Where(jump => jump.UptimeMs > since).Sum(jump => jump.Ms);
        }
    }

    /// <summary>Notes the time of the state after an entry was applied.</summary>
    public void OnApplied(long appliedMs)
    {
        clock.ObserveClusterTime(DateTimeOffset.FromUnixTimeMilliseconds(appliedMs));
        NowMs(appliedMs);
    }

    /// <summary>Sets the time of the next entry. If that jumps while there are leases, adds a first command that moves
    /// them.</summary>
    /// <param name="entry">Has its commands.</param>
    /// <param name="tables">The state after all earlier entries.</param>
    /// <param name="mayMoveLeases">Whether all voters understand Command.jump_ms. If not, the log lags behind the calendar until
    /// no lease is left.</param>
    public void Stamp(Entry entry, JobTables tables, bool mayMoveLeases)
    {
        lock (_lock)
        {
            long nowMs = NowMs(tables);
            long jumpMs = clock.GetUtcNow().ToUnixTimeMilliseconds() - nowMs;
            bool hasLeases = tables.Pulls.LastExpiryMs > nowMs;
            if (jumpMs < 0 ? !TurnsBack(entry) : hasLeases && (jumpMs < MinJumpMs || !mayMoveLeases))
            {
                jumpMs = 0;
            }

            entry.TimeMs = nowMs + jumpMs;
            _stamp = (entry.TimeMs, _offsetMs + jumpMs);
            if (hasLeases && jumpMs > 0)
            {
                entry.Commands.Insert(0, new Command { JumpMs = jumpMs });
            }
        }
    }

    private static bool TurnsBack(Entry entry) => entry.Commands.Any(command => command.TurnBack);

    private long NowMs(long appliedMs)
    {
        lock (_lock)
        {
            long uptimeMs = UptimeMs;
            if (appliedMs != _appliedMs)
            {
                // One more, so that the first entry of a new leader has a new time, from which the others count anew.
                long offsetMs = appliedMs == _stamp.TimeMs ? _stamp.OffsetMs : appliedMs + 1 - uptimeMs;
                if (_appliedMs > 0 && offsetMs - _offsetMs >= MinJumpMs)
                {
                    AddJump(uptimeMs, offsetMs - _offsetMs);
                }

                (_appliedMs, _offsetMs, _stamp) = (appliedMs, offsetMs, default);
            }

            return _offsetMs + uptimeMs;
        }
    }

    private void AddJump(long uptimeMs, long jumpMs)
    {
        _jumps.RemoveAll(jump => uptimeMs - jump.UptimeMs > JumpGracePeriod.TotalMilliseconds);
        if (_jumps is [.., var last] && last.UptimeMs / 1_000 == uptimeMs / 1_000)
        {
            _jumps[^1] = (uptimeMs, last.Ms + jumpMs);
        }
        else
        {
            _jumps.Add((uptimeMs, jumpMs));
        }
    }
}
