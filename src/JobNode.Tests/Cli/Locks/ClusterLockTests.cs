using System.Text.Json;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Settings.Text;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Cli.Locks;

/// <summary>
/// Tests <c>jobnode lock --cluster</c> at a node whose jobs complete at once, with the digest of their body. It has no
/// secret jobs, so the command resumes a lock that version 0.34 has begun.
/// </summary>
public sealed class ClusterLockTests : IDisposable
{
    private const int Chains = 100;

    private readonly TempPath _directory = TempPath.CreateDirectory();

    /// <summary>The jobs in the order of their arrival. The node takes one request at a time.</summary>
    private readonly List<FakeJob> _jobs = [];

    /// <summary>Gets each new job with its index, and may change it.</summary>
    private Action<int, FakeJob> _onJob = (_, _) => { };

    /// <summary>Gets the index of each job that is asked for its result.</summary>
    private Action<int> _onResult = _ => { };

    public ClusterLockTests()
    {
        File.WriteAllText($"{_directory}/key", "the secret");
        Digest512[] starts = [.. Enumerable.Range(0, Chains).Select(i => HashFunction.Sha512.Hash([(byte)i]))];
        File.WriteAllText(Progress, $"{new ClusterLockState(starts, iterations: 200_000, quarantines: [])}");
    }

    private string Progress => $"{_directory}/progress";

    private string Command => $"lock {_directory}/key --for 1s --cluster --progress-file {Progress}";

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task Each_chain_is_sent_again_only_after_its_result_was_read_and_until_two_results_agree()
    {
        _onJob = (index, job) =>
        {
            Assert.All(_jobs.Where(other => other != job && other.Body == job.Body), other => Assert.True(other.WasRead));
            job.IsWrong = index is 3 or Chains + 7;
            job.HasExpired = index is 5 or Chains + 9;
        };
        await using FakeNode node = await StartAsync();

        CliRun run = await node.RunAsync(Command);

        AssertOpens(run);
        Assert.Equal((2 * Chains) + 1 + 2 + 1 + 1, _jobs.Count);
        Assert.Contains("can open the lock at once", run.Errors);
        Assert.Contains("Opening it takes 1 s at 20 million iterations per second", run.Errors);
        Assert.Contains("3 results differed", run.Errors);
    }

    [Theory]
    [InlineData(0, "At least half of the work waits for this command")]
    [InlineData(Chains, "but the cluster continues")]
    public async Task An_interrupted_command_says_whether_the_cluster_has_all_the_work(int awaitedJob, string message)
    {
        using var interrupt = new CancellationTokenSource();
        _onResult = index =>
        {
            if (index >= awaitedJob)
            {
                interrupt.Cancel();
            }
        };
        await using FakeNode node = await StartAsync();

        string errors = await InterruptedRun.OfAsync($"{Command} --node {node.Address}", interrupt.Token);

        Assert.Contains(message, errors);
    }

    /// <summary>The 100 chains fill a hundredth of the device, so the 40 million iterations run at 20,000 a second.</summary>
    [Fact]
    public async Task The_estimate_counts_only_the_lanes_of_a_device_that_the_chains_fill()
    {
        await using FakeNode node = await StartAsync();
        node.Status = TestStatus.StatusOf(TestStatus.Node("a", "leader") with
        {
            IterationsPerSecond = 1e4 + 1e6,
            Devices = [new(0, "gpu", Lanes: 10_000, 0, IterationsPerSecond: 1e6, 0, Problem: null)],
        });

        CliRun run = await node.RunAsync(Command);

        Assert.Contains($"That takes {HumanFormat.Estimate(2000)} at", run.Errors);
    }

    [Fact]
    public async Task No_lock_begins_beside_an_older_node()
    {
        File.Delete(Progress);
        await using FakeNode node = await StartAsync();
        node.Status = TestStatus.StatusOf(TestStatus.Node("a", "leader") with { Version = "0.34.0" });

        CliRun run = await node.RunAsync(Command);

        Assert.Equal((1, false), (run.Code, File.Exists(Progress)));
        Assert.Contains("a is too old", run.Errors);
        Assert.Empty(node.Calls);
    }

