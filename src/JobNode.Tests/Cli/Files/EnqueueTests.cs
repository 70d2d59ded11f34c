using System.Security.Cryptography;
using System.Text.Json;
using JobNode.Tests.Support;
using static JobNode.Tests.Cli.SharedNode;

namespace JobNode.Tests.Cli.Files;

/// <summary>Which files become which jobs.</summary>
public sealed class EnqueueTests(SharedNode node) : IClassFixture<SharedNode>
{
    private readonly string _directory = SymbolicLinks.Resolve(node.MakeFiles(0));

    [Fact]
    public async Task A_directory_expands_to_its_files_in_order()
    {
        Make("b", "a/z", "a/deep/y");
        string[] files = [.. LinesOf(await EnqueueAsync($"{_directory} -i 3 --json"))
            .Select(line => JsonElement.Parse(line).GetProperty("file").GetString()!)];
        Assert.Equal([PathOf("a/deep/y"), PathOf("a/z"), PathOf("b")], files);
    }

    /// <summary>The names share long prefixes, and a slash sorts between their other characters.</summary>
    [Fact]
    public void A_tree_is_listed_in_the_order_of_its_whole_paths()
    {
        var random = new Random(1);
        string[] parts = ["IMG_2026", "a", ".", "-", "0", "\u00e9"];
        string[] paths = [.. Enumerable.Range(0, 400)
            .Select(_ => $"{string.Concat(Enumerable.Range(0, random.Next(3)).Select(_ => $"{AnyName()}/"))}{AnyName()}~")
            .Distinct()];
        Make(paths);

        var inputs = new JobNode.Cli.Files.InputFiles([_directory], list: null, [], null, CancellationToken.None);

        Assert.Equal(paths.Order(StringComparer.Ordinal).Select(PathOf), inputs.Files.Select(file => file.Name));

        string AnyName() => $"x{string.Concat(random.GetItems(parts, random.Next(4)))}";
    }

