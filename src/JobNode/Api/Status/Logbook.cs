using Google.Protobuf;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Api.Status;

/// <summary>The last events of the cluster, and how busy it was in each minute of the last day. Every node has one, and completes
/// it with the leader's.</summary>
internal sealed partial class Logbook
{
    public const int EventsMax = 500;
    public const int MinutesMax = 24 * 60;

    private const int ClockDifferenceMaxMs = 15_000;
    private const string LostKind = "lost";

    private readonly string _file;
    private readonly TimeProvider _time;
    private readonly ILogger<Logbook> _logger;

    /// <summary>Guards the fields below. Nothing else is locked under it.</summary>
    private readonly Lock _gate = new();
    private readonly SortedDictionary<long, PastMinute> _minutes = [];
    private List<PastEvent> _events = [];
    private volatile int _changes;
    private bool _hasFailed;

    public Logbook(DataFolder folder, TimeProvider time, ILogger<Logbook> logger)
    {
        (_file, _time, _logger) = (folder.Logbook, time, logger);
        try
        {
            if (File.Exists(_file))
            {
                Add(LogbookPages.Parser.ParseFrom(File.ReadAllBytes(_file)));
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            LogDamage(logger, _file, error.Message);
        }
    }

    /// <summary>Increases with each change.</summary>
    public int Changes => _changes;

    /// <summary>Adds what is new in these pages.</summary>
    public void Add(LogbookPages pages)
    {
        // A clock that is wrong, or a damaged file, must not push out everything else.
        long now = _time.GetUtcNow().ToUnixTimeMilliseconds() / 60_000;
        bool IsPast(long minute) => minute > 0 && minute < now + 60;
        lock (_gate)
        {
            List<PastEvent> events = Merge(_events.Concat(pages.Events.Where(happened => IsPast(happened.TimeMs / 60_000))));
            bool isNews = !events.SequenceEqual(_events);
            _events = events;
            foreach (PastMinute minute in pages.Minutes.Where(
                minute => IsPast(minute.Minute) && double.IsFinite(minute.Rate)))
            {
                // A node that ran alone at that time knows less.
                if (!_minutes.TryGetValue(minute.Minute, out PastMinute? known) || minute.Nodes > known.Nodes)
                {
                    _minutes[minute.Minute] = minute;
                    isNews = true;
                }
            }

            foreach (long old in _minutes.Keys.TakeWhile(minute => minute <= now - MinutesMax).ToArray())
            {
                _minutes.Remove(old);
            }

            _changes += isNews ? 1 : 0;
        }
    }

    /// <summary>Returns what has happened since this time, the oldest first.</summary>
    public LogbookPages Read(long sinceMs = 0)
    {
        lock (_gate)
        {
            return new LogbookPages
            {
                Events = { _events.Where(happened => happened.TimeMs >= sinceMs) },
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
    private static List<PastEvent> Merge(IEnumerable<PastEvent> events)
    {
        var last = new Dictionary<string, string>();
        var told = new Dictionary<(string Topic, string News), PastEvent>();
        var news = new List<PastEvent>();
        foreach (PastEvent happened in events.Distinct().OrderBy(happened => happened.TimeMs))
        {
            // Some may not know the name of a silent node, only its address.
            string text = happened.Kind == LostKind ? LostKind : happened.Text;
            bool isCopy = told.TryGetValue((happened.Topic, text), out PastEvent? before)
                && before.SeenBy != happened.SeenBy
                && happened.TimeMs - before.TimeMs < ClockDifferenceMaxMs;
            if (happened.Topic.Length == 0 || (last.GetValueOrDefault(happened.Topic) != text && !isCopy))
            {
                last[happened.Topic] = text;
                told[(happened.Topic, text)] = happened;
                news.Add(happened);
            }
        }

        return news[Math.Max(0, news.Count - EventsMax)..];
    }

    [LoggerMessage(1, LogLevel.Warning, "The logbook {File} cannot be read, so a new one begins: {Why}", EventName = "LogDamage")]
    private static partial void LogDamage(ILogger logger, string file, string why);

    [LoggerMessage(2, LogLevel.Warning, "The logbook {File} cannot be written: {Why} Jobs are not affected.",
        EventName = "LogFailure")]
    private static partial void LogFailure(ILogger logger, string file, string why);
}
