using JobNode.Api.Status;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Hosting;
using Microsoft.Extensions.Time.Testing;
using Xunit.Abstractions;

namespace JobNode.Tests.Api;

public sealed class EventHistoryTests(ITestOutputHelper output) : IDisposable
{
    private const long MinuteMs = 60_000;

    private readonly FakeTimeProvider _time = new(new DateTimeOffset(2026, 12, 21, 8, 0, 0, TimeSpan.Zero));
    private readonly RecordedLog _log = new();
    private readonly DataDirectory _folder = new(Directory.CreateTempSubdirectory("jobnode").FullName);

    private long NowMs => _time.GetUtcNow().ToUnixTimeMilliseconds();

    public void Dispose()
    {
        _folder.Dispose();
        Directory.Delete(_folder.Root, recursive: true);
    }

    [Fact]
    public void What_several_nodes_saw_is_told_once()
    {
        EventHistory addresses = Open();
        Add(addresses, Event(0, "c", "c does not answer", by: "a"), Event(9, "c", "c is back", by: "a"));
        Add(addresses, Event(1, "c", "c does not answer", by: "b"), Event(10, "c", "c is back", by: "b"));
        Add(addresses, Event(20, "c", "c does not answer", by: "b"));

        Assert.Equal(["c does not answer", "c is back", "c does not answer"], TextsOf(addresses));
        Assert.Equal(["a", "a", "b"], addresses.Read().Events.Select(happened => happened.SeenBy));
    }

    [Fact]
    public void What_several_nodes_saw_is_told_once_even_if_their_clocks_differ()
    {
        EventHistory addresses = Open();
        foreach ((string node, int behind) in new[] { ("a", 0), ("b", 6), ("c", 12) })
        {
            Add(addresses, Event(behind, "d", "d does not answer", by: node), Event(behind + 4, "d", "d is back", by: node));
        }

        Assert.Equal(["d does not answer", "d is back"], TextsOf(addresses));
    }

    [Fact]
    public void What_somebody_does_twice_is_told_twice_however_often_it_is_copied()
    {
        EventHistory addresses = Open();
        Add(addresses, Event(0, "", "alice started a backup"), Event(5, "", "alice started a backup"));
        int changes = addresses.Version;

        addresses.Add(addresses.Read());

        Assert.Equal(2, addresses.Read().Events.Count);
        Assert.Equal(changes, addresses.Version);
    }

    [Fact]
    public void It_keeps_the_last_500_events_and_a_day_of_minutes()
    {
        EventHistory addresses = Open();
        for (int i = 0; i < 2000; i++)
        {
            _time.Advance(TimeSpan.FromMinutes(1));
            addresses.Add(new EventHistoryData
            {
                Events = { Event(0, "", $"event {i}") },
                Minutes = { new HistoryMinute { Minute = NowMs / MinuteMs, Nodes = 100 } },
            });
        }

        Assert.Equal(Enumerable.Range(1500, 500).Select(i => $"event {i}"), TextsOf(addresses));
        Assert.Equal(1440, addresses.Read().Minutes.Count);
        Assert.Equal(NowMs / MinuteMs, addresses.Read().Minutes[^1].Minute);
    }

    [Fact]
    public void A_full_one_takes_less_than_200_KB_on_disk_and_1_MB_of_memory()
    {
        var pages = new EventHistoryData();
        for (int i = 0; i < 1440; i++)
        {
            // With 100 busy nodes and 20 million jobs.
            pages.Minutes.Add(new HistoryMinute
            {
                Minute = (NowMs / MinuteMs) - i,
                Pending = 20_000_000,
                Running = 25_600,
                Completed = 1_000_000,
                Rate = 1.6e9 + i,
                Nodes = 100,
            });
            pages.Events.Add(new HistoryEvent
            {
                TimeMs = NowMs - (i * MinuteMs),
                Kind = "returned",
                Node = $"{i:x16}",
                Text = $"node-{i % 100}.eu-central-1.example.org:5000 is back",
                SeenBy = "node-1.eu-central-1.example.org:5000",
                Topic = $"{i:x16}",
            });
        }

        EventHistory addresses = Open();
        addresses.Add(pages);
        addresses.Save();
        byte[] bytes = File.ReadAllBytes(_folder.EventHistory);
        long before = GC.GetAllocatedBytesForCurrentThread();
        pages = EventHistoryData.Parser.ParseFrom(bytes);
        long memory = GC.GetAllocatedBytesForCurrentThread() - before;

        output.WriteLine($"{bytes.Length} bytes on disk, {memory} bytes of memory");
        Assert.Equal((500, 1440), (pages.Events.Count, pages.Minutes.Count));
        Assert.InRange(bytes.Length, 1, 200_000);
        Assert.InRange(memory, 1, 1_000_000);
    }

    [Fact]
    public void It_survives_a_restart()
    {
        EventHistory addresses = Open();
        Add(addresses, Event(0, "", "a has started"));
        addresses.Add(new EventHistoryData { Minutes = { new HistoryMinute { Minute = NowMs / MinuteMs, Pending = 7, Nodes = 3 } } });
        addresses.Save();

        Assert.Equal(addresses.Read(), Open().Read());
        Assert.Empty(_log.Lines);
    }

    [Theory]
    [InlineData("")]
    [InlineData("\0\0\0\0\0\0\0\0")]
    [InlineData("\n\u007fnot a logbook")]
    public void A_damaged_file_is_reported_and_a_new_one_begins(string damage)
    {
        File.WriteAllText(_folder.EventHistory, damage);
        EventHistory addresses = Open();
        Add(addresses, Event(0, "", "a has started"));
        addresses.Save();

        Assert.Equal(damage.Length == 0 ? 0 : 1, _log.Lines.Count);
        Assert.Equal(["a has started"], TextsOf(Open()));
    }

    [Fact]
    public void A_file_that_cannot_be_written_is_reported_once_and_stops_nothing()
    {
        Directory.CreateDirectory(Path.Combine(_folder.EventHistory, "in the way"));
        EventHistory addresses = Open();
        addresses.Save();
        addresses.Save();

        Assert.Single(_log.Lines, line => line.Contains("cannot be written", StringComparison.Ordinal));
    }

    [Fact]
    public void A_wrong_clock_pushes_nothing_out()
    {
        EventHistory addresses = Open();
        Add(addresses, Event(0, "", "a has started"), Event(1_000_000, "", "from the future"));
        addresses.Add(new EventHistoryData
        {
            Events = { new HistoryEvent { TimeMs = long.MaxValue }, new HistoryEvent { TimeMs = -1 } },
            Minutes = { new HistoryMinute { Minute = long.MaxValue }, new HistoryMinute { Minute = 1, Rate = double.NaN } },
        });

        Assert.Equal(["a has started"], TextsOf(addresses));
        Assert.Empty(addresses.Read().Minutes);
    }

    private static void Add(EventHistory addresses, params HistoryEvent[] events) => addresses.Add(new EventHistoryData { Events = { events } });

    private static IEnumerable<string> TextsOf(EventHistory addresses) => addresses.Read().Events.Select(happened => happened.Text);

    private EventHistory Open() => new(_folder, _time, _log.For<EventHistory>());

    private HistoryEvent Event(int seconds, string topic, string text, string by = "a") =>
        new() { TimeMs = NowMs + (seconds * 1000), Topic = topic, Text = text, SeenBy = by };
}
