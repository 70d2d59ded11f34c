using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>
/// Injects random faults into a loaded cluster: three nodes, or five that snapshot constantly. Afterward, every node must hold
/// every accepted job exactly once. SEEDS=1000 runs that many schedules, SEED=7 runs a single one, and FAULT=HungDisk injects
/// only that <see cref="Fault"/>.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class ScheduleTests
{
    /// <summary>Each group is a separate test, so that none approaches the hang timeout on a slow machine.</summary>
    private const int GroupSize = 24;

    public static TheoryData<int, int> Groups => int.TryParse(Environment.GetEnvironmentVariable("SEED"), out int seed)
        ? new() { { seed, 1 } }
        : Split(int.TryParse(Environment.GetEnvironmentVariable("SEEDS"), out int count) ? count : 2 * GroupSize);

    [Theory]
    [MemberData(nameof(Groups))]
    public async Task No_accepted_job_is_lost_or_duplicated_whatever_fails(int firstSeed, int count)
    {
        IEnumerable<int> seeds = Enumerable.Range(firstSeed, count);
        Fault? only = Environment.GetEnvironmentVariable("FAULT") is { } name ? Enum.Parse<Fault>(name, ignoreCase: true) : null;
        var failures = new ConcurrentQueue<string>();
        await Parallel.ForEachAsync(seeds, ManyClusters.Bound, async (seed, _) =>
        {
            await using var schedule = new Schedule(seed, only);
            try
            {
                await schedule.RunAsync();
            }
            catch (Exception error)
            {
                failures.Enqueue(schedule.Log.SaveFailure("schedule", seed, $"{string.Join(", ", schedule.Injected)}: {error}"));
            }
        });
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
    }

    private static TheoryData<int, int> Split(int count)
    {
        var groups = new TheoryData<int, int>();
        foreach (int[] group in Enumerable.Range(1, count).Chunk(GroupSize))
        {
            // One group is enough for the five minutes of 'make test'.
            var row = new TheoryDataRow<int, int>(group[0], group.Length);
            if (groups.Count > 0)
            {
                row.WithTrait("Suite", "System");
            }

            groups.Add(row);
        }

        return groups;
    }
}
