using System.Diagnostics;
using System.Text;

namespace JobNode.Chaos;

internal enum Anomaly
{
    /// <summary>An acknowledged job disappeared or never finished.</summary>
    Lost = 0,

    /// <summary>One key created two jobs, or two consumers held the same result.</summary>
    Doubled = 1,

    /// <summary>A result does not match the expected digest.</summary>
    Wrong = 2,

    /// <summary>Diverging voter states, stale reads, crashes, or a cluster that does not recover.</summary>
    Other = 3,
}

/// <summary>Logs a run's events to the console and to run.log, and prints a summary at the end.</summary>
internal sealed class Report : IDisposable
{
    private const int MaxLoggedAnomalies = 20;

    private readonly string _title;
    private readonly StreamWriter _log;
    private readonly Lock _lock = new();
    private readonly long _startedAt = Stopwatch.GetTimestamp();
    private readonly int[] _anomalies = new int[Enum.GetValues<Anomaly>().Length];
    private readonly SortedDictionary<string, int> _counts = new(StringComparer.Ordinal);

    /// <param name="outputDir">The run's output directory. Existing contents are deleted.</param>
    /// <param name="title">The first line of the summary.</param>
    public Report(string outputDir, string title)
    {
        (OutputDir, _title) = (outputDir, title);
        if (Directory.Exists(OutputDir))
        {
            Directory.Delete(OutputDir, recursive: true);
        }

        Directory.CreateDirectory(OutputDir);
        _log = new StreamWriter(Path.Join(OutputDir, "run.log")) { AutoFlush = true };
    }

    public string OutputDir { get; }

    public bool IsClean => _anomalies.Sum() == 0;

    /// <summary>How many times the states of all voters were compared and found equal.</summary>
    public int StatesCompared { get; set; }

    /// <summary>Times from killing a leader to the next accepted job.</summary>
    public List<TimeSpan> Failovers { get; } = [];

    public void Log(string message)
    {
        lock (_lock)
        {
            string line = $"chaos {Stopwatch.GetElapsedTime(_startedAt).TotalSeconds,7:F1} s  {message}";
            Console.WriteLine(line);
            _log.WriteLine(line);
        }
    }

    /// <summary>Records an anomaly. Logs only the first few of each kind, because a single bug can cause millions.</summary>
    public void Fail(Anomaly kind, string message)
    {
        lock (_lock)
        {
            if (++_anomalies[(int)kind] <= MaxLoggedAnomalies)
            {
                Log($"FOUND ({kind}): {message}");
            }
        }
    }

    public void Count(string name, int delta = 1)
    {
        lock (_lock)
        {
            _counts[name] = _counts.GetValueOrDefault(name) + delta;
        }
    }

    public int CountOf(string name)
    {
        lock (_lock)
        {
            return _counts.GetValueOrDefault(name);
        }
    }

    /// <summary>Prints the summary and writes it to summary.txt.</summary>
    public void Summarize()
    {
        var text = new StringBuilder();
        text.AppendLine($"{_title}, {Stopwatch.GetElapsedTime(_startedAt).TotalMinutes:F1} minutes");
        lock (_lock)
        {
            // Clients may still be counting.
            foreach ((string name, int count) in _counts)
            {
                text.AppendLine($"  {name}: {count}");
            }
        }

        text.AppendLine($"  states of all voters compared: {StatesCompared}");
        TimeSpan[] times = [.. Failovers.Order()];
        if (times.Length > 0)
        {
            text.AppendLine($"leader killed {times.Length} times; next job accepted after (ms): "
                + $"p50 {Quantile(0.5)}, p99 {Quantile(0.99)}, max {Quantile(1)}");
        }

        text.AppendLine($"acknowledged jobs lost {_anomalies[0]}, doubled {_anomalies[1]}, wrong {_anomalies[2]}; "
            + $"other findings {_anomalies[3]}");
        File.WriteAllText(Path.Join(OutputDir, "summary.txt"), text.ToString());
        Console.WriteLine();
        Console.Write(text);

        string Quantile(double fraction) => $"{times[(int)Math.Ceiling(fraction * times.Length) - 1].TotalMilliseconds:F0}";
    }

    public void Dispose() => _log.Dispose();
}
