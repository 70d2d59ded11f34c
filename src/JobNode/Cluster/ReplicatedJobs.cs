using DotNext.IO;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Cluster;

/// <summary>
/// Applies committed log entries to the job queue, and writes snapshots of its frozen state in the background.
/// </summary>
/// <param name="folder">The directory for snapshots.</param>
/// <param name="failed">Called if a snapshot cannot be written, because the log would then grow for ever.</param>
/// <param name="entriesPerSnapshot">A snapshot is written after this many log entries, however small they are.</param>
internal sealed class ReplicatedJobs(string folder, Action<Exception> failed, int entriesPerSnapshot)
{
    /// <summary>A snapshot is written after this many bytes of log entries, or as many as the last snapshot has.</summary>
    private const long SnapshotBytesMin = 64 << 20;

    private const int MarksMax = 8;

    private readonly Lock _gate = new();
    private readonly JobStateMachine _machine = new();

    /// <summary>The state after the first entry of each of the last seconds. As their times are those of the leader, all voters
    /// choose the same entries.</summary>
    private readonly Queue<(long Index, UInt128 Digest)> _marks = new();
    private volatile SnapshotFile? _snapshot;
    private volatile bool _isSnapshotNew = true;
    private Task _writing = Task.CompletedTask;
    private int _jobsInSnapshot;
    private long _bytesSinceSnapshot;
    private int _entriesSinceSnapshot;

    /// <summary>Raised after an entry was applied, with its changes.</summary>
    public event Action<IReadOnlyList<JobEvent>>? Changed;

    public long AppliedIndex { get; private set; }

    /// <summary>The newest snapshot on disk, or null.</summary>
    public SnapshotFile? Snapshot => _snapshot;

    /// <summary>Reads the newest snapshot.</summary>
    /// <exception cref="InvalidDataException">It is damaged.</exception>
    public void Load()
    {
        Directory.CreateDirectory(folder);
        if (SnapshotFile.FindNewest(folder) is { } snapshot)
        {
            JobTables tables = SnapshotFile.Load(snapshot.File.FullName);
            lock (_gate)
            {
                _machine.Tables = tables;
                AppliedIndex = snapshot.Index;
            }

            (_snapshot, _jobsInSnapshot) = (snapshot.Remember(), tables.Jobs.Count);
        }
    }

    /// <summary>Runs a query on the state. The result must not keep references to it.</summary>
    public T Read<T>(Func<JobTables, T> question)
    {
        lock (_gate)
        {
            return question(_machine.Tables);
        }
    }

    /// <summary>Voters with the same index must have the same digest.</summary>
    public (long Index, UInt128 Digest) Fingerprint()
    {
        lock (_gate)
        {
            return (AppliedIndex, _machine.Tables.Digest);
        }
    }

    /// <summary>Recent states, to compare them with those of other voters. While nothing happens, all have the latest
    /// one.</summary>
    public Dictionary<long, ByteString> Marks()
    {
        lock (_gate)
        {
            return _marks.Where(mark => mark.Index < AppliedIndex).Append((AppliedIndex, _machine.Tables.Digest))
                .ToDictionary(mark => mark.Item1, mark => mark.Item2.ToBytes());
        }
    }

    /// <summary>Returns a frozen copy of the state, which the caller can write.</summary>
    public (JobSnapshot State, long Index) Freeze()
    {
        lock (_gate)
        {
            return (new JobSnapshot(_machine.Tables), AppliedIndex);
        }
    }

    public void Apply(JournalEntry entry)
    {
        Entry commands = entry.Commands;
        Applied applied;
        int jobs;
        lock (_gate)
        {
            long secondBefore = _machine.Tables.LastTimeMs / 1_000;
            applied = _machine.Apply(commands);
            AppliedIndex = entry.Index;
            jobs = _machine.Tables.Jobs.Count;
            if (_machine.Tables.LastTimeMs / 1_000 != secondBefore)
            {
                _marks.Enqueue((AppliedIndex, _machine.Tables.Digest));
                if (_marks.Count > MarksMax)
                {
                    _marks.Dequeue();
                }
            }
        }

        entry.Proposed?.TrySetResult(applied.Outcomes);
        entry.Proposed = null;
        if (applied.Events.Count > 0)
        {
            Changed?.Invoke(applied.Events);
        }

        _bytesSinceSnapshot += entry.Length;
        bool isDue = ++_entriesSinceSnapshot >= entriesPerSnapshot
            || _snapshot is { IsDamaged: true }
            || _bytesSinceSnapshot >= Math.Max(SnapshotBytesMin, _snapshot?.File.Length ?? 0)
            || (_snapshot?.File.Length >= SnapshotBytesMin && jobs < _jobsInSnapshot / 2);
        if (isDue && _writing.IsCompleted)
        {
            BeginSnapshot(entry.Term, jobs);
        }
    }

    /// <summary>Deletes the snapshots before the newest one.</summary>
    /// <returns>The newest one if it is new since the last call, or else null.</returns>
    public SnapshotFile? DeleteOldSnapshots()
    {
        if (!_isSnapshotNew || _snapshot is not { } newest)
        {
            return null;
        }

        _isSnapshotNew = false;
        SnapshotFile.DeleteOlder(folder, newest.Index);
        return newest;
    }

    private void BeginSnapshot(long term, int jobs)
    {
        (JobSnapshot state, long index) = Freeze();
        _bytesSinceSnapshot = 0;
        _entriesSinceSnapshot = 0;
        _jobsInSnapshot = jobs;

        // It may take seconds, and the pool has only one thread for each core.
        _writing = Task.Factory.StartNew(Write, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

        void Write()
        {
            try
            {
                _snapshot = SnapshotFile.Write(folder, index, term, state.Write);
                _isSnapshotNew = true;
            }
            catch (Exception error)
            {
                failed(error);
            }
        }
    }

    /// <summary>Installs a snapshot from the leader, after writing it to disk and checking it.</summary>
    public async Task InstallAsync(IRaftLogEntry entry, long index, CancellationToken token)
    {
        await _writing;
        string received = Path.Combine(folder, "received");
        try
        {
            await using (FileStream stream = File.Create(received))
            {
                await entry.WriteToAsync(IAsyncBinaryWriter.Create(stream, new byte[1 << 16]), token);
                DurableFile.Sync(stream);
            }

            JobTables tables = SnapshotFile.Load(received);
            SnapshotFile snapshot = SnapshotFile.Adopt(received, folder, index, entry.Term);
            lock (_gate)
            {
                _machine.Tables = tables;
                AppliedIndex = index;
                _marks.Clear();
            }

            (_snapshot, _jobsInSnapshot, _isSnapshotNew) = (snapshot, tables.Jobs.Count, true);
        }
        finally
        {
            File.Delete(received);
        }

        Changed?.Invoke([new JobEvent(JobEventKind.Reset, default)]);
    }
}
