using JobNode.Hashing;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Kernels;

namespace JobNode.Tests.Hashing;

public sealed class HashBenchmarkTests
{
    [Fact]
    public void The_benchmark_reports_every_path_and_long_messages()
    {
        KernelCatalog kernel = KernelCatalog.Create(null);
        HashBenchmarkReport report = HashBenchmark.Run(kernel, TimeSpan.FromMilliseconds(20), threads: 2, progress: null);
        Assert.NotEmpty(report.Machine);
        foreach (KernelPath path in kernel.Paths)
        {
            HashBenchmarkRow row = Assert.Single(report.RowsOf(path.Function), row => row.Path == path.Name);
            Assert.Equal(path.Lanes, row.Lanes);
            Assert.True(row.IterationsPerSecond > 0);
            Assert.Equal(path.Roofline is not null, row.ShareOfLimit > 0);
        }

        foreach (IReadOnlyList<HashBenchmarkRow> rows in HashFunction.All.Select(report.RowsOf))
        {
            Assert.Equal("openssl", rows[0].Path);
            Assert.True(Assert.Single(rows, row => row.Path == "chain").IterationsPerSecond > 0);
            Assert.True(Assert.Single(rows, row => row.Path == "stream").BytesPerSecond > 0);
            Assert.True(Assert.Single(rows, row => row.Path == "uploads").BytesPerSecond > 0);
        }
    }

    [Theory]
    [InlineData("sha512", 1)]
    [InlineData("sha512", 17)]
    [InlineData("sha256", 17)]
    public void OpenSSL_computes_the_same_chain_as_the_kernels(string name, int steps)
    {
        HashFunction function = HashFunction.Find(name)!;
        ulong[] chain = [1, 2, 3, 4, 5, 6, 7, 8];
        ulong[] expected = [.. chain];
        function.Advance(expected, steps);
        OpenSsl.Find(function)!.Advance(chain, (ulong)steps);
        Assert.Equal(expected, chain);
    }
}
