using System.ComponentModel;
using System.Net.Sockets;
using System.Security.Cryptography;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace JobNode.Tests.Raft;

/// <summary>Tests that nothing a voter or its connection does harms the leader.</summary>
public sealed class PeerReplicatorTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("jobnode").FullName;

    [Theory]
    [InlineData("connect")]
    [InlineData("send")]
    [InlineData("receive")]
    public async Task No_error_of_a_connection_fails_the_log(string moment)
    {
        await using LogUnderTest log = await LeadAsync();
        Exception[] errors =
        [
            new NotSupportedException(), new SocketException(), new CryptographicException(), new Win32Exception(),
            new ArgumentException("disposed", nameof(moment)),
        ];
        int attempts = 0;
        using PeerReplicator follower = Follow(log, (_, _) =>
        {
            Exception error = errors[(Interlocked.Increment(ref attempts) - 1) % errors.Length];
            return moment == "connect"
                ? throw error
                : new FramedConnection(new Connection(
                    write: _ => Fail(moment == "send" ? error : null), read: () => throw error));
        });

        await ClusterUnderTest.UntilAsync(
            () => Volatile.Read(ref attempts) > errors.Length || log.Log.Failure is not null, "it has met every error");
        Assert.Null(log.Log.Failure);
    }

    [Fact]
    public async Task An_answer_that_nobody_asked_for_only_ends_the_connection()
    {
        await using LogUnderTest log = await LeadAsync();
        int attempts = 0;
        using PeerReplicator follower = Follow(log, (_, _) =>
        {
            Interlocked.Increment(ref attempts);
            int answers = 0;
            return new FramedConnection(new Connection(_ => { }, () => answers++ switch { 0 => 2, 1 => 1, _ => null }));
        });

        await ClusterUnderTest.UntilAsync(() => Volatile.Read(ref attempts) > 1 || log.Log.Failure is not null, "it is back");
        Assert.Null(log.Log.Failure);
    }

    [Fact]
    public async Task A_long_message_blocks_neither_its_caller_nor_a_thread_of_the_pool()
    {
        await using LogUnderTest log = await LeadAsync();
        var sender = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        int answers = 0;
        using PeerReplicator follower = Follow(log, (_, _) => new FramedConnection(new Connection(
            bytes => _ = bytes > 100_000 && sender.TrySetResult(Thread.CurrentThread.IsThreadPoolThread),
            () => answers++ == 0 ? 1 : EndAfter(sender.Task))));
        await ClusterUnderTest.UntilAsync(() => follower.IsStreaming, "the voter has answered");

        log.Log.Append(1, LogUnderTest.EntryOf(term: 1, size: 100_000).Content.ToArray(), proposed: null);
        await Task.Run(follower.Send);

        Assert.False(await sender.Task);

        static long? EndAfter(Task sent)
        {
            sent.Wait();
            return null;
        }
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);

    private static void Fail(Exception? error)
    {
        if (error is not null)
        {
            throw error;
        }
    }

    private static PeerReplicator Follow(LogUnderTest log, EntryConnector connect)
    {
        var follower = new PeerReplicator(
            "voter", 1, log.Log, connect, (_, _, _, _) => Task.FromResult(true), _ => { }, TimeProvider.System,
            NullLogger.Instance);
        follower.Start();
        return follower;
    }

    private async Task<LogUnderTest> LeadAsync()
    {
        LogUnderTest log = await LogUnderTest.OpenAsync(Path.Combine(_root, "leader"));
        await log.Raft.AppendAsync(new EmptyLogEntry { Term = await log.Raft.IncrementTermAsync(LogUnderTest.Node(1)) });
        return log;
    }

    /// <param name="write">Gets the size of each message.</param>
    /// <param name="read">Returns the index in the next answer, or null to end the connection.</param>
    private sealed class Connection(Action<int> write, Func<long?> read) : MemoryStream
    {
        public override void Write(byte[] buffer, int offset, int count) => write(count);

        public override int Read(byte[] buffer, int offset, int count)
        {
            if (read() is not { } index)
            {
                return 0;
            }

            var answer = new MemoryStream(buffer, offset, count);
            using var line = new FramedConnection(answer);
            line.Send(new AppendReply { MatchIndex = index });
            return (int)answer.Position;
        }
    }
}
