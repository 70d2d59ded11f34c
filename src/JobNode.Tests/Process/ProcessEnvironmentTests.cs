using System.Diagnostics;
using System.Net;
using System.Runtime.Intrinsics.X86;
using JobNode.Harness;
using JobNode.Hashing.Kernels;
using JobNode.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>Runs the binary in the unusual environments that it can inherit from a parent process or the OS.</summary>
[BinaryTest]
public sealed class ProcessEnvironmentTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();
    private readonly int[] _ports = FreePorts.Take(2);

    private string Log => $"{_directory}/log";

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("exec NODE <&- >&- 2>&-")]
    [InlineData("exec NODE >/dev/full 2>&1")]
    [InlineData("exec env --block-signal NODE >LOG")]
    [InlineData("exec env --ignore-signal=CHLD,HUP,PIPE NODE >LOG")]
    [InlineData("exec env -i NODE >LOG")]
    [InlineData("cd / && umask 0 && exec env HOME=/none TMPDIR=/none LANG=none TZ=none NODE >LOG")]
    [InlineData("ulimit -n 256 && exec NODE >LOG")]
    [InlineData("ulimit -c 0 && ulimit -f 1000 && exec NODE >LOG")]
    [InlineData($"ulimit -c 0 && ulimit -f 1000 && exec env {Avx512Library.TestVariable}=1 NODE >LOG")]
    public async Task A_node_accepts_jobs_and_stops_gracefully(string command)
    {
        using Process node = Start(command);
        using var http = new HttpClient { BaseAddress = new Uri($"http://127.0.0.1:{_ports[0]}") };
        await Wait.UntilAsync(
            async () =>
            {
                Assert.False(node.HasExited, $"it exited with {(node.HasExited ? node.ExitCode : 0)}");
                try
                {
                    return (await http.GetAsync("/readyz")).IsSuccessStatusCode;
                }
                catch (HttpRequestException)
                {
                    return false;
                }
            },
            () => "the node is ready");

        // More than a megabyte in total.
        string jobs = string.Concat(Enumerable.Range(0, 1_000).Select(
            i => $$"""{"text":"{{i}}","iterations":1,"name":"{{new string('x', 120)}}"}""" + "\n"));
        for (int i = 0; i < 10; i++)
        {
            using HttpResponseMessage response = await http.PostAsync("/jobs", new StringContent(jobs));
            Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        }

        await KillAsync("TERM", node.Id);
        await node.WaitForExitAsync();
        Assert.Equal(0, node.ExitCode);
        string log = File.Exists(Log) ? await File.ReadAllTextAsync(Log) : "Stopping";
        Assert.Contains("Stopping", log, StringComparison.Ordinal);
        Assert.DoesNotContain("Starting over", log, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_that_cannot_load_the_AVX512_library_says_why_and_runs()
    {
        Needs.NativeBinary();
        using Process node = Start($"ulimit -f 1000 && exec env {Avx512Library.TestVariable}=1 NODE >LOG");
        await UntilLoggedAsync("New jobs are accepted");
        await KillAsync("TERM", node.Id);
        await node.WaitForExitAsync();
        Assert.Equal(0, node.ExitCode);
        Assert.Equal(X86Base.IsSupported, (await File.ReadAllTextAsync(Log)).Contains("'ulimit -f'", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("ulimit -v 1000000 && exec NODE 2>LOG", "'ulimit -v'")]
    [InlineData("ulimit -n 20 && exec NODE 2>LOG", "'ulimit -n'")]
    [InlineData("mkdir LOG.d && cd LOG.d && rmdir LOG.d && exec NODE 2>LOG", "cd /")]
    [InlineData("OTEL_EXPORTER_OTLP_ENDPOINT=http://LISTEN OTEL_EXPORTER_OTLP_HEADERS=a exec NODE 2>LOG", "NAME=VALUE")]
    public async Task A_node_that_cannot_start_says_what_to_do(string command, string advice)
    {
        using Process node = Start(command);
        await node.WaitForExitAsync();
        string last = (await File.ReadAllLinesAsync(Log))[^1];
        Assert.StartsWith("jobnode: ", last, StringComparison.Ordinal);
        Assert.Contains(advice, last, StringComparison.Ordinal);
        Assert.DoesNotContain("report it", last, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("exec NODE >LOG", "TERM", "it got a signal")]
    [InlineData("exec NODE >LOG", "QUIT", "it got SIGQUIT")]
    [InlineData("exec NODE >LOG", "XCPU", "it has used up its CPU time")]
    public async Task A_node_logs_why_it_is_stopping(string command, string signal, string reason)
    {
        using Process node = Start(command);
        await UntilLoggedAsync("New jobs are accepted");
        await KillAsync(signal, node.Id);
        await UntilLoggedAsync($"Stopping: {reason}");
        await node.WaitForExitAsync();
        Assert.Equal(signal == "KILL" ? 137 : 0, node.ExitCode);

        // A node whose terminal was killed takes slightly longer to exit.
        await Wait.UntilAsync(IsDataDirUnlocked, "the node has exited");
    }

    [Fact]
    [SystemTest("script")]
    public Task A_node_logs_that_its_terminal_was_closed() => A_node_logs_why_it_is_stopping(
        "exec script -qc 'exec NODE >LOG' /dev/null >/dev/null", "KILL", "its terminal was closed");

    [Fact]
    public async Task A_server_without_a_terminal_survives_the_conventional_reload_signals()
    {
        using Process node = Start("exec setsid NODE >LOG");
        await UntilLoggedAsync("New jobs are accepted");
        foreach (string signal in (string[])["HUP", "USR1", "USR2"])
        {
            await KillAsync(signal, node.Id);
        }

        // Their handlers are ahead of this request in the thread pool's queue. The log names the first reason to stop.
        await OneNode.CurlAsync("--fail", $"http://127.0.0.1:{_ports[0]}/readyz");
        await KillAsync("QUIT", node.Id);
        await node.WaitForExitAsync();
        Assert.Equal(0, node.ExitCode);
        Assert.Contains("Stopping: it got SIGQUIT", await File.ReadAllTextAsync(Log), StringComparison.Ordinal);
    }

    private bool IsDataDirUnlocked()
    {
        try
        {
            new DataDirectory($"{_directory}/data").Dispose();
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private static Task<Subprocess> KillAsync(string signal, int process) =>
        Subprocess.TryAsync("bash", ["-c", $"kill -{signal} {process}"]);

    private Process Start(string command)
    {
        Needs.Linux();
        if (command.StartsWith("ulimit", StringComparison.Ordinal))
        {
            // The portable build's runtime needs more than these limits allow, mostly before jobnode can check them.
            Needs.NativeBinary();
        }

        string address = $"127.0.0.1:{_ports[0]}";
        string node = $"{Needs.Binary()} serve --threads 1 --data-dir {_directory}/data "
            + $"--listen {address} --cluster-listen 127.0.0.1:{_ports[1]}";

        // A test runner in the background may ignore some signals, and child processes inherit that.
        return Process.Start(
            "env",
            [
                "--default-signal", "bash", "-c",
                command.Replace(" NODE", $" {node}", StringComparison.Ordinal).Replace("LOG", Log, StringComparison.Ordinal)
                    .Replace("LISTEN", address, StringComparison.Ordinal),
            ]);
    }

    private Task UntilLoggedAsync(string text) => Wait.UntilAsync(
        async () => File.Exists(Log) && (await File.ReadAllTextAsync(Log)).Contains(text, StringComparison.Ordinal),
        () => text);
}
