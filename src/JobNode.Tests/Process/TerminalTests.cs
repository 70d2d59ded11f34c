using JobNode.Tests.Cli;
using JobNode.Tests.Deploy;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>What depends on whether the output is a terminal, which only a real process can tell.</summary>
[BinaryTest]
public sealed class TerminalTests(SharedNode node) : IClassFixture<SharedNode>
{
    [Fact]
    [SystemTest("script")]
    public async Task A_terminal_gets_wrapped_messages_and_no_control_character_from_a_name()
    {
        string id = await node.UploadAsync("a-batch-with-a-long-name", "a%E2%90%9B1B[2J%E2%80%AEb");
        string screen = await RunAsync("""
            script -qec "stty cols 40; for verb in wait results jobs; do
                $jobnode \$verb --batch a-batch-with-a-long-name; done" /dev/null | tr -d '\r'
            """);
        Assert.Contains("run:\n  jobnode results --batch a-batch-with-a-long-name\n", screen, StringComparison.Ordinal);
        Assert.Contains("  a\u241B1B[2J\uFFFDb\n", screen, StringComparison.Ordinal);
        Assert.Contains($"\n{id[^12..]}  completed", screen, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Redirected_output_has_no_escape_codes_on_a_CI_system() => Assert.DoesNotContain('\e', await RunAsync($"""
        export GITHUB_ACTIONS=true DOTNET_SYSTEM_CONSOLE_ALLOW_ANSI_COLOR_REDIRECTION=1
        $jobnode enqueue {node.MakeFiles(1)} -i 1 --wait
        $jobnode status
        $jobnode status --wrong || true
        """));

    private Task<string> RunAsync(string script) => Shell.RunAsync($"""
        export TERM=xterm LC_ALL=C.UTF-8 JOBNODE_NODE={node.Address} JOBNODE_TOKEN={SharedNode.TokenOf("op")}
        jobnode='{Needs.Binary()}'
        {script}
        """);
}
