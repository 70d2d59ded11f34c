using JobNode.Jobs.Snapshots;
using JobNode.Storage;

namespace JobNode.Raft.Applying;

/// <summary>
/// The snapshots and backups that are being written. They share a fixed allowance for the old values of records that change
/// meanwhile. From a quarter of it, a writer spills those to disk. Above all of it, the applier waits briefly for the writers,
/// and then abandons the one that holds the most.
/// </summary>
/// <param name="stateLock">Also guards the list, the signal and the snapshots.</param>
/// <param name="allowanceBytes">The memory limit for the old values. It is checked between log entries, so applying one entry may
/// overshoot it.</param>
/// <param name="time">Measures the waits.</param>
/// <param name="logger">Is told of abandoned states.</param>
internal sealed partial class FrozenStates(
    StateLock stateLock, long allowanceBytes, TimeProvider time, ILogger<FrozenStates> logger)
{
    /// <summary>
    /// The applier's maximum budget for waiting on the writers. Waiting uses the budget up, and all other time refills it, as in
    /// a token bucket. A timeout per entry would not bound latency, because a request may be queued behind many entries.
    /// </summary>
    public static readonly TimeSpan MaxDelay = TimeSpan.FromMilliseconds(400);

    private readonly List<State> _states = [];
    private TaskCompletionSource? _released;

    /// <summary>What was left of <see cref="MaxDelay"/> when the last wait ended. The applier owns both fields.</summary>
    private TimeSpan _budget = MaxDelay;
    private long _waitedAt = time.GetTimestamp();

    /// <summary>The memory of the old values. The caller holds the state lock.</summary>
    public long SavedBytes => _states.Sum(state => state.Snapshot.SavedBytes);

    /// <summary>Whether half of the allowance is in use. The caller holds the state lock.</summary>
    public bool IsBehind => SavedBytes > allowanceBytes / 2;

    /// <summary>The caller holds the state lock.</summary>
    public State Add(JobSnapshot snapshot, Func<SpillFile> createSpill)
    {
        var state = new State(this, snapshot, createSpill);
        _states.Add(state);
        return state;
    }

    /// <summary>Returns once the old values fit into the allowance.</summary>
    public async ValueTask KeepAllowanceAsync()
    {
        if (_states.Count == 0 || FindExcess() is null)
        {
            return;
        }

        long startedAt = time.GetTimestamp();
        var budget = new TimeSpan(Math.Clamp((_budget + time.GetElapsedTime(_waitedAt)).Ticks, 0, MaxDelay.Ticks));
        while (FindExcess() is (var released, var largest))
        {
            TimeSpan left = budget - time.GetElapsedTime(startedAt);
            if (left > TimeSpan.Zero)
            {
                await released.WaitAsync(left, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            else
            {
                largest.Dispose();
                LogAbandoned(logger);
            }
        }

        _waitedAt = time.GetTimestamp();
        _budget = budget - time.GetElapsedTime(startedAt);
    }

    /// <returns>A task for the next release of old values, and the state that holds the most; null if they fit.</returns>
    private (Task Released, State Largest)? FindExcess()
    {
        using StateLock.Scope scope = stateLock.Enter();
        if (SavedBytes <= allowanceBytes)
        {
            return null;
        }

        _released ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        return (_released.Task, _states.MaxBy(state => state.Snapshot.SavedBytes)!);
    }

    private SnapshotSection? FindSectionToSpill(JobSnapshot snapshot)
    {
        using StateLock.Scope scope = stateLock.Enter();
        bool exceedsShare = snapshot.SavedBytes * _states.Count > allowanceBytes / 4;
        return exceedsShare ? snapshot.Sections.Where(section => !section.IsWritten).MaxBy(section => section.SavedBytes) : null;
    }

    private void Release(Action release)
    {
        using StateLock.Scope scope = stateLock.Enter();
        release();
        _released?.SetResult();
        _released = null;
    }

    [LoggerMessage(1, LogLevel.Warning,
        "A snapshot or backup was abandoned, because the queue changed faster than it was written. No job is lost. If this "
        + "repeats, give the node a faster disk, more free space or more --max-memory",
        EventName = "LogAbandoned")]
    private static partial void LogAbandoned(ILogger logger);

    /// <summary>The state at one index. Any thread may write it, and must dispose it.</summary>
    internal sealed class State(FrozenStates owner, JobSnapshot snapshot, Func<SpillFile> createSpill) : IDisposable
    {
        private bool _isDisposed;

        public JobSnapshot Snapshot => snapshot;

        /// <exception cref="SnapshotAbandonedException">The applier has stopped waiting for this writer.</exception>
        public void Write(Stream destination) => Write(destination, beforePage: null);

        /// <inheritdoc cref="Write(Stream)"/>
        public void Write(Stream destination, Action? beforePage)
        {
            snapshot.ReadExclusively = Read;
            Dictionary<SnapshotSection, SpillFile> spills = snapshot.Sections.ToDictionary(each => each, _ => createSpill());
            try
            {
                while (snapshot.Sections.FirstOrDefault(each => !each.IsWritten || !spills[each].IsEmpty) is { } current)
                {
                    beforePage?.Invoke();
                    if (owner.FindSectionToSpill(snapshot) is { } changed && spills[changed].TryPush(changed.WritePage))
                    {
                        continue;
                    }

                    if (current.IsWritten)
                    {
                        spills[current].PopTo(destination);
                    }
                    else
                    {
                        current.WritePage(destination);
                    }
                }
            }
            finally
            {
                foreach (SpillFile spill in spills.Values)
                {
                    spill.Dispose();
                }
            }
        }

        public void Dispose() => owner.Release(() =>
        {
            _isDisposed = true;
            owner._states.Remove(this);
            snapshot.Dispose();
        });

        private void Read(Action read) => owner.Release(() =>
        {
            if (_isDisposed)
            {
                throw new SnapshotAbandonedException();
            }

            read();
        });
    }
}

internal sealed class SnapshotAbandonedException() : IOException(
    "The queue changed faster than it could be written. Give the node a faster disk, more free space or more --max-memory.");
