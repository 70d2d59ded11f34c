using System.Diagnostics;
using System.Text.RegularExpressions;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Output;

/// <summary>How commands behave when their terminal closes, their reader exits, or they are killed.</summary>
[BinaryTest]
public sealed class LostReaderTests
{
    private static string Binary => Needs.Binary();

    [Theory]
    [InlineData("")]
    [InlineData("--json")]
    public async Task A_watching_command_exits_with_its_reader(string flag)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        Assert.Equal((0, ""), await RunAsync(
            $"timeout 240 '{Binary}' status --watch 1 {flag} --node {node.Address} | head -c 9; exit ${{PIPESTATUS[0]}}"));
    }

    [Fact]
    public async Task An_unwritable_stderr_does_not_change_the_exit_code() => Assert.Equal(
        (3, ""), await RunAsync($"'{Binary}' status --node 127.0.0.1:1 2>/dev/full"));

    [Theory]
    [InlineData("pull", "jobnode pull --idempotency-key once:cli-")]
    [InlineData("wait a", "jobnode wait a")]
    public async Task When_the_terminal_is_closed_a_command_says_how_to_get_the_result_later(string line, string advice)
    {
        var called = new TaskCompletionSource();
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            called.TrySetResult();
            http.RequestAborted.WaitHandle.WaitOne();
            return null;
        });
        using Process program = Start(
            "env", ["--default-signal=HUP", Binary, .. line.Split(' '), "--node", node.Address]);
        await called.Task;
        await Shell.RunAsync($"kill -HUP {program.Id}");
        Assert.Contains(advice, await program.StandardError.ReadToEndAsync(), StringComparison.Ordinal);
        await program.WaitForExitAsync();
        Assert.Equal(130, program.ExitCode);
    }

    [Fact]
    public async Task Ctrl_C_ends_the_script_that_runs_the_command()
    {
        var called = new TaskCompletionSource();
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            called.TrySetResult();
            http.RequestAborted.WaitHandle.WaitOne();
            return null;
        });
        using Process script = Start(
            "env", ["--default-signal=INT", "setsid", "bash", "-c", $"'{Binary}' wait a --node {node.Address}; echo next >&2"]);
        await called.Task;

        await Shell.RunAsync($"kill -INT -- -{script.Id}");

        string errors = await script.StandardError.ReadToEndAsync();
        await script.WaitForExitAsync();
        Assert.Contains("jobnode wait a", errors, StringComparison.Ordinal);
        Assert.DoesNotContain("next\n", errors, StringComparison.Ordinal);
        Assert.Equal(130, script.ExitCode);
    }

    [Fact]
    public async Task A_command_that_is_killed_leaves_the_terminal_as_it_was()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"jobs\":[]}");
        string command = $"echo pid $$; TERM=xterm exec '{Binary}' top --node {node.Address}";
        using Process terminal = Start("script", ["--quiet", "--flush", "--log-out", "/dev/stderr", "--command", command]);
        string shown = "";
        while (!shown.Contains("All is well", StringComparison.Ordinal))
        {
            char[] more = new char[1024];
            int count = await terminal.StandardError.ReadAsync(more);
            Assert.True(count > 0, $"it ended and showed only: {shown}");
            shown += new string(more, 0, count);
        }

        using (var top = Process.GetProcessById(int.Parse(Regex.Match(shown, @"\npid (\d+)").Groups[1].Value, null)))
        {
            top.Kill();
        }

        shown += await terminal.StandardError.ReadToEndAsync();
        Assert.DoesNotContain("\e[?1h", shown, StringComparison.Ordinal); // arrow keys
        Assert.DoesNotContain("\e[?25l", shown.Split("\e[?25h")[^1], StringComparison.Ordinal); // the cursor
    }

    private static async Task<(int Code, string Errors)> RunAsync(string command)
    {
        using Process shell = Start("bash", ["-c", command]);
        string errors = await shell.StandardError.ReadToEndAsync();
        await shell.WaitForExitAsync();
        return (shell.ExitCode, errors);
    }

    /// <summary>Starts a process detached from the test runner's terminal, discarding its standard output.</summary>
    private static Process Start(string program, string[] arguments)
    {
        Needs.Linux();
        Process process = Process.Start(new ProcessStartInfo(program, arguments)
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        process.BeginOutputReadLine();
        return process;
    }
}
