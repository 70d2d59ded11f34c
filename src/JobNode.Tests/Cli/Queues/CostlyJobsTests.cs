using JobNode.Api;
using JobNode.Cli.Queues;
using JobNode.Client.Api;

namespace JobNode.Tests.Cli.Queues;

public sealed class CostlyJobsTests
{
    [Theory]
    [InlineData("running", "sha512", 1e11, 0, 1, "about 1.5 h of work")]
    [InlineData("running", "sha256", 1e11, 0, 1, null)]
    [InlineData("running", "sha512", 2e10, 2, 1, "about 2 h of work")]
    [InlineData("running", "sha512", 2e10, 0.5, 1, null)]
    [InlineData("running", "sha512", 2e10, 0.5, 4, "4 jobs after 80.0G iterations")]
    [InlineData("pending", "sha512", 1e9, 1000, 1, null)]
    [InlineData("cancelled", "sha512", 1e13, 1000, 1, null)]
    [InlineData("completed", "sha512", 1e13, 1000, 1, null)]
    public void Only_over_an_hour_of_unfinished_work_is_worth_a_question(
        string state, string hash, double done, double ageHours, int count, string? expected)
    {
        var job = new JobView("id", state, ulong.MaxValue, (ulong)done, 0, null, 0, IsoTime.Format(0), null, null, Hash: hash);

        string? question =
            CostlyJobs.DescribeCancelling(Enumerable.Repeat(job, count), DateTimeOffset.UnixEpoch.AddHours(ageHours));

        Assert.Equal(expected is null, question is null);
        Assert.Contains(expected ?? "", question ?? "", StringComparison.Ordinal);
    }
}
