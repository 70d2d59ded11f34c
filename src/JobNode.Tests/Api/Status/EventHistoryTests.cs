using JobNode.Api.Status;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Api.Status;

public sealed class EventHistoryTests(ITestOutputHelper output) : IDisposable
{
    private const long MinuteMs = 60_000;

    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 12, 21, 8, 0, 0, TimeSpan.Zero));
    private readonly FakeLogCollector _log = new();
    private readonly DataDirectory _directory = new(Directory.CreateTempSubdirectory("jobnode").FullName);

    private long NowMs => _time.GetUtcNow().ToUnixTimeMilliseconds();

    public void Dispose()
    {
        _directory.Dispose();
        Directory.Delete(_directory.Root, recursive: true);
    }

    [Fact]
    public void An_event_observed_by_several_nodes_is_recorded_once()
    {
        EventHistory history = Open();
        Add(history, Event(0, "c", "c is unreachable", by: "a"), Event(9, "c", "c is back", by: "a"));
        Add(history, Event(1, "c", "c is unreachable", by: "b"), Event(10, "c", "c is back", by: "b"));
        Add(history, Event(20, "c", "c is unreachable", by: "b"));

        Assert.Equal(["c is unreachable", "c is back", "c is unreachable"], TextsOf(history));
        Assert.Equal(["a", "a", "b"], history.Read().Events.Select(entry => entry.SeenBy));
    }

    [Fact]
    public void A_flood_of_requests_displaces_only_older_requests()
    {
        EventHistory history = Open();
        HistoryEvent[] flood =
            [.. Enumerable.Range(1, 600).Select(i => new HistoryEvent(Event(i, "", $"pause {i}")) { Kind = "request" })];
        Add(history, Event(0, "c", "c is unreachable"));
        Add(history, flood);
        int version = history.Version;
        Add(history, flood);

        Assert.Equal(
            ["c is unreachable", .. flood.TakeLast(EventHistory.MaxEvents - 1).Select(entry => entry.Text)], TextsOf(history));
        Assert.Equal(version, history.Version);
    }

    [Fact]
    public void An_event_that_no_node_would_write_is_too_large_to_keep()
    {
        EventHistory history = Open();
        Add(history, Event(0, "", new string('a', 9_000)), Event(1, "", "b", by: new string('a', 100_000)));

        Assert.Equal(9_000, Assert.Single(TextsOf(history)).Length);
    }

    [Fact]
    public void A_verdict_is_recorded_once_although_the_nodes_word_its_findings_differently()
    {
        EventHistory history = Open();
        Add(history, Event(0, "verdict", "Status: Needs attention. c is 8 behind.", by: "a"));
        Add(history, Event(1, "verdict", "Status: Needs attention. c is 9 behind.", by: "b"));
        Add(history, Event(30, "verdict", "Status: All is well.", by: "b"));

        Assert.Equal(["Status: Needs attention. c is 8 behind.", "Status: All is well."], TextsOf(history));
    }

    [Fact]
    public void An_event_observed_by_several_nodes_is_recorded_once_despite_clock_skew()
    {
        EventHistory history = Open();
        foreach ((string node, int skew) in new[] { ("a", 0), ("b", 6), ("c", 12) })
        {
            Add(history, Event(skew, "d", "d is unreachable", by: node), Event(skew + 4, "d", "d is back", by: node));
        }

        Assert.Equal(["d is unreachable", "d is back"], TextsOf(history));
    }

    [Fact]
    public void A_repeated_action_is_recorded_twice_however_often_it_is_synced()
    {
        EventHistory history = Open();
        Add(history, Event(0, "", "alice started a backup"), Event(5, "", "alice started a backup"));
        int version = history.Version;

        history.Add(history.Read());

        Assert.Equal(2, history.Read().Events.Count);
        Assert.Equal(version, history.Version);
    }

    [Fact]
    [SystemTest]
    public void It_keeps_the_last_500_events_and_a_day_of_minutes()
    {
        EventHistory history = Open();
        for (int i = 0; i < 2000; i++)
        {
            _time.Advance(TimeSpan.FromMinutes(1));
            history.Add(new EventHistoryData
            {
                Events = { Event(0, "", $"event {i}") },
                Minutes = { new HistoryMinute { Minute = NowMs / MinuteMs, Nodes = 100 } },
            });
        }

        Assert.Equal(Enumerable.Range(1500, 500).Select(i => $"event {i}"), TextsOf(history));
        Assert.Equal(1440, history.Read().Minutes.Count);
        Assert.Equal(NowMs / MinuteMs, history.Read().Minutes[^1].Minute);
    }

    [Fact]
    public void A_full_history_takes_less_than_200_KB_on_disk_and_1_MB_of_memory()
    {
        var data = new EventHistoryData();
        for (int i = 0; i < 1440; i++)
        {
            // With 100 busy nodes and 20 million jobs.
            data.Minutes.Add(new HistoryMinute
            {
                Minute = (NowMs / MinuteMs) - i,
                Pending = 20_000_000,
                Running = 25_600,
                Completed = 1_000_000,
                Rate = 1.6e9 + i,
                Nodes = 100,
            });
            data.Events.Add(new HistoryEvent
            {
                TimeMs = NowMs - (i * MinuteMs),
                Kind = "returned",
                Node = $"{i:x16}",
                Text = $"node-{i % 100}.eu-central-1.example.org:5000 is back",
                SeenBy = "node-1.eu-central-1.example.org:5000",
                Topic = $"{i:x16}",
            });
        }

        EventHistory history = Open();
        history.Add(data);
        history.Save();
        byte[] bytes = File.ReadAllBytes(_directory.EventHistory);
        long before = GC.GetAllocatedBytesForCurrentThread();
        data = EventHistoryData.Parser.ParseFrom(bytes);
        long memory = GC.GetAllocatedBytesForCurrentThread() - before;

        output.WriteLine($"{bytes.Length} bytes on disk, {memory} bytes of memory");
        Assert.Equal((500, 1440), (data.Events.Count, data.Minutes.Count));
        Assert.InRange(bytes.Length, 1, 200_000);
        Assert.InRange(memory, 1, 1_000_000);
    }

    [Fact]
    public void It_survives_a_restart()
    {
        EventHistory history = Open();
        Add(history, Event(0, "", "a has started"));
        history.Add(new EventHistoryData
        {
            Minutes = { new HistoryMinute { Minute = NowMs / MinuteMs, Pending = 7, Nodes = 3 } },
        });
        history.Save();

        Assert.Equal(history.Read(), Open().Read());
        Assert.Empty(_log.Lines);
    }

    [Theory]
    [InlineData("")]
    [InlineData("\0\0\0\0\0\0\0\0")]
    [InlineData("\n\u007fnot a history")]
    public void A_corrupt_file_is_reported_and_replaced(string content)
    {
        File.WriteAllText(_directory.EventHistory, content);
        EventHistory history = Open();
        Add(history, Event(0, "", "a has started"));
        history.Save();

        Assert.Equal(content.Length == 0 ? 0 : 1, _log.Lines.Length);
        Assert.Equal(["a has started"], TextsOf(Open()));
    }

    [Fact]
    public void A_write_failure_is_logged_once_and_is_not_fatal()
    {
        Directory.CreateDirectory(Path.Combine(_directory.EventHistory, "in the way"));
        EventHistory history = Open();
        history.Save();
        history.Save();

        Assert.Single(_log.Lines, line => line.Contains("cannot be written", StringComparison.Ordinal));
    }

    [Fact]
    public void Implausible_timestamps_evict_nothing()
    {
        EventHistory history = Open();
        Add(history, Event(0, "", "a has started"), Event(1_000_000, "", "from the future"));
        history.Add(new EventHistoryData
        {
            Events = { new HistoryEvent { TimeMs = long.MaxValue }, new HistoryEvent { TimeMs = -1 } },
            Minutes = { new HistoryMinute { Minute = long.MaxValue }, new HistoryMinute { Minute = 1, Rate = double.NaN } },
        });

        Assert.Equal(["a has started"], TextsOf(history));
        Assert.Empty(history.Read().Minutes);
    }

    private static void Add(EventHistory history, params HistoryEvent[] events) =>
        history.Add(new EventHistoryData { Events = { events } });

    private static IEnumerable<string> TextsOf(EventHistory history) => history.Read().Events.Select(entry => entry.Text);

    private EventHistory Open() => new(_directory, _time, _log.For<EventHistory>());

    private HistoryEvent Event(int seconds, string topic, string text, string by = "a") =>
        new() { TimeMs = NowMs + (seconds * 1000), Topic = topic, Text = text, SeenBy = by };
}
