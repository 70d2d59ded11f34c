using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Storage.Legacy;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>DotNext's own write-ahead log in a temporary directory. A test can act before each commit and each read.</summary>
internal class BareLog : WriteAheadLog, IPersistentState
{
    private readonly TempPath _directory;

    public BareLog()
        : this(TempPath.CreateDirectory())
    {
    }

    private BareLog(TempPath directory)
        : base(LegacyLog.OptionsFor(directory), IStateMachine.CreateNoOp()) => _directory = directory;

    public Func<CancellationToken, Task> OnCommit { get; set; } = _ => Task.CompletedTask;

    public Func<CancellationToken, Task> OnRead { get; set; } = _ => Task.CompletedTask;

    /// <summary>A reader gets this in place of the entries that it covers. A real compaction would wait for held messages.
    /// </summary>
    public ISnapshot? Snapshot { get; set; }

    async ValueTask<long> IAuditTrail.CommitAsync(long endIndex, CancellationToken token)
    {
        await OnCommit(token);
        return await CommitAsync(endIndex, token);
    }

    async ValueTask<TResult> IAuditTrail<IRaftLogEntry>.ReadAsync<TResult>(
        ILogEntryConsumer<IRaftLogEntry, TResult> reader, long startIndex, long endIndex, CancellationToken token)
    {
        await OnRead(token);
        if (Snapshot is { } snapshot && startIndex <= snapshot.Index)
        {
            return await reader.ReadAsync<ISnapshot, ISnapshot[]>([snapshot], snapshot.Index, token);
        }

        return await ReadAsync(reader, startIndex, endIndex, token);
    }

    protected override async ValueTask DisposeAsyncCore()
    {
        await base.DisposeAsyncCore();
        _directory.Dispose();
    }
}
