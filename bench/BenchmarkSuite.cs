using JobNode.Bench.Micro;
using JobNode.Bench.Peers;

namespace JobNode.Bench;

/// <summary>Runs the benchmarks and writes the results.</summary>
internal static class BenchmarkSuite
{
    private const string HeadingPrefix = "\n## ";

    private const string EndToEndTitle = "Whole jobs, compared with the stack of the earlier designs";
    private const string OrderTitle = "Mean time to a result, compared with the optimal order";
    private const string MultiBufferTitle = "Chains and uploads on one core, compared with ipsec-mb and OpenSSL";

    private const string Introduction = """
        # Measurements

        Written by `make bench`. All sides take turns in each round. Compare only figures from the same run: absolute
        values depend on what else the machine is doing, ratios hardly do. Leaders are killed several times in each round,
        and the figures are those of all kills.
        """;

    /// <summary>The sections about the job that jobnode is for come first, and the others follow alphabetically.</summary>
    private static readonly string[] LeadingTitles = [EndToEndTitle, OrderTitle, MultiBufferTitle];

    /// <param name="binary">The binary to measure.</param>
    /// <param name="versus">A binary to compare it with, or null.</param>
    /// <param name="peer">The command that starts another job server, or null.</param>
    /// <param name="isQuick">Whether to check only that the benchmarks work.</param>
    /// <param name="only">Names of the benchmarks to run; empty for all.</param>
    /// <param name="kills">How many leaders to kill in each round, or null for the usual number.</param>
    /// <param name="rounds">How many times to measure everything, or null for the usual number.</param>
    /// <param name="page">The Markdown file to write.</param>
    public static async Task RunAsync(
        string binary, string? versus, string? peer, bool isQuick, string[] only, int? kills, int? rounds, string page)
    {
        BenchProfile profile = isQuick ? BenchProfile.Quick : BenchProfile.Full;
        profile = profile with { Kills = kills ?? profile.Kills, Rounds = rounds ?? profile.Rounds };

        // Not in the system's temporary directory, which may be in memory, where fsync costs nothing.
        string directory = Directory.CreateDirectory("artifacts/bench").FullName;
        Directory.Delete(directory, recursive: true);
        string description = await Machine.DescribeAsync(profile);

        var binaries = new Dictionary<string, string> { ["this build"] = binary };
        if (versus is not null)
        {
            binaries.Add("the other", versus);
            description += $"\nThe other is jobnode {await Machine.RunAsync(versus, "--version")}.";
        }

        // Parts that are not measured now stay as they are.
        var parts = new SortedDictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach (string part in (File.Exists(page) ? await File.ReadAllTextAsync(page) : "").Split(HeadingPrefix).Skip(1))
        {
            parts[part.Split('\n')[0]] = part;
        }

        foreach ((string name, Workload workload) in new ClusterBenchmarks(binaries, profile).Workloads.Where(item => IsSelected(item.Key)))
        {
            var experiment = new Experiment(profile.Rounds, directory, [.. binaries.Keys]);
            await experiment.RunAsync(workload);
            AddSection(name, $"jobnode: {name}", experiment.ToTable());
        }

        if (IsSelected("hash"))
        {
            string table = await Machine.RunAsync(binary, "bench", "hash");
            AddSection("hash", "SHA-512 on one core, compared with OpenSSL", $"```\n{table}\n```");
        }

        if (IsSelected("peers"))
        {
            AddSection("peers", "Queues of small durable messages", await PeerComparison.RunAsync(binary, profile, directory));
        }

        if (IsSelected("whole"))
        {
            AddSection("whole", EndToEndTitle, await EndToEndJobs.RunAsync(binaries, peer, profile, directory));
        }

        if (IsSelected("order"))
        {
            AddSection("order", OrderTitle, await ResultOrder.RunAsync(binaries, profile, directory));
        }

        if (IsSelected("multibuffer"))
        {
            AddSection("multibuffer", MultiBufferTitle, await MultiBuffer.RunAsync(binary, profile, directory));
        }

        if (IsSelected("estimates"))
        {
            AddSection("estimates", "Estimates", await EtaAccuracy.RunAsync(isQuick));
        }

        if (IsSelected("micro"))
        {
            AddSection("micro", "Parts", await Task.Run(() => MicroBenchmarks.Run(isQuick, directory)));
        }

        IEnumerable<string> sections = LeadingTitles.Where(parts.ContainsKey).Union(parts.Keys).Select(title => parts[title]);

        // Tables for the terminal have spaces at the end of their lines.
        string text = string.Join(HeadingPrefix, sections.Select(part => part.Trim() + "\n").Prepend(Introduction + "\n")).Trim();
        await File.WriteAllLinesAsync(page, text.Split('\n').Select(line => line.TrimEnd()));
        Console.WriteLine($"\n{text}\nbench: wrote {page}");

        bool IsSelected(string workload) => only.Length == 0 || only.Contains(workload);

        void AddSection(string name, string title, string part) =>
            parts[title] = $"{title}\n\nCommand: `make bench ONLY={name}`.\n{description}\n\n{part}";
    }
}
