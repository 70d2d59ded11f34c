using JobNode.Harness;
using JobNode.Tests.Cli;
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
    [SystemTest("script")]
    public async Task The_first_screen_of_a_new_cluster_has_both_invitations_and_the_next_step()
    {
        int[] ports = FreePorts.Take(2);
        string screen = await Shell.RunAsync($"""
            export TERM=xterm NO_COLOR=1 jobnode='{Needs.Binary()}'
            folder=$(mktemp -d)
            trap 'rm -r "$folder"' EXIT
            cd "$folder"
            script -qfec 'stty cols 80
                $jobnode init --listen 127.0.0.1:{ports[0]} --cluster-listen 127.0.0.1:{ports[1]} || exit
                $jobnode serve --threads 1 &
                until grep -qs "New jobs are accepted" screen && grep -q "page and API" screen; do sleep 0.1; done
                kill $! && wait' /dev/null | tee screen | tr -d '\r'
            """);

        // Four of a screen's 24 rows are left for the log. Its lines are not counted, because a busy machine has more of them.
        string[] lines = screen[screen.IndexOf("Founded", StringComparison.Ordinal)..].TrimEnd().Split('\n');
        Assert.InRange(lines.Where(line => line is not [>= '0' and <= '9', ..]).Sum(line => 1 + ((line.Length - 1) / 80)), 1, 20);
        Assert.Matches(@"(?s)jobnode join jobnode-node-.*jobnode login jobnode-client-.*\n  next +open the page", screen);
        Assert.DoesNotContain("JobNode.", screen, StringComparison.Ordinal);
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
