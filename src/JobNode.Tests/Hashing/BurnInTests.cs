using System.Text.Json.Nodes;
using JobNode.Hashing;

namespace JobNode.Tests.Hashing;

public sealed class BurnInTests
{
    [Fact]
    public void The_known_answers_match_independent_implementations()
    {
        foreach ((int lane, JsonNode known) in Vectors.ReadList("burnin.json", "lanes").Index())
        {
            Assert.Equal(known.Get<string>("start"), $"{BurnIn.SeedOf(lane)}");
            Assert.Equal(known.Get<string>("after 500000"), $"{BurnIn.ExpectedOf(lane)}");
        }
    }

    [Fact]
    public async Task Every_core_is_tested_at_least_once()
    {
        TestedCore[] cores = await BurnIn.RunAsync(ChainKernel.Create(null), TimeSpan.Zero, default);
        Assert.InRange(cores.DistinctBy(core => core.Core).Count(), Environment.ProcessorCount, cores.Length);
        Assert.All(cores, core => Assert.True(core is { Chains: > 0, Wrong: 0 }));
    }

    [Fact]
    public async Task A_cancellation_does_not_wait_for_the_end_of_a_chain()
    {
        TestedCore[] cores = await BurnIn.RunAsync(ChainKernel.Create(null), TimeSpan.FromDays(1), new(canceled: true));
        Assert.All(cores, core => Assert.True(core is { Chains: 0, Wrong: 0 }));
    }

    [Fact]
    public async Task A_wrong_result_ends_the_test_and_names_the_core()
    {
        ChainKernel broken = ChainKernel.Create("scalar", new KernelFault(1));
        TestedCore[] cores = await BurnIn.RunAsync(broken, TimeSpan.FromDays(1), default);
        Assert.Contains(cores, core => core.Wrong > 0);
    }
}