    [Fact]
    [BinaryTest]
    public async Task A_lock_under_nohup_has_no_notice_but_that_of_a_miscalculation_and_still_opens()
    {
        _onJob = (index, job) => job.IsWrong = index == 3;
        await using FakeNode node = await StartAsync();

        string file = await Shell.RunAsync(
            $"cd {_directory}; nohup '{Needs.Binary()}' {Command} --node {node.Address} >lock 2>&1; cat lock");

        Assert.Matches(@"^jobnode: two results .*\njobnode: 1 result differed .*\n\{", file);
        AssertOpens(new CliRun(0, file, "", Served: null));
    }

    [Fact]
    public async Task A_node_that_was_wrong_twice_alike_spoils_nothing_once_it_is_quarantined()
    {
        await using FakeNode node = await StartAsync();
        _onJob = (index, job) =>
        {
            job.IsWrong = index is 0 or Chains;
            node.Status = node.Status with { LastQuarantineAt = index < (2 * Chains) - 1 ? null : "2027-01-01T00:00:00Z" };
        };

        CliRun run = await node.RunAsync(Command);

        AssertOpens(run);
        Assert.Contains("a node was quarantined", run.Errors);
    }

    [Fact]
    public async Task A_repeat_continues_with_the_same_jobs_and_on_another_cluster_only_if_that_is_named()
    {
        _onJob = (index, job) => job.IsCancelled = index == Chains + 50;
        await using FakeNode node = await StartAsync();
        node.Status = node.Status with { ClusterId = "own" };
        await File.WriteAllTextAsync($"{Progress}.new", "the user's own file");

        CliRun failed = await node.RunAsync(Command);
        Assert.Equal((1, ""), (failed.Code, failed.Output));
        Assert.Contains("was cancelled. Repeat the command", failed.Errors);
        Assert.Contains("with --for 1s --cluster.", (await node.RunAsync(Command.Replace("1s", "2s"))).Errors);
        Assert.Contains("with --for 1s --cluster.", (await node.RunAsync(Command.Replace("--cluster", ""))).Errors);

        node.Status = node.Status with { ClusterId = "shared" };
        Assert.Contains("was begun on another cluster", (await node.RunAsync(Command)).Errors);

        CliRun run = await node.RunAsync($"{Command} --node {node.Address}");
        AssertOpens(run);
        Assert.Contains("can still open the lock. To start over, delete", run.Errors);
        Assert.Contains("resuming at 75", run.Errors);
        Assert.True(File.Exists($"{Progress}.new"));
        Assert.Equal((2 * Chains) + 1, _jobs.Count);
    }

    [Fact]
    public async Task A_file_that_appears_meanwhile_stays_and_costs_no_work_and_a_written_lock_needs_no_cluster()
    {
        _onJob = (_, _) => File.WriteAllText($"{_directory}/taken", "another lock");
        await using FakeNode node = await StartAsync();

        CliRun failed = await node.RunAsync($"{Command} -o {_directory}/taken");
        Assert.Equal((1, "another lock"), (failed.Code, await File.ReadAllTextAsync($"{_directory}/taken")));
        Assert.Contains("repeat the command with --progress-file", failed.Errors);

        string finished = await File.ReadAllTextAsync(Progress);
        Assert.Equal(0, (await node.RunAsync($"{Command} -o {_directory}/lock")).Code);
        await File.WriteAllTextAsync(Progress, finished);
        node.Calls.Clear();

        CliRun run = await node.RunAsync($"{Command} -o {_directory}/lock");
        AssertOpens(run with { Output = await File.ReadAllTextAsync($"{_directory}/lock") });
        Assert.Equal((2 * Chains, 0), (_jobs.Count, node.Calls.Count));
    }

    [Fact]
    public async Task A_cluster_whose_results_never_agree_ends_the_command()
    {
        _onJob = (index, job) => job.IsWrong = index / Chains % 2 == 0;
        await using FakeNode node = await StartAsync();

        CliRun run = await node.RunAsync(Command);

        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("hardly any two results", run.Errors);
    }

    [Theory]
    [InlineData("--cluster", "--cluster needs --progress-file")]
    [InlineData("--node 127.0.0.1:1", "--node needs --cluster")]
    public async Task Flags_that_belong_together_are_required_together(string flags, string error)
    {
        CliRun run = await CliRun.OfAsync($"lock {_directory}/key --for 1s {flags}");
        Assert.Equal(2, run.Code);
        Assert.Contains(error, run.Errors);
    }

