using JobNode.Hashing;

namespace JobNode.Tests.Hashing;

public sealed class HashBenchmarkTests
{
    [Fact]
    public void The_benchmark_reports_every_path_and_long_messages()
    {
        HashBenchmarkReport report = HashBenchmark.Run(TimeSpan.FromMilliseconds(20), threads: 2, progress: null);
        Assert.NotEmpty(report.Machine);
        Assert.Equal("openssl", report.Rows[0].Path);
        foreach (KernelPath path in ChainKernel.Create(null).Paths)
        {
            HashBenchmarkRow row = Assert.Single(report.Rows, row => row.Path == path.Name);

            // The benchmark recalibrates, and may decide differently about the extra scalar lane.
            Assert.InRange(row.Lanes, path.Lanes - 1, path.Lanes + 1);
            Assert.True(row.IterationsPerSecond > 0);
            Assert.Equal(path.Roofline is not null, row.ShareOfLimit > 0);
        }

        Assert.True(Assert.Single(report.Rows, row => row.Path == "stream").BytesPerSecond > 0);
        Assert.True(Assert.Single(report.Rows, row => row.Path == "uploads").BytesPerSecond > 0);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(17)]
    public void OpenSSL_computes_the_same_chain_as_the_kernels(int steps)
    {
        ulong[] chain = [1, 2, 3, 4, 5, 6, 7, 8];
        ulong[] expected = [.. chain];
        HashFunction.Sha512.Advance(expected, steps);
        HashBenchmark.AdvanceWithOpenSsl(chain, (ulong)steps);
        Assert.Equal(expected, chain);
    }
}
