using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Mistakes;

/// <summary>
/// An operator makes random mistakes on real nodes. JOBNODE_BINARY names another binary than artifacts/jobnode.
/// </summary>
[Collection(nameof(ManyClusters))]
[BinaryTest]
public sealed class MistakeTests(ITestOutputHelper output)
{
    /// <summary>Six seeds give two clusters of each size.</summary>
    [Theory]
    [Seeds(6, quick: 0, GroupSize = 40)]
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
}
