using System.Security.Cryptography;
using JobNode.Tests.Support;
using static JobNode.Tests.Cli.SharedNode;

namespace JobNode.Tests.Cli.Queues;

/// <summary>A directory goes in and its results come out, on a node that several clients share.</summary>
[SystemTest]
public sealed class BatchWorkflowTests(SharedNode node) : IClassFixture<SharedNode>
{
    [Fact]
    public async Task Waiting_prints_the_results_of_this_run_only_and_can_be_repeated()
    {
        await node.EnqueueAsync("ana", "sums", 2, iterations: 1);
        string directory = node.MakeFiles(3);
        string sums = string.Concat(Directory.GetFiles(directory).Order(StringComparer.Ordinal)
            .Select(file => $"{Convert.ToHexStringLower(SHA512.HashData(File.ReadAllBytes(file)))}  {file}\n"));
        string line = $"enqueue {directory} -i 1 --batch sums --wait";
        const string Notice = "jobnode: the batch still lists 2 other jobs besides the 3 of this run. To list only what this "
            + "command sends, repeat it with --replace. If xargs splits the files among commands, use --files-from instead.\n";
        Assert.Equal(new CliRun(0, sums, Notice, null), await node.RunAsync("ana", line));
        Assert.Equal(sums, (await node.RunAsync("ana", line)).Output);
        Assert.Equal(5, await node.CountAsync("sums", "completed"));
    }

    [Fact]
    public async Task Sending_a_batch_ends_with_a_summary_and_a_command_that_reaches_the_same_cluster()
    {
        CliRun run = await node.RunAsync("ana", $"enqueue {node.MakeFiles(2)} -i 1 -b next --node http://a:b@{node.Address}");
        string flags = $"--batch next --node http://{node.Address}/";
        Assert.Equal(2, LinesOf(run).Count(line => Guid.TryParse(line, out _)));
        Assert.Equal(
            "jobnode: the user and password in the node's address are ignored. To sign in, use --token-file.\n"
            + $"jobnode: 2 files: 2 new. To get the results, run: jobnode wait {flags} && jobnode results {flags}\n",
            run.Errors);
    }

