using System.Reflection;
using Xunit.Sdk;
using Xunit.v3;

namespace JobNode.Tests.Support;

/// <summary>
/// Runs a theory with consecutive seeds: the first few in <c>make test</c>, and the rest in <c>make test-system</c>. SEEDS=500
/// runs that many, and SEED=7 a single one.
/// </summary>
/// <param name="count">The number of seeds in both suites together.</param>
/// <param name="quick">The number of seeds in <c>make test</c>.</param>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class SeedsAttribute(int count, int quick) : DataAttribute
{
    public int First { get; init; } = 1;

    /// <summary>
    /// Above 1, the theory gets a first seed and a count, so that it can run several at once. A group must end well within the
    /// hang timeout.
    /// </summary>
    public int GroupSize { get; init; } = 1;

    public override bool SupportsDiscoveryEnumeration() => true;

    public override ValueTask<IReadOnlyCollection<ITheoryDataRow>> GetData(
        MethodInfo testMethod, DisposalTracker disposalTracker) => new(Rows(ReadNumber("SEED"), ReadNumber("SEEDS")));

    public TheoryDataRow[] Rows(int? onlySeed, int? otherCount)
    {
        int[] seeds = onlySeed is { } seed ? [seed] : [.. Enumerable.Range(First, otherCount ?? count)];
        return [.. Group(seeds.Take(quick)), .. Group(seeds.Skip(quick)).Select(row => row.InSystemSuite())];
    }

    private static int? ReadNumber(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text ? int.Parse(text) : null;

    private IEnumerable<TheoryDataRow> Group(IEnumerable<int> seeds) => seeds.Chunk(GroupSize)
        .Select(group => GroupSize == 1 ? new TheoryDataRow(group[0]) : new TheoryDataRow(group[0], group.Length));
}
