using System.ComponentModel;
using System.Net.Sockets;
using System.Security.Cryptography;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Protocol;
using JobNode.Raft.Replication;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace JobNode.Tests.Raft.Replication;

/// <summary>A misbehaving voter or connection must not harm the leader.</summary>
public sealed class PeerReplicatorTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    [Theory]
    [InlineData("connect")]
    [InlineData("send")]
    [InlineData("receive")]
    public async Task No_connection_error_fails_the_log(string stage)
    {
        await using LogUnderTest log = await LeadAsync();
        Exception[] errors =
        [
            new NotSupportedException(), new SocketException(), new CryptographicException(), new Win32Exception(),
            new ArgumentException("disposed", nameof(stage)),
        ];
        int attempts = 0;
        using PeerReplicator peer = StartPeer(log, (_, _) =>
        {
            Exception error = errors[(Interlocked.Increment(ref attempts) - 1) % errors.Length];
            return stage == "connect"
                ? throw error
                : new FramedConnection(new Connection(
                    write: _ => Fail(stage == "send" ? error : null), read: () => throw error));
        });

        await Wait.UntilAsync(
            () => Volatile.Read(ref attempts) > errors.Length || log.Log.Failure is not null, "every error was thrown");
        Assert.Null(log.Log.Failure);
    }

    [Fact]
    public async Task An_unsolicited_reply_only_closes_the_connection()
    {
        await using LogUnderTest log = await LeadAsync();
        int attempts = 0;
        using PeerReplicator peer = StartPeer(log, (_, _) =>
        {
            Interlocked.Increment(ref attempts);
            int replies = 0;
            return new FramedConnection(new Connection(_ => { }, () => replies++ switch { 0 => 2, 1 => 1, _ => null }));
        });

        await Wait.UntilAsync(
            () => Volatile.Read(ref attempts) > 1 || log.Log.Failure is not null, "the leader has reconnected");
        Assert.Null(log.Log.Failure);
    }

    [Fact]
    public async Task A_large_message_blocks_neither_its_caller_nor_the_thread_pool()
    {
        await using LogUnderTest log = await LeadAsync();
        var sender = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        int replies = 0;
        using PeerReplicator peer = StartPeer(log, (_, _) => new FramedConnection(new Connection(
            bytes => _ = bytes > 100_000 && sender.TrySetResult(Thread.CurrentThread.IsThreadPoolThread),
            () => replies++ == 0 ? 1 : CloseAfter(sender.Task))));
        await Wait.UntilAsync(() => peer.IsStreaming, "the voter has replied");

        log.Log.Append(1, LogUnderTest.EntryOf(term: 1, size: 100_000).Content.ToArray(), proposed: null);
        await Task.Run(peer.Send);

        Assert.False(await sender.Task);

        static long? CloseAfter(Task sent)
        {
            sent.Wait();
            return null;
        }
    }

    public void Dispose() => _root.Dispose();

    private static void Fail(Exception? error)
    {
        if (error is not null)
        {
            throw error;
        }
    }

    private static PeerReplicator StartPeer(LogUnderTest log, EntryConnector connect)
    {
        var peer = new PeerReplicator(
            "voter", 1, log.Log, connect, (_, _, _) => Task.FromResult(true), _ => { }, TimeProvider.System,
            NullLogger.Instance);
        peer.Start();
        return peer;
    }

    private async Task<LogUnderTest> LeadAsync()
    {
        LogUnderTest log = await LogUnderTest.OpenAsync(Path.Combine(_root, "leader"));
        await log.Raft.AppendAsync(new EmptyLogEntry { Term = await log.Raft.IncrementTermAsync(LogUnderTest.Node(1)) });
        return log;
    }

    /// <param name="write">Receives the size of each message.</param>
    /// <param name="read">Returns the match index of the next reply, or null to close the connection.</param>
    private sealed class Connection(Action<int> write, Func<long?> read) : MemoryStream
    {
        public override void Write(byte[] buffer, int offset, int count) => write(count);

        public override int Read(byte[] buffer, int offset, int count)
        {
            if (read() is not { } index)
            {
                return 0;
            }

            var reply = new MemoryStream(buffer, offset, count);
            using var connection = new FramedConnection(reply);
            connection.Send(new AppendReply { MatchIndex = index });
            return (int)reply.Position;
        }
    }
}
