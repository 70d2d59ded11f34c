using JobNode.Jobs.Snapshots;

namespace JobNode.Raft;

/// <summary>
/// The snapshots and backups that are being written. They share a fixed allowance for the old values of records that change
/// meanwhile. Once that is used up, the applier waits for the writers.
/// </summary>
/// <param name="stateLock">Also guards the list, the signal and the snapshots.</param>
/// <param name="allowanceBytes">One entry may exceed this.</param>
/// <param name="time">Measures the waits for a client.</param>
internal sealed class FrozenStates(StateLock stateLock, long allowanceBytes, TimeProvider time)
{
    /// <summary>How long a download may delay one entry. After three seconds, the node would count as stalled.</summary>
    public static readonly TimeSpan MaxClientDelay = TimeSpan.FromSeconds(2);

    private readonly List<State> _states = [];
    private TaskCompletionSource? _released;

    /// <summary>The memory of the old values. The caller holds the state lock.</summary>
    public long SavedBytes => _states.Sum(state => state.Snapshot.SavedBytes);

    /// <summary>Whether half of the allowance is in use. The caller holds the state lock.</summary>
    public bool IsBehind => SavedBytes > allowanceBytes / 2;

    /// <summary>The caller holds the state lock.</summary>
    public State Add(JobSnapshot snapshot)
    {
        var state = new State(this, snapshot);
        _states.Add(state);
        return state;
    }

    /// <summary>Waits until the old values fit into the allowance. It abandons a download that takes too long for that.</summary>
    public async ValueTask WaitForWritersAsync()
    {
        long? startedAt = null;
        while (_states.Count > 0 && FindWait() is ({ } released, var download))
        {
            startedAt ??= time.GetTimestamp();
            TimeSpan left = MaxClientDelay - time.GetElapsedTime(startedAt.Value);
            if (download is null)
            {
                await released;
            }
            else if (left > TimeSpan.Zero)
            {
                await released.WaitAsync(left, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            else
            {
                download.Dispose();
            }
        }
    }

    /// <returns>A task for the next release of old values, or null if they fit, and the download that holds the most.</returns>
    private (Task? Released, State? Download) FindWait()
    {
        using StateLock.Scope scope = stateLock.Enter();
        if (SavedBytes <= allowanceBytes)
        {
            return (null, null);
        }

        _released ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        return (_released.Task, _states.Where(state => state.IsDownload).MaxBy(state => state.Snapshot.SavedBytes));
    }

    private void Release(Action release)
    {
        using StateLock.Scope scope = stateLock.Enter();
        release();
        _released?.SetResult();
        _released = null;
    }

    /// <summary>The state at one index. Any thread may write it, and must dispose it.</summary>
    internal sealed class State(FrozenStates owner, JobSnapshot snapshot) : IDisposable
    {
        private bool _isDisposed;

        public JobSnapshot Snapshot => snapshot;

        /// <summary>Whether it is written straight to a client, which may be arbitrarily slow.</summary>
        public bool IsDownload { get; set; }

        /// <exception cref="DownloadAbandonedException">The applier has stopped waiting for this download.</exception>
        public void Write(Stream destination) => Write(destination, beforePage: null);

        /// <inheritdoc cref="Write(Stream)"/>
        public void Write(Stream destination, Action? beforePage) => snapshot.Write(destination, read =>
        {
            beforePage?.Invoke();
            owner.Release(() =>
            {
                if (_isDisposed)
                {
                    throw new DownloadAbandonedException();
                }

                read();
            });
        });

        public void Dispose() => owner.Release(() =>
        {
            _isDisposed = true;
            owner._states.Remove(this);
            snapshot.Dispose();
        });
    }
}

internal sealed class DownloadAbandonedException() : IOException("the queue changed faster than the backup was downloaded");
