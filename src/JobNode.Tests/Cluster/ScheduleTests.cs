using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>
/// Injects random faults into a loaded cluster: three nodes, or five that snapshot constantly. Afterward, every node must hold
/// every accepted job exactly once. Every third cluster has tokens: no fault may revive a removed one, or refuse a valid one.
/// FAULT=HungDisk injects only that <see cref="Fault"/>.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class ScheduleTests
{
    [Theory]
    [Seeds(48, quick: 4, GroupSize = 12)]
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
}
