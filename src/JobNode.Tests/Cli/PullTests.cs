using System.Diagnostics;
using System.IO.Pipes;
using System.Text.RegularExpressions;
using JobNode.Cli;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

public sealed partial class PullTests
{
    private const string Response = "[{\"id\":\"a\",\"result\":\"ab\",\"iterations\":1,\"completedAt\":\"\"}]";

    [Fact]
    public async Task Results_that_could_not_be_written_can_be_pulled_again()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => Response);
        using var errors = new StringWriter();
        using var full = new FullDisk();
        var cli = new CommandLine((_, _) => Task.FromResult(0)) { Output = full, Error = errors, Time = new LenientClock() };
        Assert.Equal(1, await cli.RunAsync(["pull", "--batch", "it's", "--node", node.Address]));
        Assert.Contains("No space left", errors.ToString(), StringComparison.Ordinal);
        Match advice = Advice().Match(errors.ToString());
        Assert.EndsWith(advice.Groups["key"].Value, Assert.Single(node.Calls), StringComparison.Ordinal);
        Assert.Equal(@"'it'\''s'", advice.Groups["batch"].Value);
    }

    [Fact]
    public async Task A_pull_without_a_response_says_how_to_retry()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        CliRun run = await node.RunAsync("pull");
        Assert.Equal(4, run.Code);
        Assert.Contains($"jobnode pull --idempotency-key {node.Calls[0].Split(' ')[^1]}", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public void Standard_output_detects_a_broken_pipe()
    {
        using var reader = new AnonymousPipeServerStream(PipeDirection.In);
        using var output = new StandardOutput((int)reader.ClientSafePipeHandle.DangerousGetHandle());
        output.Write("ab"u8);
        Assert.Equal('a', reader.ReadByte());
        Assert.True(output.HasReader());

        reader.Dispose();
        Assert.False(output.HasReader());
        Assert.Throws<IOException>(() => output.Write("c"u8));
    }

    [Fact]
    public void Standard_output_does_not_wait_for_the_reader_of_a_file()
    {
        using var file = File.OpenHandle("/dev/null", FileMode.Open, FileAccess.Write);
        using var output = new StandardOutput((int)file.DangerousGetHandle());
        long begin = Stopwatch.GetTimestamp();
        Assert.True(output.HasReader(TimeSpan.FromMinutes(5)));
        Assert.InRange(Stopwatch.GetElapsedTime(begin), TimeSpan.Zero, TimeSpan.FromMinutes(4));
    }

    [GeneratedRegex(@"jobnode pull --idempotency-key (?<key>once:cli-\w+) --batch (?<batch>.*)")]
    private static partial Regex Advice();

    private sealed class FullDisk : StringWriter
    {
        public override void Write(string? value) => throw new IOException("No space left on device");
    }
}
