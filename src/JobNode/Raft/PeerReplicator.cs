using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>Opens a connection to another voter, for new log entries.</summary>
/// <param name="voter">See <see cref="VoterName"/>.</param>
/// <param name="token">Ends the attempt.</param>
/// <exception cref="IOException">It cannot be reached.</exception>
internal delegate FramedConnection EntryConnector(string voter, CancellationToken token);

/// <summary>Waits for the answer to a message (<see cref="TransferWatcher.WatchAsync"/>).</summary>
/// <returns>False if the transfer has stalled.</returns>
internal delegate Task<bool> TransferWatch(string voter, Task answer, long bytes, CancellationToken token);

/// <summary>
/// On the leader, another voter in one term. It gets new entries over a connection of its own, one message at a time. Whoever has
/// news sends a short message. One thread sends the long ones, which may block, and another waits for the answers.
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
    /// <summary>The system takes a message of this size at once, even if the other side does not read it.</summary>
    private const int InlineBytes = 16 << 10;

    /// <summary>The voter hears of commits in steps of so many entries, and of the rest with the next heartbeat. No client waits
    /// for it to apply them, and that is cheaper for many at once.</summary>
    private const int CommitIndexStep = 32;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan ReconnectDelay = TimeSpan.FromMilliseconds(200);

    private readonly CancellationTokenSource _stopping = new();
    private readonly SemaphoreSlim _hasLargeMessage = new(0);

    /// <summary>Guards everything below. Only the log may be called under it.</summary>
    private readonly Lock _lock = new();
    private FramedConnection? _connection;

    /// <summary>The message whose answer is missing.</summary>
    private Message? _inFlight;
    private Message? _lastChecked;
    private int _pauses;
    private long _nextIndex;
    private long _matchIndex;

    public string Name => name;

    public long Term => term;

    /// <summary>Whether it has all entries but the newest ones.</summary>
    public volatile bool IsStreaming;

    /// <summary>The last entry of this leader that it has on disk.</summary>
    public long MatchIndex => Volatile.Read(ref _matchIndex);

    /// <summary>The same according to its last answer on the current connection, or 0.</summary>
    public long ConnectionMatchIndex => Math.Max(0, Volatile.Read(ref _nextIndex) - 1);

    public void Start()
    {
        new Thread(Run) { IsBackground = true, Name = "follower" }.Start();
        new Thread(SendLargeMessages) { IsBackground = true, Name = "follower-send" }.Start();
    }

    /// <summary>Sends what is new, unless an answer is missing. Then it follows that answer. Never blocks.</summary>
    public void Send()
    {
        Message message;
        lock (_lock)
        {
            // The first message has no entries, and asks where to begin.
            if (_connection is null || _inFlight is not null || _pauses > 0
                || log.FindStreamable(term, _nextIndex) is not { } entries
                || (_nextIndex > 0 && entries.Length == 0 && log.LastIndex < _nextIndex))
            {
                return;
            }

            message = _inFlight = new Message(_connection, _nextIndex, entries);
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

    /// <summary>Leaves the sending to DotNext until <see cref="ResumeAfter"/>, so that no entry is sent twice.</summary>
    /// <returns>False if entries are on their way from here.</returns>
    public bool TryPause()
    {
        lock (_lock)
        {
            bool isIdle = _inFlight is not { Entries.Length: > 0 };
            _pauses += isIdle ? 1 : 0;
            return isIdle;
        }
    }

    /// <summary>Once DotNext's message has ended, asks the voter where to go on.</summary>
    public void ResumeAfter(Task message) => _ = message.ContinueWith(
        _ =>
        {
            lock (_lock)
            {
                (_pauses, _nextIndex) = (_pauses - 1, 0);
            }

            Send();
        },
        TaskScheduler.Default);

    /// <summary>Call this regularly. If an answer has been missing since the last call, connects anew once the transfer
    /// stalls.</summary>
    public void CheckInFlight()
    {
        Message? late;
        lock (_lock)
        {
            late = _inFlight == _lastChecked && _inFlight is { Completion: null } ? _inFlight : null;
            late?.Completion = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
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
        if (!await watch(name, message.Completion!.Task, message.Bytes, _stopping.Token))
        {
            message.Connection.Dispose();
        }
    }

    private void Send(Message message)
    {
        try
        {
            AppendRequest entries = log.CreateAppendRequest(term, message.First, message.Entries);
            entries.Committed -= entries.Committed % CommitIndexStep;
            message.Connection.Send(entries);
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error))
        {
            // The thread that waits for the answer notices it, too.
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
                Message? message;
                lock (_lock)
                {
                    // The connection may have ended since.
                    message = _inFlight is { Bytes: >= InlineBytes, IsTaken: false } ? _inFlight : null;
                    message?.IsTaken = true;
                }

                if (message is not null)
                {
                    Send(message);
                }
            }
        }
        catch (OperationCanceledException)
        {
            // This node no longer leads the voter.
        }
        catch (Exception error)
        {
            log.Fail(error);
        }
    }

    /// <summary>Connects again and again. While the voter cannot be reached, or is of an older version, DotNext's messages
    /// suffice.</summary>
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
                // DotNext reports voters that cannot be reached.
            }
            catch (Exception error)
            {
                // Not the network's, which are all IOExceptions (MessageLine). Nobody else would notice it on this thread.
                log.Fail(error);
                return;
            }

            lock (_lock)
            {
                _inFlight?.Completion?.SetResult();
                (_connection, _inFlight, _lastChecked, _nextIndex) = (null, null, null, 0);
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
            // This node has just been elected, and has not written the first entry of its term.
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
                    throw new IOException($"Voter {name} has sent an invalid answer.");
                }

                IsStreaming = matchIndex > 0 && (matchIndex >= _nextIndex || _inFlight.Entries.Length > 0);
                Volatile.Write(ref _matchIndex, Math.Max(_matchIndex, matchIndex));
                _inFlight.Completion?.SetResult();
                (_inFlight, _nextIndex) = (null, matchIndex == 0 ? 0 : matchIndex + 1);
            }

            onMatched(term);
            if (!IsStreaming)
            {
                Sleep(RetryDelay);
            }
        }
    }

    private void Sleep(TimeSpan duration) => Task.WaitAny(Task.Delay(duration, time, _stopping.Token));

    [LoggerMessage(1, LogLevel.Warning, "Connecting to voter {Name} failed; trying again", EventName = "LogNotConnected")]
    private static partial void LogNotConnected(ILogger logger, Exception error, string name);

    private sealed class Message(FramedConnection connection, long first, JournalEntry[] entries)
    {
        /// <summary>Each entry has a tag and a length.</summary>
        private const int BytesPerEntry = 4;

        public FramedConnection Connection => connection;

        public long First => first;

        public JournalEntry[] Entries => entries;

        public long Bytes { get; } = entries.Sum(static entry => (long)entry.Length + BytesPerEntry);

        /// <summary>Whether the thread for long messages has it.</summary>
        public bool IsTaken { get; set; }

        /// <summary>Null until its answer is late.</summary>
        public TaskCompletionSource? Completion { get; set; }
    }
}
