using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft.Replication;

/// <summary>Opens a replication stream to another voter.</summary>
/// <param name="voter">See <see cref="VoterName"/>.</param>
/// <param name="token">Cancels the attempt.</param>
/// <exception cref="IOException">The voter is unreachable.</exception>
internal delegate FramedConnection EntryConnector(string voter, CancellationToken token);

/// <summary>Waits for the reply to a message (<see cref="MessageProgressTimeout.WatchAsync"/>).</summary>
/// <returns>False if the transfer has stalled.</returns>
internal delegate Task<bool> TransferWatch(string voter, Task reply, CancellationToken token);

/// <summary>
/// The leader's replication stream to one voter in one term, with at most one message in flight. It uses a dedicated connection
/// instead of HTTP, whose thread switches add to the commit latency. Small messages are sent inline by the caller. One thread
/// sends the large ones, which may block, and another receives the replies.
/// </summary>
internal sealed partial class PeerReplicator(
    string name,
    long term,
    RaftLog log,
    EntryConnector connect,
    TransferWatch watch,
    Action<long> onMatched,
    TimeProvider time,
    ILogger logger) : IDisposable
{
    /// <summary>A message below this size fits in the socket's send buffer, so writing it never blocks.</summary>
    private const int InlineBytes = 16 << 10;

    /// <summary>The streamed commit index is rounded down to a multiple of this; the next heartbeat carries the exact one. No
    /// client waits for a follower to apply entries, and batching saves a thread wakeup per entry.</summary>
    private const int CommitIndexStep = 32;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan ReconnectDelay = TimeSpan.FromMilliseconds(200);

    private readonly CancellationTokenSource _stopping = new();
    private readonly SemaphoreSlim _hasLargeMessage = new(0);

    /// <summary>Guards the fields below. Only the log may be called under it.</summary>
    private readonly Lock _lock = new();
    private FramedConnection? _connection;

    /// <summary>The message awaiting a reply, or null.</summary>
    private Message? _inFlight;
    private Message? _lastChecked;
    private int _pauses;

    /// <summary>The next index to send. It is 0 while the voter's position is unknown, and the next message is a probe.</summary>
    private long _nextIndex;
    private long _matchIndex;

    public string Name => name;

    public long Term => term;

    /// <summary>Whether the voter is caught up, apart from the newest entries.</summary>
    public volatile bool IsStreaming;

    /// <summary>The highest index of this term that is durable on the voter, or 0. Never decreases.</summary>
    public long MatchIndex => Volatile.Read(ref _matchIndex);

    /// <summary>nextIndex - 1: the match index according to the latest reply on the current connection, or 0.</summary>
    public long ConnectionMatchIndex => Math.Max(0, Volatile.Read(ref _nextIndex) - 1);

    public void Start()
    {
        new Thread(Run) { IsBackground = true, Name = "follower" }.Start();
        new Thread(SendLargeMessages) { IsBackground = true, Name = "follower-send" }.Start();
    }

    /// <summary>Sends new entries. If a message is in flight, they are sent after its reply instead. Never blocks.</summary>
    public void Send()
    {
        Message message;
        lock (_lock)
        {
            if (_connection is null || _inFlight is not null || _pauses > 0)
            {
                return;
            }

            if (log.FindStreamable(term, _nextIndex) is not { } entries)
            {
                return;
            }

            // The first message is an empty probe, whose reply gives the voter's match index.
            bool isProbe = _nextIndex == 0;
            if (!isProbe && entries.Length == 0 && log.LastIndex < _nextIndex)
            {
                return;
            }

            message = new Message(_connection, _nextIndex, entries);
            _inFlight = message;
        }

        if (message.Bytes < InlineBytes)
        {
            Send(message);
        }
        else
        {
            _hasLargeMessage.Release();
        }
    }

    /// <summary>Hands replication over to DotNext until <see cref="ResumeAfter"/>, so that no entry is sent twice.</summary>
    /// <returns>False if this stream has entries in flight.</returns>
    public bool TryPause()
    {
        lock (_lock)
        {
            if (_inFlight is { Entries.Length: > 0 })
            {
                return false;
            }

            _pauses++;
            return true;
        }
    }

    /// <summary>Resumes with a probe once DotNext's message has completed.</summary>
    public void ResumeAfter(Task message) => _ = message.ContinueWith(
        _ =>
        {
            lock (_lock)
            {
                _pauses--;
                _nextIndex = 0;
            }

            Send();
        },
        TaskScheduler.Default);

    /// <summary>Call this periodically. A message that has been in flight since the previous call is watched from then on, and
    /// its connection is closed if the transfer stalls.</summary>
    public void CheckInFlight()
    {
        Message? late = null;
        lock (_lock)
        {
            if (_inFlight == _lastChecked && _inFlight is { Completion: null })
            {
                late = _inFlight;
                late.Completion = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            }

            _lastChecked = _inFlight;
        }

        if (late is not null)
        {
            _ = WatchAsync(late);
        }
    }

    public void Dispose()
    {
        _stopping.Cancel();
        lock (_lock)
        {
            _connection?.Dispose();
        }
    }

    private async Task WatchAsync(Message message)
    {
        if (!await watch(name, message.Completion!.Task, _stopping.Token))
        {
            message.Connection.Dispose();
        }
    }

    private void Send(Message message)
    {
        try
        {
            AppendRequest request = log.CreateAppendRequest(term, message.First, message.Entries);
            request.Committed -= request.Committed % CommitIndexStep;
            message.Connection.Send(request);
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error))
        {
            // Closing the connection makes the receiving thread reconnect.
            message.Connection.Dispose();
        }
    }

    private void SendLargeMessages()
    {
        try
        {
            while (true)
            {
                _hasLargeMessage.Wait(_stopping.Token);
                Message? message = null;
                lock (_lock)
                {
                    // The connection may have closed since the signal.
                    if (_inFlight is { Bytes: >= InlineBytes, IsTaken: false })
                    {
                        message = _inFlight;
                        message.IsTaken = true;
                    }
                }

                if (message is not null)
                {
                    Send(message);
                }
            }
        }
        catch (OperationCanceledException)
        {
            // This node has stepped down, or the voter was removed.
        }
        catch (Exception error)
        {
            log.Fail(error);
        }
    }

    /// <summary>Reconnects until disposed. While the voter is unreachable, or too old to accept a stream, DotNext replicates to
    /// it.</summary>
    private void Run()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                using FramedConnection? connection = TryConnect();
                if (connection is not null)
                {
                    ReceiveReplies(connection);
                }
            }
            catch (Exception error) when (ClusterNetwork.IsTransportError(error) || error is OperationCanceledException)
            {
                // DotNext already logs unreachable voters.
            }
            catch (Exception error)
            {
                // This is a bug or a disk failure, since FramedConnection wraps all network errors in IOException. On this
                // thread, it would otherwise go unnoticed.
                log.Fail(error);
                return;
            }

            lock (_lock)
            {
                _inFlight?.Completion?.SetResult();
                _connection = null;
                _inFlight = null;
                _lastChecked = null;
                _nextIndex = 0;
            }

            IsStreaming = false;
            Sleep(ReconnectDelay);
        }
    }

    private FramedConnection? TryConnect()
    {
        try
        {
            return connect(name, _stopping.Token);
        }
        catch (Exception error) when (!ClusterNetwork.IsTransportError(error) && error is not OperationCanceledException)
        {
            LogNotConnected(logger, error, name);
            return null;
        }
    }

    private void ReceiveReplies(FramedConnection connection)
    {
        while (log.FindStreamable(term, 0) is null)
        {
            // A newly elected leader may not have appended its no-op entry yet.
            Sleep(RetryDelay);
            _stopping.Token.ThrowIfCancellationRequested();
        }

        lock (_lock)
        {
            _connection = connection;
        }

        while (!_stopping.IsCancellationRequested)
        {
            Send();
            long matchIndex = connection.Receive(Protocol.AppendReply.Parser, maxBytes: 1024).MatchIndex;
            lock (_lock)
            {
                if (_inFlight is null || matchIndex < 0)
                {
                    throw new IOException($"Voter {name} sent an invalid reply.");
                }

                IsStreaming = matchIndex > 0 && (matchIndex >= _nextIndex || _inFlight.Entries.Length > 0);
                Volatile.Write(ref _matchIndex, Math.Max(_matchIndex, matchIndex));
                _inFlight.Completion?.SetResult();
                _inFlight = null;
                _nextIndex = matchIndex == 0 ? 0 : matchIndex + 1;
            }

            onMatched(term);
            if (!IsStreaming)
            {
                Sleep(RetryDelay);
            }
        }
    }

    private void Sleep(TimeSpan duration) => Task.WaitAny(Task.Delay(duration, time, _stopping.Token));

    [LoggerMessage(1, LogLevel.Warning, "Connecting to voter {Name} failed; retrying", EventName = "LogNotConnected")]
    private static partial void LogNotConnected(ILogger logger, Exception error, string name);

    private sealed class Message(FramedConnection connection, long first, JournalEntry[] entries)
    {
        /// <summary>The protobuf tag and length prefix.</summary>
        private const int BytesPerEntry = 4;

        public FramedConnection Connection => connection;

        public long First => first;

        public JournalEntry[] Entries => entries;

        public long Bytes { get; } = entries.Sum(static entry => (long)entry.Length + BytesPerEntry);

        /// <summary>Whether the sending thread has claimed this large message.</summary>
        public bool IsTaken { get; set; }

        /// <summary>This is created once the reply is late. It completes on the reply, or when the connection closes.</summary>
        public TaskCompletionSource? Completion { get; set; }
    }
}
