using DotNext.IO.Log;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace JobNode.Tests.Raft;

/// <summary>A node's log and state machine without the rest of the node.</summary>
internal sealed class LogUnderTest : IAsyncDisposable
{
    private readonly LogApplier _applier;
    private readonly LogAdapter _raft;

    private LogUnderTest(string directory, long bytesPerFile, int entriesPerSnapshot)
    {
        (Folder, EntriesPerSnapshot) = (new DataDirectory(directory), entriesPerSnapshot);
        Voters = new VoterSet(Folder);
        var downgrades = new DowngradeGuard(Folder, Voters);
        TimeProvider time = TimeProvider.System;
        Log = new RaftLog(Folder, Voters, new ClusterIdentity(), bytesPerFile, time);
        Snapshots = new SnapshotSchedule(Log, entriesPerSnapshot, time);
        var stateLock = new StateLock(time);
        var frozen = new FrozenStates(stateLock, allowanceBytes: 1 << 20, time, NullLogger<FrozenStates>.Instance);
        Jobs = new ReplicatedJobs(Folder.Snapshots, downgrades, Snapshots, frozen, stateLock, room: long.MaxValue);
        _applier = new LogApplier(Log, Jobs, frozen, Snapshots, downgrades, new EntryClock(new DebouncedClock(time)), time);
        _raft = new LogAdapter(Folder, Jobs, Log, _applier, Voters);
    }

    public DataDirectory Folder { get; }

    public int EntriesPerSnapshot { get; }

    public ReplicatedJobs Jobs { get; }

    public RaftLog Log { get; }

    public VoterSet Voters { get; }

    public SnapshotSchedule Snapshots { get; }

    public IPersistentState Raft => _raft;

    public static ClusterMemberId Node(int number) => ClusterMemberId.FromEndPoint(new System.Net.IPEndPoint(0, number));

    public static async Task<LogUnderTest> OpenAsync(
        string directory, long bytesPerFile = 64 << 20, int entriesPerSnapshot = int.MaxValue)
    {
        var log = new LogUnderTest(directory, bytesPerFile, entriesPerSnapshot);
        try
        {
            await log._raft.LoadAsync();
            await log._raft.CommitIfSoleVoterAsync();
            await log._raft.InitializeAsync();
            return log;
        }
        catch
        {
            await log.DisposeAsync();
            throw;
        }
    }

    /// <summary>An entry of about this size that leaves the jobs unchanged.</summary>
    public static BinaryLogEntry EntryOf(long term, int size = 100) => new()
    {
        Content = new Entry { TimeMs = 1, Commands = { new Command { Release = new string('x', size) } } }.ToByteArray(),
        Term = term,
    };

    /// <summary>Appends entries as a follower.</summary>
    public async Task AppendAsync(long startIndex, params long[] terms) => await Raft.AppendAsync(
        new LogEntryProducer<BinaryLogEntry>([.. terms.Select(term => EntryOf(term))]), startIndex, skipCommitted: true);

    /// <summary>Applies all committed entries.</summary>
    public Task ApplyAsync() => _applier.ApplyAsync();

    /// <summary>Commits entries, and waits until they are applied.</summary>
    public async Task CommitAsync(long index)
    {
        await Raft.CommitAsync(index);
        await Raft.WaitForApplyAsync(index);
    }

    public async Task<IReadOnlyList<long>> ReadTermsAsync() => await Raft.ReadAsync(new Terms(), 1, Log.LastIndex);

    public async ValueTask DisposeAsync()
    {
        await _raft.DisposeAsync();
        await _applier.DisposeAsync();
        Log.Dispose();
        Folder.Dispose();
    }

    public sealed class Terms : ILogEntryConsumer<IRaftLogEntry, IReadOnlyList<long>>
    {
        public ValueTask<IReadOnlyList<long>> ReadAsync<TEntry, TList>(
            TList entries, long? snapshotIndex, CancellationToken token)
            where TEntry : IRaftLogEntry
            where TList : IReadOnlyList<TEntry> => new([.. entries.Select(entry => entry.Term)]);
    }
}
