using JobNode.Hosting;
using JobNode.Settings;

namespace JobNode.Tests.Hosting;

public sealed class BannerTests
{
    private static readonly NodeOptions Insecure = new()
    {
        DataDirectory = "",
        Insecure = true,
        Listen = new("0.0.0.0", 5000),
        ClusterListen = new("0.0.0.0", 5001),
    };

    [Fact]
    public void An_insecure_node_says_that_it_is_open_and_that_the_wildcard_includes_IPv6() => Assert.Equal(
        "Running with --insecure. This node is open to anybody who can connect to 0.0.0.0:5000 or 0.0.0.0:5001. Traffic between "
        + "nodes is not encrypted. 0.0.0.0 means every interface, and includes IPv6.",
        Banner.DescribeExposure(Insecure));

    [Fact]
    public void Only_unprotected_ports_are_called_open()
    {
        NodeOptions withTls = Insecure with { ClusterTls = new("ca", "cert", "key"), Listen = new("10.0.0.1", 5000) };
        Assert.EndsWith("anybody who can connect to 10.0.0.1:5000.", Banner.DescribeExposure(withTls));
        Assert.DoesNotContain("open", Banner.DescribeExposure(Insecure with { ApiTokenFile = "a", JoinTokenFile = "b" })!);
        Assert.Null(Banner.DescribeExposure(withTls with { ApiTokenFile = "a" }));
        Assert.Null(Banner.DescribeExposure(new NodeOptions { DataDirectory = "" }));
    }
}
