using System.Xml.Linq;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>Checks of the Helm chart that need no Helm. <c>make kubernetes</c> tests the rest.</summary>
public sealed class ChartTests
{
    [Fact]
    public void The_chart_has_the_same_version_as_the_binary()
    {
        string version = XDocument.Load(Repository.PathOf("Directory.Build.props")).Descendants("VersionPrefix").Single().Value;
        string[] chart = File.ReadAllLines(Repository.PathOf("deploy/helm/jobnode/Chart.yaml"));
        Assert.Contains($"version: {version}", chart);
        Assert.Contains($"appVersion: \"{version}\"", chart);
    }

    [Fact]
    public void The_chart_has_no_symbolic_links_because_Flux_drops_them() => Assert.All(
        new DirectoryInfo(Repository.PathOf("deploy/helm")).EnumerateFileSystemInfos("*", SearchOption.AllDirectories),
        entry => Assert.Null(entry.LinkTarget));

    [Fact]
    public void The_chart_has_the_same_alert_rules_as_other_deployments() => Assert.Equal(
        File.ReadAllText(Repository.PathOf("deploy/prometheus/jobnode.rules.yml")),
        File.ReadAllText(Repository.PathOf("deploy/helm/jobnode/files/jobnode.rules.yml")));
}