    [Fact]
    public async Task A_file_is_the_same_job_however_its_path_is_spelled()
    {
        Make("d/a");
        Directory.CreateSymbolicLink(PathOf("link"), PathOf("d"));
        string id = (await EnqueueAsync($"{PathOf("d")} -i 3")).Output;
        string relative = Path.GetRelativePath(Environment.CurrentDirectory, PathOf("d"));
        foreach (string path in (string[])[PathOf("./d//"), PathOf("d/../d/a"), PathOf("link"), PathOf("link/a"), relative])
        {
            CliRun run = await EnqueueAsync($"{path} -i 3");
            Assert.Equal(id, run.Output);
            Assert.Contains("already had 1 of 1 file", run.Errors, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Another_path_content_or_setting_is_another_job()
    {
        Make("a", "b");
        List<string> ids = [];
        foreach (string flags in (string[])
            ["3", "4", "3 --priority 1", "3 --proof", "3 --hash sha256", "3 --again", "3 --again"])
        {
            ids.AddRange(LinesOf(await EnqueueAsync($"{_directory} -i {flags}")));
        }

        await File.WriteAllTextAsync(PathOf("a"), "edited");
        ids.AddRange(LinesOf(await EnqueueAsync($"{PathOf("a")} -i 3")));
        Assert.Equal(15, ids.Distinct().Count());
    }

    [Fact]
    public async Task A_job_that_was_cancelled_runs_if_its_file_is_sent_again_unless_the_key_was_given()
    {
        Make("a");
        string line = $"{_directory} -i 3 -b resent";
        string first = (await EnqueueAsync(line)).Output;
        await EnqueueAsync($"{line} --idempotency-key resent");
        await node.RunAsync("ana", "cancel -b resent --yes");
        Assert.NotEqual(first, (await EnqueueAsync(line)).Output);
        Assert.Equal(1, await node.CountAsync("resent", "pending"));
        CliRun run = await EnqueueAsync($"{line} --idempotency-key resent");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("with this key was cancelled", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Nothing_is_sent_when_a_file_is_missing()
    {
        Make("a");
        Assert.Equal(2, (await EnqueueAsync($"{PathOf("a")} {PathOf("none")} -i 3 -b missing")).Code);
        Assert.Equal(1, (await node.RunAsync("ana", "wait -b missing")).Code);
    }

    [Fact]
    public async Task What_is_not_a_file_is_named_and_does_not_stop_the_rest()
    {
        Make("a");
        File.CreateSymbolicLink(PathOf("link"), PathOf("a"));
        CliRun run = await EnqueueAsync($"{_directory} -i 1 -b special");
        Assert.Equal(0, run.Code);
        Assert.Contains($"{PathOf("link")} is a symbolic link, and was skipped", run.Errors, StringComparison.Ordinal);
        await Shell.RunAsync($"mkfifo {PathOf("pipe")}");
        run = await EnqueueAsync($"{_directory} -i 1 -b special");
        Assert.Equal((1, 1), (run.Code, LinesOf(run).Length));
        Assert.Contains($"{PathOf("pipe")} is a pipe", run.Errors, StringComparison.Ordinal);
        Assert.Equal(0, (await node.RunAsync("ana", "results -b special")).Code);
    }

    [Fact]
    public async Task A_file_that_cannot_be_read_leaves_the_batch_incomplete_until_that_is_accepted()
    {
        Needs.Linux();

        // Even root cannot read the start of this file.
        Make("a");
        CliRun run = await EnqueueAsync($"/proc/self/mem {_directory} -i 1 -b unreadable --wait");
        Assert.Equal((1, 1), (run.Code, LinesOf(run).Length));
        Assert.Contains("/proc/self/mem cannot be read", run.Errors, StringComparison.Ordinal);
        foreach (string verb in (string[])["wait -b unreadable", "results -b unreadable", "batches", "pull -b unreadable"])
        {
            run = await node.RunAsync("ana", verb);
            Assert.Equal(verb[0] is 'w' or 'r' ? 1 : 0, run.Code);
            Assert.Contains("ana stopped before it had sent all of", run.Errors, StringComparison.Ordinal);
        }

        await node.RunAsync("bob", "batches --close unreadable");
        Assert.Equal(1, (await node.RunAsync("ana", "wait -b unreadable")).Code);
        await node.RunAsync("ana", "batches --close unreadable");
        Assert.Equal(0, (await node.RunAsync("ana", "wait -b unreadable")).Code);
    }

    [Fact]
    public async Task A_pipe_that_is_idle_delays_neither_the_files_after_it_nor_lets_the_batch_finish()
    {
        Make("a");
        await Shell.RunAsync($"mkfifo {PathOf("pipe")}");
        Task<CliRun> sending = node.RunAsync(
            "ana", $"enqueue {PathOf("pipe")} {PathOf("a")} -i 1 -b piped --wait", clock: new(keepsLongDelays: true));
        await Wait.UntilAsync(
            async () => LinesOf(await node.RunAsync("ana", "results -b piped")).Length == 1, () => "the file has its result");
        CliRun run = await node.RunAsync("ana", "wait -b piped --timeout 1ms");
        Assert.Equal(1, run.Code);
        Assert.Contains("ana is still sending", run.Errors, StringComparison.Ordinal);
        await Shell.RunAsync($"printf same >{PathOf("pipe")}");
        Assert.Equal($"{SumOf(PathOf("a"))}  {PathOf("pipe")}", LinesOf(await sending)[0]);
        Assert.Equal(0, (await node.RunAsync("ana", "wait -b piped")).Code);
    }

    [Fact]
    public async Task A_file_that_is_locked_or_reports_no_size_is_read_in_full()
    {
        Needs.Linux();
        Make("a");
        string sum = SumOf(PathOf("a"));
        await using FileStream locked = File.Open(PathOf("a"), FileMode.Open, FileAccess.ReadWrite, FileShare.None);
        Assert.Equal(
            [$"{sum}  {PathOf("a")}", $"{SumOf("/proc/version")}  /proc/version"],
            LinesOf(await EnqueueAsync($"{PathOf("a")} /proc/version -i 1 --wait")));
    }

    private static string SumOf(string path) => Convert.ToHexStringLower(SHA512.HashData(File.ReadAllBytes(path)));

    private Task<CliRun> EnqueueAsync(string line) => node.RunAsync("ana", $"enqueue {line}");

    private string PathOf(string name) => $"{_directory}/{name}";

    private void Make(params string[] names)
    {
        foreach (string path in names.Select(PathOf))
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, "same");
        }
    }
}
