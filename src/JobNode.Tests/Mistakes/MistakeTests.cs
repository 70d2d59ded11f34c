using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Mistakes;

/// <summary>
/// An operator makes random mistakes on real nodes. SEEDS=200 runs that many stories, SEED=7 runs a single one, and
/// JOBNODE_BINARY names another binary than artifacts/jobnode.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class MistakeTests(ITestOutputHelper output)
{
    /// <summary>Two of each cluster size.</summary>
    private const int DefaultSeeds = 6;

    /// <summary>Each group is a separate test, so that none approaches the hang timeout.</summary>
    private const int GroupSize = 40;

    public static TheoryData<int, int> Groups => int.TryParse(Environment.GetEnvironmentVariable("SEED"), out int seed)
        ? new() { { seed, 1 } }
        : Split(int.TryParse(Environment.GetEnvironmentVariable("SEEDS"), out int count) ? count : DefaultSeeds);

    [Theory]
    [MemberData(nameof(Groups))]
    public async Task Every_node_serves_all_jobs_or_says_why_not_and_no_last_copy_is_deleted(int firstSeed, int count)
    {
        Needs.Unix();
        string binary = Environment.GetEnvironmentVariable("JOBNODE_BINARY") is { Length: > 0 } other
            ? Path.GetFullPath(other, Repository.PathOf("."))
            : Needs.Binary();
        var failures = new ConcurrentQueue<string>();
        await Parallel.ForEachAsync(Enumerable.Range(firstSeed, count), ManyClusters.Bound, async (seed, _) =>
        {
            using var story = new Story(binary, seed);
            try
            {
                await story.PlayAsync();
                output.WriteLine($"SEED={seed}\n{story.Steps}");
            }
            catch (Exception error)
            {
                failures.Enqueue(await story.SaveFailureAsync(error));
            }
        });
        Assert.True(failures.IsEmpty, $"{failures.Count} of {count} seeds failed.\n\n{string.Join("\n\n", failures)}");
    }

    private static TheoryData<int, int> Split(int count) =>
        [.. Enumerable.Range(1, count).Chunk(GroupSize).Select(group => (group[0], group.Length))];
}