    [Fact]
    public async Task A_name_steers_no_output_except_the_sums_that_must_spell_it()
    {
        const string Name = "night\u202Egpj";
        string id = await node.UploadAsync(Name, Name);
        foreach (string line in (string[])[$"jobs {id}", $"jobs -b {Name}", "batches", $"wait -b {Name}", $"resume -b {Name}"])
        {
            CliRun run = await node.RunAsync("op", line);
            Assert.Contains("night\uFFFDgpj", run.Output + run.Errors, StringComparison.Ordinal);
            Assert.DoesNotContain('\u202E', run.Output + run.Errors);
        }

        Assert.EndsWith($"  {Name}\n", (await node.RunAsync("op", $"results -b {Name}")).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Files_with_identical_content_keep_their_own_jobs_when_a_run_is_continued()
    {
        string[] files = [.. Directory.GetFiles(node.MakeFiles(24)).Order(StringComparer.Ordinal)];
        Array.ForEach(files, file => File.WriteAllBytes(file, new byte[100_000]));
        string[] begun = LinesOf(await node.RunAsync("ana", $"enqueue {string.Join(' ', files[..12])} -i 1 -b copies"));
        string[] all = LinesOf(await node.RunAsync("ana", $"enqueue {string.Join(' ', files)} -i 1 -b copies"));
        Assert.Equal(begun, all[..12]);
        string[] sums = LinesOf(await node.RunAsync("ana", "pull -b copies --all"));
        Assert.Equal(files, sums.Select(line => line.Split("  ")[1]).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task The_same_file_is_another_job_for_another_client_or_batch()
    {
        string line = $"enqueue {node.MakeFiles(1)} -i 9";
        async Task<string> IdAsync(string client, string flags) => (await node.RunAsync(client, line + flags)).Output;

        string first = await IdAsync("ana", " -b caf\u00e9");
        Assert.Equal(first, await IdAsync("ana", " -b cafe\u0301"));
        Assert.Distinct(
            [first, await IdAsync("ana", " -b other"), await IdAsync("ana", ""), await IdAsync("bob", " -b caf\u00e9")]);
    }

    [Fact]
    public async Task A_pull_takes_the_callers_results_and_says_what_it_leaves()
    {
        await node.EnqueueAsync("bob", "photos", 2, iterations: 1);
        await node.EnqueueAsync("ana", "photos", 13, iterations: 1);
        await node.EnqueueAsync("ana", "photos", 1);
        CliRun run = await node.RunAsync("ana", "pull --batch photos");
        Assert.Equal(10, LinesOf(run).Length);
        Assert.Contains("3 more results are left. To get the rest, run: jobnode pull --batch photos --all\n", run.Errors);
        Assert.Contains("1 more job is not finished yet", run.Errors, StringComparison.Ordinal);

        run = await node.RunAsync("ana", "pull --batch photos --all");
        Assert.Equal(3, LinesOf(run).Length);
        Assert.Contains("2 results of other clients are left", run.Errors, StringComparison.Ordinal);
        Assert.Single(LinesOf(await node.RunAsync("ana", "pull --batch photos --client bob --top 1")));
        Assert.Single(LinesOf(await node.RunAsync("ana", "pull --batch photos --all-clients")));
    }

    [Theory]
    [InlineData("pull", 0)]
    [InlineData("pull --all", 0)]
    [InlineData("wait", 1)]
    [InlineData("jobs", 1)]
    public async Task A_misspelled_batch_gets_the_nearest_name(string verb, int code)
    {
        await node.EnqueueAsync("ana", "holiday", 1);
        CliRun run = await node.RunAsync("ana", $"{verb} --batch holidya");
        Assert.Equal((code, ""), (run.Code, run.Output));
        Assert.Contains("holiday", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("shared/x")]
    [InlineData(".")]
    public async Task Waiting_for_a_batch_ends_with_the_callers_part(string batch)
    {
        await node.EnqueueAsync("ana", batch, 1, iterations: 1);
        await node.EnqueueAsync("bob", batch, 1);
        CliRun run = await node.RunAsync("ana", $"wait --batch {batch} --timeout 0");
        Assert.Equal((0, ""), (run.Code, run.Output));
        Assert.Contains("1 of 1 job completed", run.Errors, StringComparison.Ordinal);

        run = await node.RunAsync("ana", $"wait --batch {batch} --all-clients --timeout 0");
        Assert.Equal(1, run.Code);
        Assert.Contains("1 of 2 jobs completed", run.Errors, StringComparison.Ordinal);

        await node.RunAsync("bob", $"cancel --batch {batch}");
        Assert.Equal(1, (await node.RunAsync("bob", $"wait --batch {batch} --timeout 0")).Code);
    }

    [Fact]
    public async Task Every_command_that_meets_a_paused_job_says_so()
    {
        await node.RunAsync("ana", "pause --batch night");
        CliRun enqueued = await node.RunAsync("ana", $"enqueue {node.MakeFiles(1)} -i 9 -b night");
        string id = enqueued.Output.Trim();
        Assert.EndsWith($"run: jobnode resume {id}\n", enqueued.Errors);
        Assert.Contains($"run: jobnode resume {id}\n", (await node.RunAsync("ana", $"wait {id} --timeout 0")).Errors);
        Assert.Contains("run: jobnode resume --batch night\n", (await node.RunAsync("ana", "wait -b night --timeout 0")).Errors);
        Assert.Contains("run: jobnode resume --batch night\n", (await node.RunAsync("ana", "pull -b night")).Errors);
        Assert.Matches($"1 paused\n\n.*\n{id}  paused ", (await node.RunAsync("ana", "jobs -b night")).Output);
        Assert.Matches("\nnight +paused ", (await node.RunAsync("ana", "batches")).Output);
        Assert.Matches("\nstate +paused\n(.*\n)*history .* by ana\n", (await node.RunAsync("ana", $"jobs {id}")).Output);
    }

    [Fact]
    public async Task Batches_are_the_callers_own_but_a_piped_job_list_has_everybodys()
    {
        await node.EnqueueAsync("ana", "of-ana", 1);
        string id = (await node.EnqueueAsync("bob", "of-bob", 1))[0];
        CliRun run = await node.RunAsync("ana", "batches");
        Assert.Contains("of-ana", run.Output, StringComparison.Ordinal);
        Assert.DoesNotContain("of-bob", run.Output, StringComparison.Ordinal);
        Assert.Contains("--all-clients", run.Errors, StringComparison.Ordinal);
        Assert.Contains("of-bob", (await node.RunAsync("ana", "batches --all-clients")).Output, StringComparison.Ordinal);
        Assert.Contains(id, (await node.RunAsync("ana", "jobs --all")).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Batches_suggests_all_clients_only_if_that_would_show_more()
    {
        // On the shared node, op may have jobs from other tests.
        await using var fresh = new SharedNode();
        await fresh.InitializeAsync();
        await fresh.EnqueueAsync("ana", "of-both", 1);
        await fresh.EnqueueAsync("bob", "of-both", 1);
        Assert.Contains("--all-clients", (await fresh.RunAsync("ana", "batches")).Errors, StringComparison.Ordinal);
        Assert.Empty((await fresh.RunAsync("op", "batches")).Errors);
    }
}
