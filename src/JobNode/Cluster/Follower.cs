using JobNode.Protocol;

namespace JobNode.Cluster;

/// <summary>Opens a connection to another voter, for new log entries.</summary>
/// <param name="voter">See <see cref="VoterName"/>.</param>
/// <param name="token">Ends the attempt.</param>
/// <exception cref="IOException">It cannot be reached.</exception>
internal delegate MessageLine EntryConnector(string voter, CancellationToken token);

/// <summary>
/// On the leader, another voter in one term. It gets new entries over a connection of its own, one message at a time. Whoever has
/// news sends them, and a thread waits for the answers.
/// </summary>
internal sealed class Follower(string name, long term, VoterLog log, EntryConnector connect, Action<long> hasStored)
    : IDisposable
{
    /// <summary>The system takes a message of this size at once, even if the other side does not read it.</summary>
    private const int ShortBytes = 16 << 10;

    /// <summary>The voter hears of commits in steps of so many entries, and of the rest with the next heartbeat. No client waits
    /// for it to apply them, and that is cheaper for many at once.</summary>
    private const int EntriesAppliedTogether = 32;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan PauseBetweenCalls = TimeSpan.FromMilliseconds(200);

    /// <summary>A slow disk may take seconds, but without an answer for this long, DotNext should take over.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);

    private readonly CancellationTokenSource _ended = new();
    private readonly Lock _gate = new();
    private MessageLine? _line;
    private NewEntries? _underWay;
    private long _sentAt;
    private long _next;
    private long _stored;

    public string Name => name;

    public long Term => term;

    /// <summary>Whether it has all entries but the newest ones.</summary>
    public volatile bool IsCurrent;

    /// <summary>The last entry of this leader that it has on disk.</summary>
    public long Stored => Volatile.Read(ref _stored);

    public void Start() => new Thread(Run) { IsBackground = true, Name = "follower" }.Start();

    /// <summary>Sends what is new, unless an answer is missing. Then it follows that answer.</summary>
    public void Send()
    {
        MessageLine? line;
        NewEntries? message;
        lock (_gate)
        {
            line = _line;
            if (line is null || _underWay is not null)
            {
                return;
            }

            // The first message has no entries, and asks where to begin.
            message = log.ReadNew(term, _next);
            if (message is null || (_next > 0 && message.Entries.Count == 0 && log.LastIndex < _next))
            {
                return;
            }

            message.Committed -= message.Committed % EntriesAppliedTogether;
            _underWay = message;
            _sentAt = Environment.TickCount64;
        }

        if (message.CalculateSize() < ShortBytes)
        {
            Send(line, message);
        }
        else
        {
            // This thread must not wait for a voter that does not read.
            ThreadPool.UnsafeQueueUserWorkItem(_ => Send(line, message), null);
        }
    }

    /// <summary>Connects anew if an answer is overdue.</summary>
    public void CheckAnswer()
    {
        lock (_gate)
        {
            if (_underWay is not null && Environment.TickCount64 - _sentAt > Patience.TotalMilliseconds)
            {
                _line?.Dispose();
            }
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

    private static void Send(MessageLine line, NewEntries message)
    {
        try
        {
            line.Send(message);
        }
        catch (Exception error) when (ClusterNetwork.EndsCall(error))
        {
            // The thread that waits for the answer notices it, too.
            line.Dispose();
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
                using MessageLine line = connect(name, _ended.Token);
                HearAnswers(line);
            }
            catch (Exception error) when (ClusterNetwork.EndsCall(error) || error is OperationCanceledException)
            {
                // DotNext reports voters that cannot be reached.
            }
            catch (Exception error)
            {
                // On a thread of its own, nobody else would notice. The node starts over.
                log.Fail(error);
                return;
            }

            lock (_gate)
            {
                (_line, _underWay, _next) = (null, null, 0);
            }

            IsCurrent = false;
            _ended.Token.WaitHandle.WaitOne(PauseBetweenCalls);
        }
    }

    private void HearAnswers(MessageLine line)
    {
        while (log.ReadNew(term, 0) is null)
        {
            // This node has just been elected, and has not written the first entry of its term.
            _ended.Token.WaitHandle.WaitOne(Pause);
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
                IsCurrent = stored > 0 && (stored >= _next || _underWay!.Entries.Count > 0);
                Volatile.Write(ref _stored, Math.Max(_stored, stored));
                (_underWay, _next) = (null, stored == 0 ? 0 : stored + 1);
            }

            hasStored(term);
            if (!IsCurrent)
            {
                _ended.Token.WaitHandle.WaitOne(Pause);
            }
        }
    }
}
