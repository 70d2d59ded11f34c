using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Api.Status;

/// <summary>The last events of the cluster, and how busy it was in each minute of the last day. Every node has one, and completes
/// it with the leader's.</summary>
internal sealed partial class EventHistory
{
    public const int MaxEvents = 500;
    public const int MaxMinutes = 24 * 60;

    private const int MaxClockSkewMs = 15_000;
    private const string LostKind = "lost";

    private readonly string _file;
    private readonly TimeProvider _time;
    private readonly ILogger<EventHistory> _logger;

    /// <summary>Guards the fields below. Nothing else is locked under it.</summary>
    private readonly Lock _lock = new();
    private readonly SortedDictionary<long, HistoryMinute> _minutes = [];
    private List<HistoryEvent> _events = [];
    private volatile int _version;
    private bool _hasFailed;

    public EventHistory(DataDirectory directory, TimeProvider time, ILogger<EventHistory> logger)
    {
        (_file, _time, _logger) = (directory.EventHistory, time, logger);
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

    /// <summary>Increases with each change.</summary>
    public int Version => _version;

    /// <summary>Adds what is new in these pages.</summary>
    public void Add(EventHistoryData data)
    {
        // A clock that is wrong, or a damaged file, must not push out everything else.
        long now = _time.GetUtcNow().ToUnixTimeMilliseconds() / 60_000;
        bool IsPast(long minute) => minute > 0 && minute < now + 60;
        lock (_lock)
        {
            List<HistoryEvent> events = Merge(_events.Concat(data.Events.Where(entry => IsPast(entry.TimeMs / 60_000))));
            bool hasChanged = !events.SequenceEqual(_events);
            _events = events;
            foreach (HistoryMinute minute in data.Minutes.Where(
                minute => IsPast(minute.Minute) && double.IsFinite(minute.Rate)))
            {
                // A node that ran alone at that time knows less.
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

            _version += hasChanged ? 1 : 0;
        }
    }

    /// <summary>Returns what has happened since this time, the oldest first.</summary>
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

    /// <summary>Writes the file. The node works without it, so a failure is only logged, and once.</summary>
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
    /// Several nodes see the same event, and a node that starts sees again what others have long known. So on each topic, only a
    /// text that differs from the last one is kept. If clocks differ, the copies mix with later events, so another node's text is
    /// not news for some seconds either.
    /// </summary>
    private static List<HistoryEvent> Merge(IEnumerable<HistoryEvent> events)
    {
        var last = new Dictionary<string, string>();
        var seen = new Dictionary<(string Topic, string Text), HistoryEvent>();
        var merged = new List<HistoryEvent>();
        foreach (HistoryEvent entry in events.Distinct().OrderBy(entry => entry.TimeMs))
        {
            // Some may not know the name of a silent node, only its address.
            string text = entry.Kind == LostKind ? LostKind : entry.Text;
            bool isDuplicate = seen.TryGetValue((entry.Topic, text), out HistoryEvent? before)
                && before.SeenBy != entry.SeenBy
                && entry.TimeMs - before.TimeMs < MaxClockSkewMs;
            if (entry.Topic.Length == 0 || (last.GetValueOrDefault(entry.Topic) != text && !isDuplicate))
            {
                last[entry.Topic] = text;
                seen[(entry.Topic, text)] = entry;
                merged.Add(entry);
            }
        }

        return merged[Math.Max(0, merged.Count - MaxEvents)..];
    }

    [LoggerMessage(1, LogLevel.Warning, "The logbook {File} cannot be read, so a new one begins: {Why}", EventName = "LogDamage")]
    private static partial void LogDamage(ILogger logger, string file, string why);

    [LoggerMessage(2, LogLevel.Warning, "The logbook {File} cannot be written: {Why} Jobs are not affected.",
        EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, string file, string why);
}
