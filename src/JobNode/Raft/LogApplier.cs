using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using JobNode.Runtime;
using JobNode.Storage;
using Microsoft.AspNetCore.Connections;
using AsyncLock = DotNext.Threading.AsyncLock;

namespace JobNode.Raft;

/// <summary>Applies committed log entries, one after the other: jobs to <see cref="ReplicatedJobs"/>, and changes of the voters
/// to DotNext's list.</summary>
internal sealed class LogApplier(
    VoterLog log,
    ReplicatedJobs jobs,
    EntryClock clock,
    TimeProvider time,
    IClusterConfigurationStorage<UriEndPoint>? voters = null)
    : IAsyncDisposable
{
    private const int EntriesAtOnce = 1_000;

    /// <summary>Held while entries are applied or a snapshot is installed.</summary>
    private readonly AsyncLock _applying = AsyncLock.Semaphore(1, 1);

    /// <summary>Guards the list of those who wait.</summary>
    private readonly Lock _gate = new();
    private readonly LogWaiters _waiting = new();

    public async Task ApplyAsync()
    {
        using AsyncLock.Scope applying = await _applying.AcquireAsync(CancellationToken.None);
        try
        {
            while (log.Failure is null && log.TakeCommitted(EntriesAtOnce) is { Length: > 0 } entries)
            {
                long began = time.GetTimestamp();
                foreach (JournalEntry entry in entries)
                {
                    if (entry.IsConfiguration && voters is not null)
                    {
                        await voters.SaveConfigurationAsync(entry, entry.Index);
                    }

                    jobs.Apply(entry);
                }

                LogMeters.ApplyMs.Record(time.GetElapsedTime(began).TotalMilliseconds);
                LogMeters.Applied.Add(entries.Length);
                NoteApplied(entries[^1].Index);
            }

            if (jobs.TakeNewSnapshot() is { } snapshot)
            {
                await OwnThread.RunAsync(() =>
                {
                    snapshot.DeleteOlder();
                    log.DeleteBefore(snapshot.Index + 1);
                });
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
        lock (_gate)
        {
            log.RequireOpen();
            if (index <= log.Applied)
            {
                return;
            }

            _waiting.Add(index, applied);
        }

        // DotNext cancels this while it steps down. With Task.WaitAsync, its read barrier would go on within that very call, and
        // wait in a busy loop for it to end.
        await using CancellationTokenRegistration ended = token.UnsafeRegister(
            static (waiting, token) => ((TaskCompletionSource)waiting!).TrySetCanceled(token), applied);
        await applied.Task;
    }

    /// <summary>Replaces the state and the log by a snapshot from the leader.</summary>
    public async Task InstallAsync(IRaftLogEntry snapshot, long index, CancellationToken token)
    {
        using AsyncLock.Scope applying = await _applying.AcquireAsync(token);
        await log.InstallAsync(index, snapshot.Term, () => jobs.InstallAsync(snapshot, index, log, token));
        NoteApplied(index);
    }

    public async ValueTask DisposeAsync()
    {
        using AsyncLock.Scope applying = await _applying.AcquireAsync(CancellationToken.None);
        Fail(new ObjectDisposedException(nameof(LogApplier)));
    }

    private void NoteApplied(long index)
    {
        clock.Note(jobs.Read(tables => tables.LastTimeMs));
        log.Applied = index;
        lock (_gate)
        {
            _waiting.Release(index);
        }
    }

    private void Fail(Exception error)
    {
        LogFailedException failure = log.Fail(error);
        lock (_gate)
        {
            _waiting.Fail(failure);
        }
    }
}
