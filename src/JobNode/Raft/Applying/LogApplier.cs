using DotNext.IO;
using JobNode.Jobs;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;
using AsyncLock = DotNext.Threading.AsyncLock;

namespace JobNode.Raft.Applying;

/// <summary>Applies committed entries in log order: commands to <see cref="ReplicatedJobs"/>, and configuration entries to
/// <see cref="VoterStorage"/>.</summary>
internal sealed class LogApplier(
    RaftLog log,
    ReplicatedJobs jobs,
    FrozenStates frozen,
    SnapshotSchedule snapshots,
    DowngradeGuard downgrades,
    EntryClock clock,
    TimeProvider time,
    VoterStorage? voters = null)
    : IAsyncDisposable
{
    private const int MaxEntriesAtOnce = 1_000;

    /// <summary>This lock is held while entries are applied or a snapshot is installed.</summary>
    private readonly AsyncLock _applying = AsyncLock.Semaphore(1, 1);

    /// <summary>Guards <see cref="_waiters"/>. It is taken before the log's lock.</summary>
    private readonly Lock _lock = new();
    private readonly LogWaiters _waiters = new();

    /// <summary>Deletes the files that a snapshot has replaced, which may take seconds. It never fails.</summary>
    private Task _compacting = Task.CompletedTask;

    public async Task ApplyAsync()
    {
        using AsyncLock.Scope applying = await _applying.AcquireAsync(CancellationToken.None);
        try
        {
            while (log.Failure is null && log.TakeCommitted(MaxEntriesAtOnce) is { Length: > 0 } entries)
            {
                long startedAt = time.GetTimestamp();
                foreach (JournalEntry entry in entries)
                {
                    Invariant.That(entry.Index == jobs.AppliedIndex + 1, "entries are applied once each, in log order");
                    if (entry.IsConfiguration && voters is not null)
                    {
                        await voters.SaveAsync(VoterConfiguration.FromEntry(entry.Index, entry.Content));
                    }

                    await frozen.KeepAllowanceAsync();
                    jobs.Apply(entry);
                }

                LogMetrics.ApplyMs.Record(time.GetElapsedTime(startedAt).TotalMilliseconds);
                LogMetrics.Applied.Add(entries.Length);
                OnApplied(entries[^1].Index);
            }

            if (downgrades.IsMarkerDue && log.Failure is null)
            {
                await DedicatedThread.RunAsync(downgrades.WriteMarker);
            }

            if (_compacting.IsCompleted && jobs.TakeNewSnapshot() is { } snapshot)
            {
                bool keepsPrevious = !snapshots.FreesAllSegments;
                _compacting = DedicatedThread.RunAsync(() => Compact(snapshot, keepsPrevious));
            }
        }
        catch (Exception error)
        {
            Fail(error);
        }
    }

    /// <summary>Waits until the entries up to this index are applied.</summary>
    public async Task WaitAsync(long index, CancellationToken token)
    {
        var applied = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            log.RequireOpen();
            if (index <= log.AppliedIndex)
            {
                return;
            }

            _waiters.Add(index, applied);
        }

        // DotNext cancels this token while it steps down. With Task.WaitAsync, its read barrier would resume inline, inside that
        // cancellation, and spin waiting for the step-down to finish.
        await using CancellationTokenRegistration registration = token.UnsafeRegister(
            static (waiting, token) => ((TaskCompletionSource)waiting!).TrySetCanceled(token), applied);
        await applied.Task;
    }

    /// <summary>Replaces the state and the log with a snapshot from the leader.</summary>
    public async Task InstallAsync(IDataTransferObject snapshot, long index, long term, CancellationToken token)
    {
        using AsyncLock.Scope applying = await _applying.AcquireAsync(token);
        await _compacting;
        await log.InstallAsync(index, term, () => jobs.InstallAsync(snapshot, index, term, log, token));
        OnApplied(index);
    }

    public async ValueTask DisposeAsync()
    {
        using AsyncLock.Scope applying = await _applying.AcquireAsync(CancellationToken.None);
        await _compacting;
        Fail(new ObjectDisposedException(nameof(LogApplier)));
    }

    private void Compact(SnapshotFile snapshot, bool keepsPrevious)
    {
        try
        {
            snapshot.DeleteOlder();
            log.DeleteBefore(snapshot.Index + 1, keepsPrevious);
        }
        catch (Exception error)
        {
            Fail(error);
        }
    }

    private void OnApplied(long index)
    {
        clock.OnApplied(jobs.Read(tables => tables.LastTimeMs));
        log.AppliedIndex = index;
        lock (_lock)
        {
            _waiters.Release(index);
        }
    }

    private void Fail(Exception error)
    {
        LogFailedException failure = log.Fail(error);
        lock (_lock)
        {
            _waiters.Fail(failure);
        }
    }
}
