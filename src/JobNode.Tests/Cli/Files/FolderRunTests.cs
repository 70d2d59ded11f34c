using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using JobNode.Forwarding;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Cli.Files;

/// <summary>Seeded histories of one folder and one batch, on a cluster without tokens.</summary>
[SuppressMessage("Design", "CA1001", Justification = "xunit disposes of the cluster through IAsyncLifetime.DisposeAsync.")]
public sealed class FolderRunTests : IAsyncLifetime
{
    /// <summary>One needs no computing, one is finished on arrival, and one is scheduled.</summary>
    private static readonly int[] Counts = [1, 3, 100];

    private readonly TempPath _root = TempPath.CreateDirectory(SymbolicLinks.Resolve);
    private readonly ClusterUnderTest _cluster = new(1, adapt: (options, _) => options with { Threads = 1 });
    private readonly HttpClient _http = new();
    private readonly List<string> _history = [];

    /// <summary>The last finished run of each count, oldest first.</summary>
    private readonly List<(int Count, string Lines)> _lists = [];
    private WebApplication _proxy = null!;

    /// <summary>Whether something has happened that lets a run supersede those with other counts.</summary>
    private bool _mayLoseLists;

    private int _address = 2;
    private int _requestsUntilMove = -1;
    private int _requestsUntilDeath = -1;

    private string Folder => $"{_root}/in";

    public async ValueTask InitializeAsync()
    {
        Needs.Linux();
        Directory.CreateDirectory($"{Folder}/deep");
        await _cluster.StartAsync();
        await _cluster.WaitForLeaderAsync();
        _proxy = await LocalServer.StartAsync(app => app.Run(ForwardAsync));
    }

    public async ValueTask DisposeAsync()
    {
        _http.Dispose();
        await _proxy.DisposeAsync();
        await _cluster.DisposeAsync();
        _root.Dispose();
    }

    [Theory]
    [Seeds(4, quick: 1)]
    public async Task After_every_run_that_succeeds_the_batch_lists_the_folder_as_it_is(int seed)
    {
        var random = new Random(seed);
        int count = Counts[0];
        ChangeFiles(random, changes: 30);
        for (int step = 0; step < 25; step++)
        {
            ChangeFiles(random, random.Next(6));
            count = random.Next(5) == 0 ? random.GetItems(Counts, 1)[0] : count;
            string spelling = random.GetItems([Folder, $"{Folder}/", $"{Folder}/.", $"{Folder}/deep/.."], 1)[0];
            await DisturbAsync(random, spelling);
            _requestsUntilMove = random.Next(12);
            await AssertRunAsync(spelling, count, again: random.Next(10) == 0);
        }
    }

