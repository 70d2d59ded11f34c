using Google.Protobuf;
using JobNode.Api.Limiting;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Api.Status;

/// <summary>
/// Recent cluster events and per-minute load for the last day. Every node keeps its own copy and merges it with the leader's.
/// </summary>
/// <remarks>It is needed most when there is no leader, so it is not in the log.</remarks>
internal sealed partial class EventHistory
{
    public const int MaxEvents = 500;
    public const int MaxMinutes = 24 * 60;

    /// <summary>Larger events are dropped. An event may quote the filters in a request's URL, so the limit is twice the longest
    /// URL.</summary>
    private const int MaxEventBytes = 2 * RequestLimits.MaxUrlBytes;
    private const int MaxMinuteBytes = 256;
    private const int MaxClockSkewMs = 15_000;
    private const string LostKind = "lost";
    private const string RequestKind = "request";

    private readonly string _file;
    private readonly TimeProvider _time;
    private readonly ILogger<EventHistory> _logger;

    /// <summary>Guards the fields below. No other lock is taken while it is held.</summary>
    private readonly Lock _lock = new();
    private readonly SortedDictionary<long, HistoryMinute> _minutes = [];
    private List<HistoryEvent> _events = [];
    private volatile int _version;
    private bool _hasFailed;

    public EventHistory(DataDirectory directory, TimeProvider time, ILogger<EventHistory> logger)
    {
        _file = directory.EventHistory;
        _time = time;
        _logger = logger;
        try
        {
            if (File.Exists(_file))
            {
                Add(EventHistoryData.Parser.ParseFrom(File.ReadAllBytes(_file)));
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            LogDamage(logger, _file, error.Message);
        }
    }

    /// <summary>A counter that increases with every change.</summary>
    public int Version => _version;

    /// <summary>The number of events and samples.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _events.Count + _minutes.Count;
            }
        }
    }

    /// <summary>
    /// Whether a caller may see an event. Only requests name clients, batches and search texts. One that was made without the
    /// scope own may name anybody's, even if it came from the caller's own name or address.
    /// </summary>
    public static bool IsVisibleTo(Caller caller, HistoryEvent entry) =>
        !caller.IsConfined || entry.Kind != RequestKind || entry.ConfinedClient == caller.Name;

    /// <summary>Merges events and samples into the history. Adding the same data again changes nothing.</summary>
    public void Add(EventHistoryData data)
    {
        // Drop implausible timestamps, so that a bad clock or a corrupt file cannot evict everything else.
        long now = _time.GetUtcNow().ToUnixTimeMilliseconds() / 60_000;
        bool IsPlausible(long minute) => minute > 0 && minute < now + 60;
        lock (_lock)
        {
            List<HistoryEvent> events = Merge(_events.Concat(
                data.Events.Where(entry => IsPlausible(entry.TimeMs / 60_000) && entry.CalculateSize() <= MaxEventBytes)));
            bool hasChanged = !events.SequenceEqual(_events);
            _events = events;
            foreach (HistoryMinute minute in data.Minutes.Where(
                minute => IsPlausible(minute.Minute) && double.IsFinite(minute.Rate) && minute.CalculateSize() <= MaxMinuteBytes))
            {
                // Prefer the sample that covers more nodes: the other may come from a node that was running alone.
                if (!_minutes.TryGetValue(minute.Minute, out HistoryMinute? known) || minute.Nodes > known.Nodes)
                {
                    _minutes[minute.Minute] = minute;
                    hasChanged = true;
                }
            }

            foreach (long old in _minutes.Keys.TakeWhile(minute => minute <= now - MaxMinutes).ToArray())
            {
                _minutes.Remove(old);
            }

            if (hasChanged)
            {
                _version++;
            }
        }
    }

    /// <summary>Returns the events and samples since the given Unix time, oldest first.</summary>
    public EventHistoryData Read(long sinceMs = 0)
    {
        lock (_lock)
        {
            return new EventHistoryData
            {
                Events = { _events.Where(entry => entry.TimeMs >= sinceMs) },
                Minutes = { _minutes.Values.Where(minute => minute.Minute >= sinceMs / 60_000) },
                SinceMs = sinceMs,
            };
        }
    }

    /// <summary>
    /// Persists the history. The file is not essential, so failures are only logged, once until a write succeeds.
    /// </summary>
    public void Save()
    {
        try
        {
            DurableFile.Write(_file, stream => Read().WriteTo(stream));
            _hasFailed = false;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            if (!_hasFailed)
            {
                LogFailure(_logger, _file, error.Message);
            }

            _hasFailed = true;
        }
    }

    /// <summary>
    /// Deduplicates events. Several nodes observe the same event, and a restarted node rediscovers old ones, so an event is kept
    /// only if its text differs from the previous one on its topic. Clock skew can interleave duplicates with later events, so
    /// the same text from another node within <see cref="MaxClockSkewMs"/> is dropped too.
    /// </summary>
    private static List<HistoryEvent> Merge(IEnumerable<HistoryEvent> events)
    {
        var last = new Dictionary<string, string>();
        var seen = new Dictionary<(string Topic, string Text), HistoryEvent>();
        var merged = new List<HistoryEvent>();
        foreach (HistoryEvent entry in events.Distinct().OrderBy(entry => entry.TimeMs))
        {
            string text = ComparableTextOf(entry);
            bool isDuplicate = seen.TryGetValue((entry.Topic, text), out HistoryEvent? before)
                && (before.SeenBy, before.SeenByName) != (entry.SeenBy, entry.SeenByName)
                && entry.TimeMs - before.TimeMs < MaxClockSkewMs;
            bool isLocal = entry.Topic.Length == 0;
            bool isChange = last.GetValueOrDefault(entry.Topic) != text;
            if (isLocal || (isChange && !isDuplicate))
            {
                last[entry.Topic] = text;
                seen[(entry.Topic, text)] = entry;
                merged.Add(entry);
            }
        }

        return KeepLatest(merged);
    }

    /// <summary>
    /// Trims the history to <see cref="MaxEvents"/>, oldest first. Any client can cause events by its requests, and must not be
    /// able to flush out all others that way. So such events get half of the history, or more only if the others leave room.
    /// </summary>
    private static List<HistoryEvent> KeepLatest(List<HistoryEvent> events)
    {
        HistoryEvent[] requests = [.. events.Where(entry => entry.Kind == RequestKind)];
        int maxRequests = Math.Max(MaxEvents / 2, MaxEvents - (events.Count - requests.Length));
        return [.. events.Except(requests.SkipLast(maxRequests)).TakeLast(MaxEvents)];
    }

    /// <summary>Returns what all observers of an event agree on.</summary>
    private static string ComparableTextOf(HistoryEvent entry)
    {
        // An observer may know only the lost node's cluster address, or run a version that words the event differently.
        if (entry.Kind == LostKind)
        {
            return LostKind;
        }

        return entry.Topic == VerdictChangeDetector.Topic ? VerdictChangeDetector.WithoutFindings(entry.Text) : entry.Text;
    }

    [LoggerMessage(1, LogLevel.Warning, "The event history {File} cannot be read, so a new one is started: {Why}",
        EventName = "LogDamage")]
    private static partial void LogDamage(ILogger logger, string file, string why);

    [LoggerMessage(2, LogLevel.Warning, "The event history {File} cannot be written: {Why} Jobs are not affected.",
        EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, string file, string why);
}