    [Fact]
    public async Task No_variable_sends_a_lock_to_a_cluster_or_breaks_a_local_one()
    {
        await File.WriteAllTextAsync(Progress, TestLocks.NearlyFinishedProgress());

        CliRun run = await CliRun.OfAsync(
            Command.Replace("--cluster", ""), ("JOBNODE_CLUSTER", "yes"), ("JOBNODE_NODE", "no such://address"));

        Assert.Equal((0, 1), (run.Code, TimeLock.Parse(run.Output).Chains));
    }

    private async Task<FakeNode> StartAsync()
    {
        FakeNode node = await FakeNode.StartAsync(Answer);
        node.Permissions = "\"enqueue\"";
        return node;
    }

    private void AssertOpens(CliRun run) => AssertOpens(run, Progress);

    /// <summary>Opens a lock whose chains have only their first iteration.</summary>
    internal static void AssertOpens(CliRun run, string progress)
    {
        Assert.True(run.Code == 0, run.Errors);
        var made = TimeLock.Parse(run.Output);
        Digest512 end = HashFunction.Sha512.Hash(made.FirstStart.Bytes);
        for (int chain = 1; chain < made.Chains; chain++)
        {
            end = HashFunction.Sha512.Hash(made.StartAfter(chain, end).Bytes);
        }

        Assert.Equal("the secret"u8, made.Decrypt(end));
        Assert.False(File.Exists(progress));
    }

    private string? Answer(HttpContext http)
    {
        lock (_jobs)
        {
            string path = http.Request.Path.Value!;
            if (http.Request.Method == "POST" && path == "/jobs")
            {
                string[] lines = new StreamReader(http.Request.Body).ReadToEnd().TrimEnd().Split('\n');
                return string.Concat(lines.Select(line => $"{{\"id\":\"{Enqueue(JsonElement.Parse(line)).Id}\"}}\n"));
            }

            if (path is "/jobs" or "/results")
            {
                IEnumerable<string?> views = $"{http.Request.Query["id"]}".Split(',').Select(Read);
                return $"{{\"jobs\":[{string.Join(',', views.OfType<string>())}]}}";
            }

            if (path.StartsWith("/jobs/", StringComparison.Ordinal) && Read(path["/jobs/".Length..]) is { } view)
            {
                return view;
            }

            http.Response.StatusCode = path == "/pullCompleted" ? 403 : 404;
            return FakeNode.ProblemOf(path.Contains("/jobs/") ? "job-unknown" : "batch-unknown", http.Response.StatusCode);
        }
    }

    private FakeJob Enqueue(JsonElement line)
    {
        string key = line.GetProperty("idempotencyKey").GetString()!;
        if (_jobs.Find(job => job.Key == key) is not { } job)
        {
            job = new FakeJob(key, line.GetProperty("data").GetString()!);
            _jobs.Add(job);
            _onJob(_jobs.Count - 1, job);
        }

        return job;
    }

    /// <summary>The read that follows an enqueue finds the job pending.</summary>
    private string? Read(string id)
    {
        FakeJob job = _jobs.Single(each => each.Id == id);
        job.Reads++;
        if (job.WasRead)
        {
            _onResult(_jobs.IndexOf(job));
        }

        Digest512 result = job.IsWrong ? default : HashFunction.Sha512.Hash(Convert.FromBase64String(job.Body));
        return job switch
        {
            { Reads: 1 } => $$"""{"id":"{{id}}","state":"pending"}""",
            { IsCancelled: true } => $$"""{"id":"{{id}}","state":"cancelled"}""",
            { HasExpired: true } => null,
            _ => $$"""{"id":"{{id}}","state":"pulled","result":"{{result}}"}""",
        };
    }

    private sealed record FakeJob(string Key, string Body)
    {
        public string Id { get; } = $"{Guid.NewGuid()}";

        public int Reads { get; set; }

        public bool WasRead => Reads > 1;

        public bool IsWrong { get; set; }

        public bool IsCancelled { get; set; }

        public bool HasExpired { get; set; }
    }
}
