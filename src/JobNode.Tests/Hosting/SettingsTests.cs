using JobNode.Tests.Cluster;
using Microsoft.Extensions.Configuration;

namespace JobNode.Tests.Hosting;

public sealed class SettingsTests
{
    [Fact]
    public async Task A_node_ignores_ambient_ASP_NET_Core_configuration()
    {
        // ASPNETCORE_URLS would open a port, and so would an appsettings.json in the current directory.
        Environment.SetEnvironmentVariable("ASPNETCORE_TEST", "read");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        var settings = (IConfigurationRoot)cluster.Get<IConfiguration>(0);
        Assert.Null(settings["TEST"]);
        Assert.DoesNotContain(settings.Providers, provider => provider is FileConfigurationProvider);
    }
}
