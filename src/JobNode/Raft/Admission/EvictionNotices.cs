using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Settings.Text;

namespace JobNode.Raft.Admission;

/// <summary>
/// Sums up this leader's early evictions for the cluster's events. A busy cluster evicts all the time, so the pause between two
/// notices doubles up to a day. A pause ends early if the time span of the retained pulled and cancelled jobs has halved since
/// the last notice.
/// </summary>
internal sealed class EvictionNotices(TimeProvider time)
{
    private static readonly TimeSpan MinPause = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan MaxPause = TimeSpan.FromDays(1);

    /// <summary>Guards all fields. No other lock is taken while it is held.</summary>
    private readonly Lock _lock = new();
    private EvictionReason? _unreported;
    private long _evictedAt;
    private long _reportedAt;
    private long _reportedReachMs;
    private TimeSpan _pause;

    public void OnEvicted(EvictionReason reason)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (time.GetElapsedTime(_evictedAt) > MaxPause)
        {
            _pause = TimeSpan.Zero;
        }

        _unreported = reason;
        _evictedAt = time.GetTimestamp();
    }

    /// <summary>Returns the text of an event if one is due, and otherwise null. It is called under the state lock.</summary>
    public string? Take(JobTables tables)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (_unreported is not { } reason)
        {
            return null;
        }

        bool hasHalved = Math.Max(tables.HistoryMs, Limits.MinPulledRetentionMs) < _reportedReachMs / 2;
        if (time.GetElapsedTime(_reportedAt) < _pause && !hasHalved)
        {
            return null;
        }

        _unreported = null;
        _reportedAt = time.GetTimestamp();
        _reportedReachMs = tables.HistoryMs;
        _pause = new TimeSpan(Math.Clamp(2 * _pause.Ticks, MinPause.Ticks, MaxPause.Ticks));
        string limit = reason switch
        {
            EvictionReason.Memory => "the voters' memory (--max-memory)",
            EvictionReason.Disk => "the voters' disks",
            _ => "the most jobs that a cluster can hold",
        };
        return $"Pulled or cancelled jobs were evicted before their retention ended, because the queue is limited by {limit}. "
            + $"The history now reaches back {HumanFormat.Duration(tables.HistoryMs / 1e3)}";
    }
}
