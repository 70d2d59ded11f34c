using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

[SystemTest("dash", "script", "zsh")]
[BinaryTest]
public sealed class ReadmeTests
{
    [Fact]
    public async Task The_commands_in_the_readme_work_even_though_a_node_is_killed()
    {
        Needs.Linux();
        Needs.Binary();
        string ports = Random.Shared.Next(11, 20).ToString();
        Subprocess script = await Subprocess.TryAsync(
            "bash", [Repository.PathOf("scripts/rehearsals/first-five-minutes.sh"), ports], timeout: TimeSpan.FromMinutes(4));

        Assert.True(script.Code == 0, $"{script.Output}\n{script.Errors}");
    }
}
