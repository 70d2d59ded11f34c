using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>
/// Tests three nodes under load, or five that write snapshots all the time, with a random series of faults. Afterwards, every
/// node must have every accepted job exactly once. SEEDS=1000 runs that many schedules, SEED=7 runs a single one, and
/// FAULT=HungDisk uses only that <see cref="Fault"/>.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class ScheduleTests
{
    private const int AtOnce = 12;

    /// <summary>Each group is a test, so that no test comes near the hang timeout on a slow machine.</summary>
    private const int GroupSize = 2 * AtOnce;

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
        await Parallel.ForEachAsync(seeds, new ParallelOptions { MaxDegreeOfParallelism = AtOnce }, async (seed, _) =>
        {
            await using var schedule = new Schedule(seed, only);
            try
            {
                await schedule.RunAsync();
            }
            catch (Exception error)
            {
                failures.Enqueue($"SEED={seed} ({string.Join(", ", schedule.Inflicted)}): {error}");
            }
        });
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
    }

    private static TheoryData<int, int> Split(int count)
    {
        var groups = new TheoryData<int, int>();
        foreach (int[] group in Enumerable.Range(1, count).Chunk(GroupSize))
        {
            groups.Add(group[0], group.Length);
        }

        return groups;
    }
}
