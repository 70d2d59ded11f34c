using System.Globalization;
using System.Text;

namespace JobNode.Bench;

/// <summary>Measures one side: starts its servers in the directory, and records named figures, some more than once.</summary>
internal delegate Task Workload(string target, string directory, Action<string, double> emit);

/// <summary>
/// Measures several sides in turns, so that disturbances affect all of them, and creates a table of the results. Every
/// measurement starts with new servers.
/// </summary>
internal sealed class Experiment(int rounds, string directory, params IReadOnlyList<string> targets)
{
    private const int MinSamplesForP99 = 20;

    private readonly Dictionary<(string Name, string Side), SortedDictionary<int, List<double>>> _samples = [];

    public async Task RunAsync(Workload workload)
    {
        for (int round = 0; round < rounds; round++)
        {
            foreach (string target in round % 2 == 0 ? targets : targets.Reverse())
            {
                await RunAsync(workload, target, round);
            }
        }
    }

    /// <summary>
    /// Returns a Markdown table with medians, and the lowest and highest values in brackets; also the 99th percentile, if there
    /// are many values. The first side is divided by each other one in each round: in another column if there are two sides, and
    /// in rows below the figures if there are more. Rows are grouped by their name up to the first comma.
    /// </summary>
    public string ToTable()
    {
        string[] names =
        [
            .. _samples.Keys.Select(key => key.Name).Distinct().GroupBy(name => name.Split(',')[0]).SelectMany(group => group),
        ];
        bool isPair = targets.Count == 2;
        var table = new StringBuilder();
        AppendRow(["", .. targets, .. isPair ? [$"{targets[0]} / {targets[1]}"] : Array.Empty<string>()]);
        AppendRow(Enumerable.Repeat("---", targets.Count + (isPair ? 2 : 1)));
        foreach (string name in names)
        {
            IEnumerable<string> cells = targets.Select(target => Describe(SamplesOf(name, target).Values.SelectMany(all => all)));
            AppendRow([name, .. cells, .. isPair ? [DescribeRatio(name, targets[1])] : Array.Empty<string>()]);
        }

        if (targets.Count > 2)
        {
            AppendRow([$"**{targets[0]} divided by each**", .. targets.Select(_ => "")]);
            foreach (string name in names)
            {
                AppendRow([name, "1", .. targets.Skip(1).Select(target => DescribeRatio(name, target))]);
            }
        }

        return table.ToString();

        void AppendRow(IEnumerable<string> texts) => table.AppendLine($"| {string.Join(" | ", texts)} |");
    }

    private SortedDictionary<int, List<double>> SamplesOf(string name, string target) =>
        _samples.GetValueOrDefault((name, target)) ?? [];

    /// <summary>Describes the ratios of the first side to another one in the rounds that both have finished.</summary>
    private string DescribeRatio(string name, string target)
    {
        SortedDictionary<int, List<double>> first = SamplesOf(name, targets[0]);
        SortedDictionary<int, List<double>> other = SamplesOf(name, target);
        return Describe(first.Keys
            .Intersect(other.Keys)
            .Select(round => Median(first[round]) / Median(other[round]))
            .Where(double.IsFinite));
    }

    private async Task RunAsync(Workload workload, string target, int round)
    {
        string runDir = Path.Combine(directory, $"{target}-{workload.Method.Name}-{round}");
        Directory.CreateDirectory(runDir);
        try
        {
            await workload(target, runDir, Emit);
            ServerProcess.KillAll();
            Directory.Delete(runDir, recursive: true);
        }
        catch (Exception error)
        {
            // Continue, because the other benchmarks are still useful.
            Console.WriteLine($"{target}: {workload.Method.Name}: {error.Message} The servers' logs are in {runDir}.");
            ServerProcess.KillAll();
        }

        void Emit(string name, double value)
        {
            if (!_samples.TryGetValue((name, target), out SortedDictionary<int, List<double>>? rounds))
            {
                _samples.Add((name, target), rounds = []);
            }

            rounds.TryAdd(round, []);
            rounds[round].Add(value);
            Console.WriteLine($"{round + 1}  {target,-12} {name,-70} {Format(value)}");
        }
    }

    private static double Median(IEnumerable<double> values) => LoadDriver.Quantile([.. values.Order()], 0.5);

    private static string Describe(IEnumerable<double> values)
    {
        double[] sorted = [.. values.Order()];
        return sorted.Length switch
        {
            0 => "-",
            1 => Format(sorted[0]),
            _ => $"{Format(Median(sorted))} ({Format(sorted[0])} to {Format(sorted[^1])})",
        } + (sorted.Length < MinSamplesForP99 ? "" : $", p99 {Format(LoadDriver.Quantile(sorted, 0.99))}");
    }

    /// <summary>Rounds to about three digits, since more would not be reproducible.</summary>
    private static string Format(double value) => value switch
    {
        >= 1e6 => (value / 1e6).ToString("0.0", CultureInfo.InvariantCulture) + " M",
        >= 100 => value.ToString("N0", CultureInfo.InvariantCulture),
        >= 10 => value.ToString("0.0", CultureInfo.InvariantCulture),
        > 0 and < 0.1 => value.ToString("0.000", CultureInfo.InvariantCulture),
        _ => value.ToString("0.00", CultureInfo.InvariantCulture),
    };
}
