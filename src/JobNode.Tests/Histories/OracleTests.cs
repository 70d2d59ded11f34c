using JobNode.Chaos.Load;

namespace JobNode.Tests.Histories;

public sealed class OracleTests
{
    /// <summary>The first two digests are the examples of FIPS 180-4.</summary>
    [Fact]
    public void Jobs_with_the_same_data_get_the_result_of_their_own_function()
    {
        SentJob[] jobs = [new("abc", 0, 1), new("abc", 0, 1) { IsSha256 = true }, new("abc", 0, 2) { IsSha256 = true }];
        Oracle.Compute(jobs);
        Assert.Equal(
            [("ddaf35a1", 128), ("ba7816bf", 64), ("4f8b42c2", 64)],
            jobs.Select(job => (job.Expected![..8], job.Expected.Length)));
    }
}
