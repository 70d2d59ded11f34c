using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Chains;

public sealed class BurnInVerbTests
{
    [Fact]
    public async Task Burnin_says_how_much_it_has_tested()
    {
        Needs.PinnedThreads();
        CliRun run = await CliRun.OfAsync("burnin --for 0s");
        Assert.Equal(0, run.Code);
        Assert.Matches(@"^Right: \d+ chains on \d+ cores? in \d+ s, without a wrong result\.\n$", run.Output);
    }
}
