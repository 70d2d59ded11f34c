using JobNode.Cli;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

public sealed class HealthVerbTests
{
    [Fact]
    public async Task A_node_is_alive_without_a_leader_and_whatever_protects_its_API()
    {
        using var certificates = new CertificateFolder();
        string tokens = certificates.PathOf("tokens");
        await File.WriteAllTextAsync(tokens, "0123456789abcdef admin\n");
        await using var cluster = new ClusterUnderTest(
            3, adapt: (options, _) => options with { ApiTls = certificates.Make("a"), ApiTokenFile = tokens });
        await cluster.StartAsync(0);

        string listen = $"0.0.0.0:{cluster.OptionsOf(0).Listen.Port}";
        CliRun check = await CliRun.OfAsync(
            "healthcheck", ("JOBNODE_LISTEN", listen), ("JOBNODE_API_CERT", certificates.PathOf("a.pem")));
        Assert.Equal((0, "alive\n", ""), (check.Code, check.Output, check.Errors));

        await cluster.StopAsync(0);
        check = await CliRun.OfAsync("healthcheck", ("JOBNODE_LISTEN", listen));
        Assert.Equal(ExitCode.Unreachable, check.Code);
    }

    [Fact]
    public void The_image_uses_it() => Assert.Contains(
        "\"Healthcheck\": {\"Test\": [\"CMD\", \"/usr/bin/jobnode\", \"healthcheck\"]",
        File.ReadAllText(Repository.PathOf("scripts/release/image.sh")));
}
