using JobNode.Client.Protocol;
using JobNode.Raft;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>Keeps all that cannot refer to <see cref="Upgrades.Oldest"/> equal to it.</summary>
public sealed class FloorTests
{
    private const string Floor = Upgrades.Oldest;

    [Theory]
    [InlineData("clients/python/modules/connection.py", $"_OLDEST = \"{Floor}\"")]
    [InlineData("clients/javascript/modules/connection.mjs", $"const OLDEST = \"{Floor}\";")]
    [InlineData("deploy/lib/versions.sh", $"\noldest={Floor}\n")]
    [InlineData("deploy/helm/jobnode/templates/voters.yaml", $"$oldest := \"{Floor}\"")]
    [InlineData("deploy/helm/jobnode/values.yaml", $"An image before {Floor} ")]
    [InlineData("scripts/oldest-release", $"{Floor} ")]
    [InlineData("CHANGELOG.md", $"## Upgrading from before {Floor}\n")]
    [InlineData("CONTRIBUTING.md", $"programs before {Floor} ")]
    [InlineData("clients/README.md", $"must run {Floor} or later")]
    [InlineData("docs/compatibility.md", $"from {Floor} node by node")]
    [InlineData("docs/ec2.md", $"are of {Floor} or later")]
    [InlineData("docs/guarantees.md", $"the manual of {Floor}.")]
    [InlineData("docs/kubernetes.md", $"voters before {Floor}]")]
    [InlineData("docs/upgrading.md", $"start from {Floor} or later")]
    public void A_copy_names_the_floor(string file, string text) =>
        Assert.Contains(text, File.ReadAllText(Repository.PathOf(file)), StringComparison.Ordinal);

    [Fact]
    public void The_oldest_log_protocol_is_the_newest_that_the_floor_has()
    {
        IEnumerable<uint> protocols = Enumerable.Sequence(LogProtocol.BaseFormat, LogProtocol.Current, step: 1U);
        Assert.Equal(LogProtocol.Oldest, protocols.Last(protocol => LogProtocol.VersionOf(protocol) <= new Version(Floor)));
    }
}
