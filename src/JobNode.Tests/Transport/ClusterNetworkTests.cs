using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class ClusterNetworkTests
{
    [Fact]
    public async Task Over_TLS_the_probe_for_an_API_port_leaves_no_error_in_the_log_of_a_cluster_port()
    {
        using var certificates = new CertificateFolder();
        TlsFiles tls = certificates.Make("a");
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { ClusterTls = tls });
        await cluster.StartAsync();

        bool isApiPort = await cluster.Get<ClusterNetwork>(0).IsApiPortAsync($"{cluster.OptionsOf(0).ClusterListen}", default);

        Assert.False(isApiPort);
        Assert.DoesNotContain(cluster.Log.Lines, line => line.Text.Contains("HTTP/2", StringComparison.Ordinal));
    }
}
