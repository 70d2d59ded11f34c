using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

public sealed class ConfigVerbTests
{
    [Fact]
    public async Task A_shorter_retention_is_spelled_out_and_counted_and_on_a_terminal_confirmed_if_it_deletes_jobs()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        Assert.Contains("jobs never expire", (await RunAsync("set retention never", "n")).Output);
        Assert.Contains("36500d (never)", (await RunAsync("get")).Output);
        await Task.WhenAll(Enumerable.Range(0, 6).Select(_ => cluster.EnqueueAsync(0)));
        await cluster.PullAsync(0, top: 2);
        cluster.Clock.Skip(TimeSpan.FromDays(2));
        await cluster.PullAsync(0, top: 1);

        await DeclineAsync("set retention 0", "at once", "3 jobs");
        await DeclineAsync("set retention 6m", "after 6 minutes", "2 jobs");
        await DeclineAsync("unset retention", "after 1 day", "2 jobs");
        await DeclineAsync("set retention-unpulled 1h", "after 1 hour", "3 jobs");
        Assert.Equal(InputParser.MaxDuration, cluster.Get<EffectiveSettings>(0).Current.Retention);

        Assert.Contains("after 3 days and 1 hour", (await RunAsync("set retention 73h", "n")).Output);
        Assert.StartsWith("retention is now 60h", (await RunAsync("set retention 60h --yes", "n")).Output);
        Assert.Contains("That deletes 2 jobs now.", (await RunAsync("set retention 1d", "y")).Output);
        await Wait.UntilAsync(() => cluster.JobsOf(0).Read(tables => tables.Jobs.Count) == 4, "two jobs are gone");

        async Task DeclineAsync(string line, string when, string jobs)
        {
            CliRun run = await RunAsync(line, "n");
            Assert.Matches($"are deleted {when},.* That deletes {jobs} now. Continue.*nothing was changed", run.Errors);
            Assert.Empty(run.Output);
        }

        async Task<CliRun> RunAsync(string line, string? answer = null)
        {
            using StringReader? answers = answer is null ? null : new StringReader(answer);
            return await CliRun.OfAsync(
                new LenientClock(), answers, ["config", .. line.Split(' ')], ("JOBNODE_NODE", $"{cluster.OptionsOf(0).Listen}"));
        }
    }

    [Fact]
    public async Task A_setting_that_the_leader_does_not_know_asks_for_an_upgrade()
    {
        await using FakeNode node =
            await FakeNode.StartAsync(_ => """[{"name":"retention","value":"1d","stored":false,"overruled":[]}]""");
        CliRun run = await node.RunAsync("config get recheck");

        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Equal("jobnode: the leader is too old to have the setting recheck. Upgrade the cluster.\n", run.Errors);
    }

    [Fact]
    public async Task The_flags_of_both_retentions_accept_never()
    {
        NodeOptions options = (await CliRun.OfAsync("serve --retention never --retention-unpulled never")).Served!;
        Assert.Null(Retention.History.ToMs(options));
        Assert.Null(Retention.Unpulled.ToMs(options));
    }
}
