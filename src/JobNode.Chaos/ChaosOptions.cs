namespace JobNode.Chaos;

/// <summary>The settings of <c>make chaos</c>.</summary>
/// <param name="Binary">The jobnode binary to test.</param>
/// <param name="Shim">The library preloaded into it to inject disk and clock faults.</param>
/// <param name="ResultsDir">Parent directory for the results of this run.</param>
/// <param name="Duration">How long to inject faults.</param>
/// <param name="Seed">Seeds the choice of faults.</param>
/// <param name="Nodes">Number of nodes.</param>
/// <param name="Voters">Target number of voters.</param>
/// <param name="Faults">Names of the faults to use; empty for all.</param>
/// <param name="UpgradeFrom">The binary from which to upgrade instead of injecting faults, or null.</param>
internal sealed record ChaosOptions(
    string Binary, string Shim, string ResultsDir, TimeSpan Duration, int Seed, int Nodes, int Voters,
    IReadOnlyList<string> Faults, string? UpgradeFrom)
{
    /// <summary>Whether another program keeps the disks nearly full during an upgrade.</summary>
    public bool HasFullDisks { get; init; }

    /// <exception cref="FormatException">The arguments are invalid; the message says why.</exception>
    public static ChaosOptions Parse(string[] args)
    {
        if (args is not [var binary, var shim, var results, var seconds, var seed, var nodes, var voters, var faults, ..])
        {
            throw new FormatException(
                "usage: jobnode-chaos BINARY SHIM RESULTS SECONDS SEED NODES VOTERS FAULTS [EARLIER [full-disks]] "
                + "(see scripts/chaos.sh)");
        }

        string[] names = faults == "all" ? [] : faults.Split(',', StringSplitOptions.RemoveEmptyEntries);
        string[] known = [.. Chaos.Faults.All.Select(fault => fault.Name)];
        if (names.Except(known).FirstOrDefault() is { } unknown)
        {
            throw new FormatException($"unknown fault '{unknown}'; choose from {string.Join(',', known)}");
        }

        int count = int.Parse(nodes);
        if (count is < 3 or > 9)
        {
            throw new FormatException("NODES must be from 3 to 9.");
        }

        if (Chaos.Faults.All.FirstOrDefault(fault => names.Contains(fault.Name) && fault.MinNodes > count) is { } large)
        {
            throw new FormatException($"the fault '{large.Name}' needs NODES={large.MinNodes} or more.");
        }

        return new ChaosOptions(
            Path.GetFullPath(binary),
            Path.GetFullPath(shim),
            Path.GetFullPath(results),
            TimeSpan.FromSeconds(int.Parse(seconds)),
            int.Parse(seed),
            count,
            int.Parse(voters),
            names,
            args[8..] is [var upgradeFrom, ..] ? Path.GetFullPath(upgradeFrom) : null)
        {
            HasFullDisks = args[8..] is [_, "full-disks"],
        };
    }
}
