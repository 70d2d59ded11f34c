using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runtime;

namespace JobNode.Raft;

/// <summary>
/// The log time, in Unix milliseconds: the last applied entry's timestamp + the monotonic time since this node stamped or applied
/// it. It never runs faster than real time, whichever node leads, so no lease expires early. It catches up with the wall clock
/// only through explicit jumps, which do not count against leases or retention.
/// </summary>
internal sealed class EntryClock(DebouncedClock clock)
{
    /// <summary>Retention ignores a jump for this long, in case the wall clock is corrected.</summary>
    public static readonly TimeSpan JumpGracePeriod = TimeSpan.FromMinutes(10);

    /// <summary>
    /// The smallest forward jump that shifts active leases or gets a grace period. Each leader change leaves the log time a few
    /// milliseconds behind the wall clock, which is not worth shifting all leases for.
    /// </summary>
    private const long MinJumpMs = 1_000;

    /// <summary>Guards all fields.</summary>
    private readonly Lock _lock = new();
    private readonly long _start = clock.GetTimestamp();
    private readonly long _startTimeMs = clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Forward jumps within the grace period, merged into at most one per second.</summary>
    private readonly List<(long UptimeMs, long Ms)> _jumps = [];
    private long _appliedMs;

    /// <summary>logTime = offset + uptime.</summary>
    private long _offsetMs;

    /// <summary>The last entry that this node stamped. Its offset takes effect once the entry is applied.</summary>
    private (long TimeMs, long OffsetMs) _stamp;

    private long UptimeMs => (long)clock.GetElapsedTime(_start).TotalMilliseconds;

    public long NowMs(JobTables tables) => NowMs(tables.LastTimeMs);

    /// <summary>The log time minus the forward jumps of the last min(period, <see cref="JumpGracePeriod"/>).</summary>
    public long SettledMs(JobTables tables, TimeSpan period)
    {
        lock (_lock)
        {
            long nowMs = NowMs(tables);
            long since = UptimeMs - (long)Math.Min(period.TotalMilliseconds, JumpGracePeriod.TotalMilliseconds);
            return nowMs - _jumps.Where(jump => jump.UptimeMs > since).Sum(jump => jump.Ms);
        }
    }

    /// <summary>Records the state's timestamp after an entry is applied.</summary>
    public void OnApplied(long appliedMs)
    {
        clock.ObserveClusterTime(DateTimeOffset.FromUnixTimeMilliseconds(appliedMs));
        NowMs(appliedMs);
    }

    /// <summary>Timestamps the next entry. If the time jumps forward while leases are active, prepends a command that shifts them
    /// by the same amount.</summary>
    /// <param name="entry">The entry, with its commands already added.</param>
    /// <param name="tables">The state after all earlier entries.</param>
    public void Stamp(Entry entry, JobTables tables)
    {
        lock (_lock)
        {
            long nowMs = NowMs(tables);
            long jumpMs = clock.GetUtcNow().ToUnixTimeMilliseconds() - nowMs;
            bool hasLeases = tables.Deliveries.LastDeadlineMs > nowMs;
            bool mayJump = jumpMs < 0 ? RewindsClock(entry) : !hasLeases || jumpMs >= MinJumpMs;
            if (!mayJump)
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

    private static bool RewindsClock(Entry entry) => entry.Commands.Any(command => command.RewindClock);

    private long NowMs(long appliedMs)
    {
        lock (_lock)
        {
            long uptimeMs = UptimeMs;
            if (appliedMs != _appliedMs)
            {
                // Adding 1 ms gives a new leader's first entry a distinct timestamp, which the followers resynchronize to.
                bool isOwnStamp = appliedMs == _stamp.TimeMs;
                long offsetMs = isOwnStamp ? _stamp.OffsetMs : appliedMs + 1 - uptimeMs;

                // A node that replays its log or catches up applies hours of timestamps in seconds. So another node's timestamp
                // counts as a jump only as far as it is ahead of this node's own time too.
                long jumpMs = offsetMs - (isOwnStamp ? _offsetMs : Math.Max(_offsetMs, _startTimeMs));
                if (_appliedMs > 0 && jumpMs >= MinJumpMs)
                {
                    AddJump(uptimeMs, jumpMs);
                }

                _appliedMs = appliedMs;
                _offsetMs = offsetMs;
                _stamp = default;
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
