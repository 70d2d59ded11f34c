using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using JobNode.Api.LongPolling;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Jobs;
using JobNode.Tests.Raft;
using JobNode.Tests.Support;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Api.LongPolling;

public sealed class JobWaitersTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    [Fact]
    public async Task A_waiter_wakes_when_a_snapshot_replaces_its_job()
    {
        await using LogUnderTest leader = await LogUnderTest.OpenAsync(Path.Combine(_root, "leader"), entriesPerSnapshot: 2);
        await leader.AppendAsync(1, 1, 1);
        await leader.CommitAsync(2);
        await Wait.UntilAsync(() => leader.Jobs.Snapshot is not null, "there is a snapshot");
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Path.Combine(_root, "former leader"));
        JobId id = JobId.Create(DateTimeOffset.UtcNow);
        var job = new Job { Id = id.ToBytes(), Digest = RandomCommands.Digest(1), Iterations = 2 };
        var entry = new BinaryLogEntry
        {
            Content = new Entry { Commands = { new Command { Enqueue = job } } }.ToByteArray(),
            Term = 1,
        };
        await log.Raft.AppendAsync(new LogEntryProducer<BinaryLogEntry>([entry]), 1, skipCommitted: true);
        await log.CommitAsync(1);
        var waiters = new JobWaiters(
            log.Jobs, new ApplicationLifetime(NullLogger<ApplicationLifetime>.Instance), new FakeTimeProvider());

        Task waiting = waiters.WaitAsync(id, TimeSpan.FromMinutes(5), CancellationToken.None);
        Assert.False(waiting.IsCompleted);
        SnapshotFile snapshot = leader.Jobs.Snapshot!;
        await log.Raft.AppendAsync(snapshot, snapshot.Index);

        await waiting.WaitAsync(TimeSpan.FromMinutes(1));
    }

    public void Dispose() => _root.Dispose();
}
