using System.Text.Json.Nodes;
using JobNode.Hashing;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Kernels;
using JobNode.Platform;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

public sealed class BurnInTests
{
    [Fact]
    public void The_known_answers_match_independent_implementations()
    {
        foreach ((int lane, JsonNode known) in Vectors.ReadList("burnin.json", "lanes").Index())
        {
            Assert.Equal(known.Get<string>("start"), $"{BurnIn.SeedOf(lane, HashFunction.Sha512)}");
            Assert.Equal(known.Get<string>("after 500000"), BurnIn.ExpectedOf(lane, HashFunction.Sha512));
        }
    }

    [Theory]
    [EachFunction]
    public void The_known_answers_match_the_kernels(string name)
    {
        ChainLanes lanes = KernelCatalog.Create(null).CreateLanes(HashFunction.Find(name)!);
        foreach (int[] seeds in Enumerable.Range(0, BurnIn.Seeds + 1).Chunk(lanes.Lanes))
        {
            Array.ForEach(seeds, seed => lanes.Load(seed - seeds[0], BurnIn.SeedOf(seed, lanes.Function).Bytes));
            lanes.Advance(seeds.Length, BurnIn.Steps);
            Assert.All(seeds, (seed, lane) => Assert.Equal(BurnIn.ExpectedOf(seed, lanes.Function), lanes.Format(lane)));
        }
    }

    [Fact]
    public async Task Every_core_is_tested_at_least_once_with_each_function()
    {
        Needs.PinnedThreads();
        TestedCore[] cores = await BurnIn.RunAsync(KernelCatalog.Create(null), TimeSpan.Zero, default);
        Assert.InRange(cores.DistinctBy(core => core.Core).Count(), Environment.ProcessorCount, cores.Length);
        Assert.All(cores, core => Assert.Equal(((long)HashFunction.Count, 0L), (core.Chains, core.Wrong)));
        Assert.Equal(cores.Select(core => core.Core), Threads.GetAllowedCores());
    }

    [Fact]
    public async Task A_cancellation_does_not_wait_for_the_end_of_a_chain()
    {
        Needs.PinnedThreads();
        TestedCore[] cores = await BurnIn.RunAsync(KernelCatalog.Create(null), TimeSpan.FromDays(1), new(canceled: true));
        Assert.All(cores, core => Assert.True(core is { Chains: 0, Wrong: 0 }));
    }

    [Fact]
    public async Task A_wrong_result_ends_the_test_and_names_the_core()
    {
        Needs.PinnedThreads();
        KernelCatalog broken = KernelCatalog.Create("scalar", new KernelFault(1));
        TestedCore[] cores = await BurnIn.RunAsync(broken, TimeSpan.FromDays(1), default);
        Assert.Contains(cores, core => core.Wrong > 0);
    }
}