    [Fact]
    public async Task Unchanged_files_keep_their_jobs_at_another_address_and_under_another_spelling()
    {
        ChangeFiles(new Random(1), changes: 9);
        CliRun first = await RunAsync($"enqueue {Folder} -i 1e15 -b b");
        _address++;
        CliRun second = await RunAsync($"enqueue {Folder}/. -i 1e15 -b b");
        Assert.Equal((0, first.Output), (second.Code, second.Output));
        Assert.Contains("as client 127.0.0.2 before", second.Errors, StringComparison.Ordinal);
        Assert.Contains("jobnode results --batch b --client 127.0.0.2", second.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Superseded_jobs_are_counted_stay_readable_and_can_be_cancelled_as_advised()
    {
        Write("a", "b", "c");
        string[] ids = SharedNode.LinesOf(await RunAsync($"enqueue {Folder} -i 1e15 -b b"));
        File.Delete($"{Folder}/a");
        CliRun run = await RunAsync($"enqueue {Folder} -i 1e15 -b b");
        Assert.Contains("2 files: 2 unchanged; 1 earlier result left the list", run.Errors, StringComparison.Ordinal);
        Assert.Contains("jobnode cancel --state superseded --batch b", run.Errors, StringComparison.Ordinal);
        Assert.Contains("\"superseded\":true", (await RunAsync($"jobs {ids[0]} --json")).Output, StringComparison.Ordinal);
        Assert.DoesNotContain(ids[0], (await RunAsync("jobs -b b")).Output, StringComparison.Ordinal);

        Assert.StartsWith("1 job", (await RunAsync("cancel --state superseded --batch b")).Output, StringComparison.Ordinal);
        Assert.Matches("\"pending\":2,.*\"cancelled\":0,.*\"superseded\":1", (await RunAsync("batches --json")).Output);
    }

    [Theory]
    [InlineData("")]
    [InlineData(".jpg")]
    public async Task A_wildcard_is_one_source_whatever_it_matches(string extension)
    {
        Write("1.jpg", "2.jpg", "3.jpg", "notes.txt", "deep/4");
        string Expand() =>
            string.Join(' ', Directory.GetFileSystemEntries(Folder, $"*{extension}").Order(StringComparer.Ordinal));
        await RunAsync($"enqueue {Expand()} -i 1 -b b");
        File.Delete($"{Folder}/1.jpg");
        CliRun run = await RunAsync($"enqueue {Expand()} -i 1 -b b --wait");
        Assert.Equal(new CliRun(0, run.Output, "", null), await RunAsync("results -b b"));
    }

    [Fact]
    public async Task Other_arguments_supersede_nothing_and_say_so()
    {
        Write("a", "b", "c");
        await RunAsync($"enqueue {Folder}/a {Folder}/b -i 1 -b b");
        CliRun run = await RunAsync($"enqueue {Folder}/b {Folder}/c {Folder}/c -i 1 -b b");
        Assert.Equal(0, run.Code);
        Assert.Contains("still lists 1 other job", run.Errors, StringComparison.Ordinal);
        Assert.Equal(PlainLoop(Folder, 1), (await RunAsync("results -b b")).Output);
    }

    /// <summary>The shell passes a single match exactly as it passes a file that was named.</summary>
    [Fact]
    public async Task A_wildcard_with_one_match_left_says_what_the_batch_still_lists()
    {
        Write("a", "b");
        await RunAsync($"enqueue {Folder}/a {Folder}/b -i 1 -b b");
        File.Delete($"{Folder}/a");
        CliRun run = await RunAsync($"enqueue {Folder}/b -i 1 -b b");
        Assert.Contains("still lists 1 other job", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData("deep/")]
    public async Task Files_that_are_sent_by_name_and_moved_away_stay_in_the_list(string folder)
    {
        CliRun run = null!;
        foreach (int hour in (int[])[1, 2, 2, 3])
        {
            Write($"{folder}{hour}a.pdf", $"{folder}{hour}b.pdf");
            run = await RunAsync($"enqueue {Folder}/{folder}{hour}a.pdf {Folder}/{folder}{hour}b.pdf -i 1 -b b");
            Array.ForEach(Directory.GetFiles($"{Folder}/{folder}"), File.Delete);
        }

        Assert.Contains("still lists 4 other jobs besides the 2 of this run", run.Errors, StringComparison.Ordinal);
        Assert.Contains(
            "6 results: 2 from the last run, and 4 others", (await RunAsync("results -b b")).Errors, StringComparison.Ordinal);
        Assert.Equal("1a.pdf 1b.pdf 2a.pdf 2b.pdf 3a.pdf 3b.pdf", await ListAsync());
    }

    [Fact]
    public async Task A_wildcard_whose_files_were_all_edited_supersedes_its_earlier_run()
    {
        Write("a.jpg", "b.jpg", "c.jpg");
        await RunAsync($"enqueue {Folder}/a.jpg {Folder}/b.jpg {Folder}/c.jpg -i 1 -b b");
        File.Delete($"{Folder}/a.jpg");
        await File.WriteAllTextAsync($"{Folder}/b.jpg", "edited");
        await File.WriteAllTextAsync($"{Folder}/c.jpg", "edited");
        CliRun run = await RunAsync($"enqueue {Folder}/./b.jpg {Folder}/./c.jpg -i 1 -b b");
        Assert.Contains("2 files: 2 new or edited; 3 earlier results left the list.", run.Errors, StringComparison.Ordinal);
        Assert.Equal("b.jpg c.jpg", await ListAsync());
    }

    [Fact]
    public async Task A_job_with_its_own_key_leaves_the_list_only_by_a_replace_and_returns_when_it_is_sent_again()
    {
        Write("seed");
        foreach (string flag in (string[])["--idempotency-key 1", "--idempotency-key 2", "", "--again"])
        {
            await RunAsync($"enqueue {Folder}/seed -i 1 -b b {flag}".TrimEnd());
        }

        Assert.Equal("seed seed seed", await ListAsync());
        await RunAsync($"enqueue {Folder}/seed -i 1 -b b --idempotency-key 2 --replace");
        Assert.Equal("seed", await ListAsync());
        await RunAsync($"enqueue {Folder}/seed -i 1 -b b --idempotency-key 1");
        await RunAsync($"enqueue {Folder}/seed -i 1 -b b");
        Assert.Equal("seed seed seed", await ListAsync());
    }

    [Theory]
    [InlineData(" -i 3")]
    [InlineData("/deep -i 1")]
    [InlineData("/deep/b -i 1")]
    public async Task Both_commands_say_when_a_list_mixes_runs_and_a_replace_repairs_it(string earlier)
    {
        Write("a", "deep/b");
        await RunAsync($"enqueue {Folder}{earlier} -b b");
        File.Delete($"{Folder}/deep/b");
        Assert.Contains("with --replace", (await RunAsync($"enqueue {Folder} -i 1 -b b")).Errors, StringComparison.Ordinal);
        Assert.Contains(" from the last run, and ", (await RunAsync("results -b b")).Errors, StringComparison.Ordinal);

        CliRun replaced = await RunAsync($"enqueue {Folder} -i 1 -b b --replace");
        Assert.StartsWith("jobnode: 1 file: 1 unchanged; ", replaced.Errors, StringComparison.Ordinal);
        Assert.Equal(new CliRun(0, PlainLoop(Folder, 1), "", null), await RunAsync("results -b b"));
    }

    [Fact]
    public async Task A_file_whose_key_leads_to_another_batch_is_not_called_unchanged()
    {
        Write("a");
        await RunAsync($"enqueue {Folder}/a -i 1 -b monday --idempotency-key 1");
        CliRun run = await RunAsync($"enqueue {Folder}/a -i 1 -b b --idempotency-key 1");
        Assert.Contains("/a: the batch does not list this job", run.Errors, StringComparison.Ordinal);
        Assert.Contains("1 file: 1 not in the list", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_list_that_was_pulled_and_has_expired_is_missed_until_its_source_is_sent_again()
    {
        Write("1.tgz", "2.tgz", "deep/b");
        await RunAsync($"enqueue {Folder}/1.tgz {Folder}/2.tgz -i 1 -b b");
        await RunAsync("results -b b --pull");
        await RunAsync($"enqueue {Folder}/deep -i 1 -b b");
        var expire = new Expire { FinishedBeforeMs = Limits.MaxTimeMs, Max = 99 };
        await _cluster.Get<CommandRouter>(0).SendAsync(new Command { Expire = expire }, default);
        CliRun partial = await CliRun.OfAsync($"results -b b --pull --node {_cluster.OptionsOf(0).Listen}");
        Assert.Equal(1, partial.Code);
        Assert.Contains("2 jobs have expired", partial.Errors, StringComparison.Ordinal);

        File.Move($"{Folder}/1.tgz", $"{Folder}/3.tgz");
        File.Move($"{Folder}/2.tgz", $"{Folder}/4.tgz");
        await RunAsync($"enqueue {Folder}/3.tgz {Folder}/4.tgz -i 1 -b b");
        CliRun next = await RunAsync("results -b b --pull");
        Assert.Equal(0, next.Code);
        Assert.Contains("no longer has 2 expired results", next.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_replace_needs_a_batch_and_dismisses_the_senders_that_have_stopped()
    {
        Write("a", "deep/b");
        Assert.Equal(2, (await RunAsync($"enqueue {Folder} -i 1 --replace")).Code);
        foreach (string sender in (string[])["source=old", "source=new&run=1&files=9"])
        {
            using HttpResponseMessage begun = await _http.PostAsync($"{_proxy.Urls.Single()}/senders?batch=b&{sender}", null);
            using HttpResponseMessage stopped =
                await _http.PutAsync($"{_proxy.Urls.Single()}/senders?batch=b&lease=0&{sender.Split('&')[0]}", null);
            stopped.EnsureSuccessStatusCode();
        }

        await RunAsync($"enqueue {Folder} -i 1 -b b");
        Assert.Equal(1, (await RunAsync("results -b b")).Code);
        await RunAsync($"enqueue {Folder}/deep -i 1 -b b --replace");
        Assert.Equal("b", await ListAsync());
    }

    [Theory]
    [InlineData("results -b b --pull")]
    [InlineData("enqueue FOLDER -i 1 -b b --wait --pull")]
    public async Task Pulling_a_list_takes_the_superseded_results_out_of_the_queue_too(string command)
    {
        Write("a", "b");
        await RunAsync($"enqueue {Folder} -i 1 -b b");
        File.Delete($"{Folder}/a");
        await RunAsync($"enqueue {Folder} -i 1 -b b");
        CliRun run = await RunAsync(command.Replace("FOLDER", Folder, StringComparison.Ordinal));
        Assert.Equal((0, PlainLoop(Folder, 1)), (run.Code, run.Output));
        Assert.Contains("also pulled 1 superseded result", run.Errors, StringComparison.Ordinal);
        Assert.Equal(0, _cluster.JobsOf(0).Read(tables => tables.Queues.Completed.Count));
    }

    [Fact]
    public async Task Links_are_counted_after_the_first_few()
    {
        Write("a");
        Array.ForEach([1, 2, 3, 4, 5], link => File.CreateSymbolicLink($"{Folder}/{link}", "a"));
        string[] notices = (await RunAsync($"enqueue {Folder} -i 1")).Errors.TrimEnd().Split('\n');
        Assert.Equal((4, "jobnode: 2 more symbolic links were skipped."), (notices.Length, notices[^1]));
    }

    [Fact]
    public async Task Excluded_files_leave_the_list_and_a_pattern_without_a_match_is_reported()
    {
        Write("a", "b.tmp", "deep/c.tmp", "deep/d", "e", @"f\g");
        await RunAsync($"enqueue {Folder} -i 1 -b b");
        CliRun run = await RunAsync(
            $@"enqueue {Folder} -i 1 -b b --exclude *.tmp --exclude {Folder}/deep/ --exclude x --exclude f\?");
        Assert.Contains("--exclude x matches nothing", run.Errors, StringComparison.Ordinal);
        Assert.Matches("^\\w+  .*/a\n\\w+  .*/e\n$", (await RunAsync("results -b b")).Output);
    }

    [Theory]
    [InlineData(".")]
    [InlineData("./")]
    [InlineData("deep/..")]
    public async Task A_pattern_for_hidden_files_does_not_match_the_dots_that_name_a_folder(string spelling)
    {
        Write("a", ".hidden");
        CliRun run = await RunAsync($"enqueue {Folder}/{spelling} -i 1 --wait --exclude .*");
        Assert.Matches("^\\w+  .*/a\n$", run.Output);
    }

    [Fact]
    public async Task An_incomplete_list_is_not_pulled()
    {
        Write("a", "deep/b");
        await RunAsync($"enqueue {Folder}/a -i 1 -b b");
        await RunAsync($"enqueue {Folder}/deep -i 1e15 -b b");
        Assert.Contains("nothing was pulled", (await RunAsync("results -b b --pull")).Errors, StringComparison.Ordinal);
        Assert.Single(SharedNode.LinesOf(await RunAsync("pull -b b")));
    }

    [Theory]
    [InlineData("- -")]
    [InlineData("- a -")]
    public async Task Standard_input_is_refused_the_second_time(string arguments)
    {
        Write("a");
        CliRun run = await RunAsync($"enqueue {arguments.Replace("a", $"{Folder}/a")} -i 1");
        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains("can be read only once", run.Errors, StringComparison.Ordinal);
    }

    private async Task DisturbAsync(Random random, string spelling)
    {
        switch (random.Next(8))
        {
            case 0:
                await RunAsync($"enqueue {spelling} -i 1e15 -b b");
                await RunAsync("cancel -b b --all-clients --yes");
                _mayLoseLists = true;
                break;
            case 1:
                await RunAsync($"pull -b b --top {random.Next(1, 40)}");
                break;
            case 2:
                _history.Add("expire");
                var expire = new Expire { FinishedBeforeMs = Limits.MaxTimeMs, Max = (uint)random.Next(1, 99) };
                await _cluster.Get<CommandRouter>(0).SendAsync(new Command { Expire = expire }, default);
                _mayLoseLists = true;
                break;
            case 3 or 4:
                _requestsUntilDeath = random.Next(1, 9);
                await RunAsync($"enqueue {spelling} -i {random.GetItems(Counts, 1)[0]} -b b");
                (_requestsUntilDeath, _mayLoseLists) = (-1, true);
                _lists.Clear();
                ChangeFiles(random, random.Next(3));
                break;
        }
    }

    private async Task AssertRunAsync(string spelling, int count, bool again)
    {
        CliRun sent = await RunAsync($"enqueue {spelling} -i {count} -b b{(again ? " --again" : "")}");
        (CliRun waited, CliRun listed) = (await RunAsync("wait -b b"), await RunAsync("results -b b --json"));
        string where = string.Join('\n', _history);
        Assert.True(sent.Code + waited.Code + listed.Code == 0, where);

        string lines = PlainLoop(spelling, count);
        _lists.RemoveAll(list => list.Count == count);
        _lists.Add((count, lines));
        List<(int Count, string Lines)> actual = [.. SharedNode.LinesOf(listed)
            .Select(line => System.Text.Json.JsonSerializer.Deserialize(line, JobNode.Api.ApiJson.Default.ListedResult)!)
            .GroupBy(job => (int)job.Iterations, job => $"{job.Result}  {job.Name}\n")
            .Select(list => (list.Key, string.Concat(list)))];
        Assert.True(actual[^1] == (count, lines), where);
        Assert.EndsWith(lines, (await RunAsync("results -b b")).Output, StringComparison.Ordinal);

        // The list of another count is there whole, or not at all.
        Assert.True(
            actual.TrueForAll(list => _lists.Contains(list) || !_lists.Exists(known => known.Count == list.Count)), where);
        Assert.True(_mayLoseLists || actual.SequenceEqual(_lists), where);
        _lists.Clear();
        _lists.AddRange(actual);
        _mayLoseLists = false;
    }

    /// <summary>Returns the file names of a complete list.</summary>
    private async Task<string> ListAsync()
    {
        CliRun run = await RunAsync("results -b b");
        Assert.True(run.Code == 0, string.Join('\n', _history));
        return string.Join(' ', SharedNode.LinesOf(run).Select(Path.GetFileName));
    }

    private async Task<CliRun> RunAsync(string line)
    {
        CliRun run = await CliRun.OfAsync(line, ("JOBNODE_NODE", new Uri(_proxy.Urls.Single()).Authority));
        _history.Add($"{line} at address {_address}: {run.Code} {run.Errors}");
        return run;
    }

    /// <summary>
    /// Changes the client's address, and splits its runs into small requests. From its death on, the node hears nothing of it.
    /// </summary>
    private async Task ForwardAsync(HttpContext http)
    {
        _address = _requestsUntilMove-- == 0 ? 2 + ((_address - 1) % 3) : _address;
        _requestsUntilDeath -= _requestsUntilDeath > 0 ? 1 : 0;
        if (_requestsUntilDeath == 0 || http.Request.ContentLength > 2_000)
        {
            http.Response.StatusCode = _requestsUntilDeath == 0 ? 400 : 413;
            return;
        }

        await Relay.ForwardAsync(http, _cluster.Api(0, "/"), _address);
    }

    private void Write(params string[] names) => Array.ForEach(names, name => File.WriteAllText($"{Folder}/{name}", name));

    /// <summary>There are so few names and contents that files are often equal, and often restored.</summary>
    private void ChangeFiles(Random random, int changes)
    {
        Write("always");
        string AnyPath() => $"{Folder}/{(random.Next(4) == 0 ? "deep/" : "")}{random.Next(20)}";
        for (; changes > 0; changes--)
        {
            string path = AnyPath();
            switch (File.Exists(path) ? random.Next(3) : 0)
            {
                case 0:
                    File.WriteAllText(path, $"{random.Next(3)}");
                    break;
                case 1:
                    File.Move(path, AnyPath(), overwrite: true);
                    break;
                default:
                    File.Delete(path);
                    break;
            }
        }
    }

    private string PlainLoop(string spelling, int count) => string.Concat(
        Directory.GetFiles(Folder, "*", SearchOption.AllDirectories).Order(StringComparer.Ordinal).Select(path =>
            Convert.ToHexStringLower(
                Enumerable.Range(0, count).Aggregate(File.ReadAllBytes(path), (data, _) => SHA512.HashData(data)))
            + $"  {spelling.TrimEnd('/')}{path[Folder.Length..]}\n"));
}
