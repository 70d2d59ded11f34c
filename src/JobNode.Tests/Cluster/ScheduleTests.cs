using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>
/// Tests three nodes under load, or five that write snapshots all the time, with a random series of faults. Afterwards, every
/// node must have every accepted job exactly once. SEEDS=1000 runs that many schedules, SEED=7 runs a single one.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class ScheduleTests
{
    private const int AtOnce = 12;

    [Fact]
    public async Task No_accepted_job_is_lost_or_duplicated_whatever_fails()
    {
        int[] seeds = int.TryParse(Environment.GetEnvironmentVariable("SEED"), out int seed)
            ? [seed]
            : [.. Enumerable.Range(1, int.TryParse(Environment.GetEnvironmentVariable("SEEDS"), out int count) ? count : 100)];
        var failures = new ConcurrentQueue<string>();
        await Parallel.ForEachAsync(seeds, new ParallelOptions { MaxDegreeOfParallelism = AtOnce }, async (seed, _) =>
        {
            try
            {
                await RunAsync(seed);
            }
            catch (Exception error)
            {
                failures.Enqueue($"SEED={seed}: {error}");
            }
        });
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
    }

    private static async Task RunAsync(int seed)
    {
        var random = new Random(seed);
        int nodes = seed % 8 == 0 ? 5 : 3;
        await using var cluster = new ClusterUnderTest(
            nodes,
            seed,
            (options, _) => nodes == 3 ? options : options with { EntriesPerSnapshot = 40, BytesPerLogFile = 2_000 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var accepted = new ConcurrentBag<string>();
        using var end = new CancellationTokenSource();
        Task[] clients = [.. Enumerable.Range(0, 6).Select(client => EnqueueAsync(cluster, client, accepted, end.Token))];
        for (int fault = random.Next(1, 4); fault > 0; fault--)
        {
            await Task.Delay(random.Next(100, 800), CancellationToken.None);
            await InflictAsync(cluster, random);
        }

        await end.CancelAsync();
        await Task.WhenAll(clients);
        await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(random.Next(nodes));
        await cluster.UntilVotersAsync([.. cluster.Running]);
        await cluster.AssertEqualAsync();

        var pulled = new List<string>();
        while (await cluster.PullAsync(random.Next(nodes), 4096) is { Count: > 0 } some)
        {
            pulled.AddRange(some.Select(job => job.Id));
        }

        Assert.Equal(pulled.Distinct().Count(), pulled.Count);
        string[] lost = [.. accepted.Except(pulled)];
        Assert.True(lost.Length == 0, $"{lost.Length} of {accepted.Count} accepted jobs are lost");
        Assert.Empty(cluster.Failures);
    }

    private static async Task InflictAsync(ClusterUnderTest cluster, Random random)
    {
        int[] victims = random.Next(3) == 0 ? [.. cluster.Running] : [random.Next(cluster.Count)];
        switch (random.Next(4))
        {
            case 0 or 1:
                await cluster.CrashAsync(victims);
                cluster.Network.Heal();
                await Task.WhenAll(victims.Select(cluster.StartAsync));
                return;
            case 2:
                cluster.Network.Cut(cluster.OptionsOf(Math.Max(0, cluster.Leader())).ClusterListen.Port);
                break;
            default:
                cluster.Network.Loss = 0.2;
                cluster.Network.DelayMs = 100;
                break;
        }

        await Task.Delay(random.Next(200, 1500));
        cluster.Network.Heal();
    }

    private static async Task EnqueueAsync(
        ClusterUnderTest cluster, int client, ConcurrentBag<string> accepted, CancellationToken end)
    {
        while (!end.IsCancellationRequested)
        {
            try
            {
                accepted.Add(await cluster.EnqueueAsync(client % cluster.Count, token: end));
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException or IOException)
            {
                // It was refused, or the answer was lost and it may have been accepted.
            }
        }
    }
}
