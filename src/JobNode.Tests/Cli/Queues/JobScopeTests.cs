using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Queues;

public sealed class JobScopeTests(SharedNode node) : IClassFixture<SharedNode>
{
    [Theory]
    [InlineData("follow", "--follow")]
    [InlineData("exec", "--follow --exec true")]
    public async Task A_consumer_keeps_collecting_everybodys_results_after_a_job_of_its_own(string batch, string flags)
    {
        await node.EnqueueAsync("ana", batch, 1, iterations: 1);
        Task<CliRun> consumer = node.RunAsync("bob", $"pull --batch {batch} --count 3 {flags}");
        await Wait.UntilAsync(async () => await node.CountAsync(batch, "pulled") == 1, () => "it has begun");
        await node.EnqueueAsync("bob", batch, 1, iterations: 1);
        await node.EnqueueAsync("ana", batch, 1, iterations: 1);
        await Wait.UntilAsync(() => consumer.IsCompleted, "it has pulled all three");
        Assert.Single((await consumer).Errors.Split('\n'), line => line.Contains("all clients", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("pull")]
    [InlineData("wait")]
    [InlineData("results")]
    public async Task A_command_says_when_its_default_covers_other_clients(string verb)
    {
        foreach ((string owner, string flag) in ((string, string)[])[("ana", ""), ("op", ""), ("ana", " --all-clients")])
        {
            string batch = $"{verb}-of-{owner}{flag.Length}";
            await node.EnqueueAsync(owner, batch, 1, iterations: 1);
            CliRun run = await node.RunAsync("op", $"{verb} --batch {batch}{flag}");
            bool isSaid = (run.Output + run.Errors).Contains("jobs of all clients", StringComparison.Ordinal);
            Assert.Equal((0, owner == "ana" && flag.Length == 0), (run.Code, isSaid));
        }
    }
}

/// <summary>This has its own node, on which the operator never has a job.</summary>
public sealed class PullWithoutBatchTests(SharedNode node) : IClassFixture<SharedNode>
{
    [Theory]
    [InlineData("pull")]
    [InlineData("pull --all")]
    [InlineData("pull --all --proofs DIR")]
    public async Task It_leaves_the_results_of_other_clients_and_names_the_flag_that_takes_them(string line)
    {
        using var proofs = TempPath.CreateDirectory();
        string command = line.Replace("DIR", proofs, StringComparison.Ordinal);
        string batch = $"{Guid.NewGuid():N}";
        await node.EnqueueAsync("ana", batch, 1, iterations: 1);

        CliRun run = await node.RunAsync("op", command);
        Assert.Equal((0, "", 0), (run.Code, run.Output, await node.CountAsync(batch, "pulled")));
        Assert.Contains("1 result of other clients is left; --all-clients", run.Errors, StringComparison.Ordinal);

        await node.RunAsync("op", $"{command} --all-clients");
        Assert.Equal(1, await node.CountAsync(batch, "pulled"));
    }
}
