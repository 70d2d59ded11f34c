using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

[SystemTest("ip")]
[BinaryTest]
public sealed class ThreeHostsTests
{
    [Fact]
    public async Task The_readmes_line_on_three_hosts_serves_a_fourth_even_though_a_node_is_killed()
    {
        Needs.Namespaces("--net", "--mount", "--pid", "--mount-proc", "--fork");
        Needs.Binary();

        Assert.Contains("all 5 results are correct", await Shell.RunAsync("bash scripts/rehearsals/three-hosts.sh"));
    }

    [Fact]
    public async Task A_pair_that_is_restarted_without_its_flags_is_told_which_are_missing()
    {
        Needs.Namespaces("--net", "--mount", "--pid", "--mount-proc", "--fork");
        Needs.Binary();

        Assert.Contains("has named each mistake", await Shell.RunAsync("bash scripts/rehearsals/two-hosts.sh"));
    }

    [Fact]
    public async Task One_node_grows_to_three_with_TLS_as_the_manual_says_and_keeps_every_result()
    {
        Needs.Namespaces("--net", "--mount", "--pid", "--mount-proc", "--fork");
        Needs.Binary();

        Assert.Contains("all 15 results are correct", await Shell.RunAsync("bash scripts/rehearsals/growing.sh"));
    }
}
