using JobNode.Cli.Queues;

namespace JobNode.Tests.Cli.Queues;

public sealed class PausedJobsTests
{
    [Theory]
    [InlineData(true, "jobnode resume --state paused")]
    [InlineData(false, "jobnode resume --client ana")]
    public void The_suggested_command_always_has_a_filter(bool isDefaultScope, string command) =>
        Assert.EndsWith(command, PausedJobs.Describe(2, new JobSelection { Client = "ana", IsDefaultScope = isDefaultScope }));

    [Fact]
    public void It_names_all_clients_if_the_waiting_command_chose_them_by_default() => Assert.EndsWith(
        "jobnode resume --batch b --all-clients",
        PausedJobs.Describe(2, new JobSelection { Batch = "b", IsAllClients = true, IsDefaultScope = true }));
}
