using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>Opens a connection to another voter, for new log entries.</summary>
/// <param name="voter">See <see cref="VoterName"/>.</param>
/// <param name="token">Ends the attempt.</param>
/// <exception cref="IOException">It cannot be reached.</exception>
internal delegate MessageLine EntryConnector(string voter, CancellationToken token);

/// <summary>Waits for the answer to a message (<see cref="ClusterNetwork.WatchAsync"/>).</summary>
/// <returns>False if the transfer has stalled.</returns>
internal delegate Task<bool> TransferWatch(string voter, Task answer, long bytes, CancellationToken token);

/// <summary>
/// On the leader, another voter in one term. It gets new entries over a connection of its own, one message at a time. Whoever has
/// news sends a short message. One thread sends the long ones, which may block, and another waits for the answers.
/// </summary>
internal sealed partial class Follower(
    string name,
    long term,
    VoterLog log,
    EntryConnector connect,
    TransferWatch watch,
    Action<long> hasStored,
    TimeProvider time,
    ILogger logger) : IDisposable
{
    /// <summary>The system takes a message of this size at once, even if the other side does not read it.</summary>
    private const int InlineBytes = 16 << 10;

    /// <summary>The voter hears of commits in steps of so many entries, and of the rest with the next heartbeat. No client waits
    /// for it to apply them, and that is cheaper for many at once.</summary>
    private const int EntriesAppliedTogether = 32;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan PauseBetweenCalls = TimeSpan.FromMilliseconds(200);

    private readonly CancellationTokenSource _ended = new();
    private readonly SemaphoreSlim _hasLongMessage = new(0);

    /// <summary>Guards everything below. Only the log may be called under it.</summary>
    private readonly Lock _gate = new();
    private MessageLine? _line;

    /// <summary>The message whose answer is missing.</summary>
    private Message? _underWay;
    private Message? _lastChecked;
    private int _pauses;
    private long _next;
    private long _stored;

    public string Name => name;

    public long Term => term;

    /// <summary>Whether it has all entries but the newest ones.</summary>
    public volatile bool IsCurrent;

    /// <summary>The last entry of this leader that it has on disk.</summary>
    public long Stored => Volatile.Read(ref _stored);

    /// <summary>The same according to its last answer on the current connection, or 0.</summary>
    public long MatchIndex => Math.Max(0, Volatile.Read(ref _next) - 1);

    public void Start()
    {
        new Thread(Run) { IsBackground = true, Name = "follower" }.Start();
        new Thread(SendLongMessages) { IsBackground = true, Name = "follower-send" }.Start();
    }

    /// <summary>Sends what is new, unless an answer is missing. Then it follows that answer. Never blocks.</summary>
    public void Send()
    {
        Message message;
        lock (_gate)
        {
            // The first message has no entries, and asks where to begin.
            if (_line is null || _underWay is not null || _pauses > 0
                || log.FindNew(term, _next) is not { } entries
                || (_next > 0 && entries.Length == 0 && log.LastIndex < _next))
            {
                return;
            }

            message = _underWay = new Message(_line, _next, entries);
        }

        if (message.Bytes < InlineBytes)
        {
            Send(message);
        }
        else
        {
            _hasLongMessage.Release();
        }
    }

    /// <summary>Leaves the sending to DotNext until <see cref="ResumeAfter"/>, so that no entry is sent twice.</summary>
    /// <returns>False if entries are on their way from here.</returns>
    public bool TryPause()
    {
        lock (_gate)
        {
            bool isIdle = _underWay is not { Entries.Length: > 0 };
            _pauses += isIdle ? 1 : 0;
            return isIdle;
        }
    }

    /// <summary>Once DotNext's message has ended, asks the voter where to go on.</summary>
    public void ResumeAfter(Task message) => _ = message.ContinueWith(
        _ =>
        {
            lock (_gate)
            {
                (_pauses, _next) = (_pauses - 1, 0);
            }

            Send();
        },
        TaskScheduler.Default);

    /// <summary>Call this regularly. If an answer has been missing since the last call, connects anew once the transfer
    /// stalls.</summary>
    public void CheckAnswer()
    {
        Message? late;
        lock (_gate)
        {
            late = _underWay == _lastChecked && _underWay is { Ended: null } ? _underWay : null;
            late?.Ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _lastChecked = _underWay;
        }

        if (late is not null)
        {
            _ = WatchAsync(late);
        }
    }

    public void Dispose()
    {
        _ended.Cancel();
        lock (_gate)
        {
            _line?.Dispose();
        }
    }

    private async Task WatchAsync(Message message)
    {
        if (!await watch(name, message.Ended!.Task, message.Bytes, _ended.Token))
        {
            message.Line.Dispose();
        }
    }

    private void Send(Message message)
    {
        try
        {
            NewEntries entries = log.ReadNew(term, message.First, message.Entries);
            entries.Committed -= entries.Committed % EntriesAppliedTogether;
            message.Line.Send(entries);
        }
        catch (Exception error) when (ClusterNetwork.EndsCall(error))
        {
            // The thread that waits for the answer notices it, too.
            message.Line.Dispose();
        }
    }

    private void SendLongMessages()
    {
        try
        {
            while (true)
            {
                _hasLongMessage.Wait(_ended.Token);
                Message? message;
                lock (_gate)
                {
                    // The connection may have ended since.
                    message = _underWay is { Bytes: >= InlineBytes, IsTaken: false } ? _underWay : null;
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
        while (!_ended.IsCancellationRequested)
        {
            try
            {
                using MessageLine? line = TryConnect();
                if (line is not null)
                {
                    HearAnswers(line);
                }
            }
            catch (Exception error) when (ClusterNetwork.EndsCall(error) || error is OperationCanceledException)
            {
                // DotNext reports voters that cannot be reached.
            }
            catch (Exception error)
            {
                // Not the network's, which are all IOExceptions (MessageLine). Nobody else would notice it on this thread.
                log.Fail(error);
                return;
            }

            lock (_gate)
            {
                _underWay?.Ended?.SetResult();
                (_line, _underWay, _lastChecked, _next) = (null, null, null, 0);
            }

            IsCurrent = false;
            Sleep(PauseBetweenCalls);
        }
    }

    private MessageLine? TryConnect()
    {
        try
        {
            return connect(name, _ended.Token);
        }
        catch (Exception error) when (!ClusterNetwork.EndsCall(error) && error is not OperationCanceledException)
        {
            LogNotConnected(logger, error, name);
            return null;
        }
    }

    private void HearAnswers(MessageLine line)
    {
        while (log.FindNew(term, 0) is null)
        {
            // This node has just been elected, and has not written the first entry of its term.
            Sleep(Pause);
            _ended.Token.ThrowIfCancellationRequested();
        }

        lock (_gate)
        {
            _line = line;
        }

        while (!_ended.IsCancellationRequested)
        {
            Send();
            long stored = line.Receive(Protocol.Stored.Parser, bytesMax: 1024).Index;
            lock (_gate)
            {
                if (_underWay is null || stored < 0)
                {
                    throw new IOException($"Voter {name} has sent an invalid answer.");
                }

                IsCurrent = stored > 0 && (stored >= _next || _underWay.Entries.Length > 0);
                Volatile.Write(ref _stored, Math.Max(_stored, stored));
                _underWay.Ended?.SetResult();
                (_underWay, _next) = (null, stored == 0 ? 0 : stored + 1);
            }

            hasStored(term);
            if (!IsCurrent)
            {
                Sleep(Pause);
            }
        }
    }

    private void Sleep(TimeSpan duration) => Task.WaitAny(Task.Delay(duration, time, _ended.Token));

    [LoggerMessage(1, LogLevel.Warning, "Connecting to voter {Name} failed; trying again", EventName = "LogNotConnected")]
    private static partial void LogNotConnected(ILogger logger, Exception error, string name);

    private sealed class Message(MessageLine line, long first, JournalEntry[] entries)
    {
        /// <summary>Each entry has a tag and a length.</summary>
        private const int BytesPerEntry = 4;

        public MessageLine Line => line;

        public long First => first;

        public JournalEntry[] Entries => entries;

        public long Bytes { get; } = entries.Sum(static entry => (long)entry.Length + BytesPerEntry);

        /// <summary>Whether the thread for long messages has it.</summary>
        public bool IsTaken { get; set; }

        /// <summary>Null until its answer is late.</summary>
        public TaskCompletionSource? Ended { get; set; }
    }
}
