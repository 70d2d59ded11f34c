using System.Text.Json;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Cli.Extending;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Extending;

/// <summary>Most of these nodes have no hash threads, so the tests log the checkpoints themselves.</summary>
public sealed class ExtendVerbTests : IAsyncLifetime
{
    private const string Idle =
        "jobnode: the chain cannot advance, because no node is computing. Start one without --threads 0.\n";

    private readonly TempPath _directory = TempPath.CreateDirectory();
    private readonly byte[] _content = Guid.NewGuid().ToByteArray();
    private ClusterUnderTest? _cluster;

    private string Input => Path.Join(_directory, "sums");

    private string Proof => Path.Join(_directory, "proof");

    private ClusterUnderTest Cluster => _cluster!;

    public async ValueTask InitializeAsync() => await File.WriteAllBytesAsync(Input, _content);

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _directory.Dispose();
    }

    [Theory]
    [InlineData("sha512")]
    [InlineData("sha256")]
    public async Task A_finite_chain_finishes_can_be_raised_and_then_needs_no_cluster(string hash)
    {
        await StartAsync(threads: 1);
        await ExtendUntilFinishedAsync($"--iterations 1000 --hash {hash}");
        await ExtendUntilFinishedAsync("--iterations 3000");
        JobView[] jobs = await ListAsync();
        await StopAsync();

        Assert.Equal([("extend-from-0", 1000UL), ("extend-from-999", 2001UL)], jobs.Select(job => (job.Name!, job.Iterations)));
        Assert.EndsWith($"\n3000 {Convert.ToHexStringLower(TestChain.Iterate(hash, _content, 3000))}\n", ReadProof());
        Assert.StartsWith("Right: ", (await CliRun.OfAsync($"verify {Input} {Proof}")).Output);
        CliRun again = await ExtendAsync("--iterations 3000");
        Assert.Equal((0, ""), (again.Code, again.Errors));
        Assert.Equal(
            $"{Proof} proves less than a second: 3000 iterations, 0 more than before. The chain is finished.\n", again.Output);
    }

    [Fact]
    public async Task A_new_chain_is_one_endless_and_urgent_job_and_a_paused_one_is_a_failure()
    {
        await StartAsync(threads: 1);
        CliRun first = await ExtendAsync();
        JobView job = Assert.Single(await ListAsync());
        await RunAsync($"pause {job.Id}");
        CliRun paused = await ExtendAsync("--json");

        Assert.Equal((0, ""), (first.Code, first.Errors));
        Assert.EndsWith($" more than before. The new job {job.Id} continues it.\n", first.Output);
        Assert.Equal((ChainJob.Endless, 9, true), (job.Iterations, job.Priority, job.Proof));
        Assert.Equal(1, paused.Code);
        Assert.Contains($"is paused. To resume it, run: jobnode resume {job.Id}", paused.Errors);
        Assert.Equal(job.Id, JsonSerializer.Deserialize(paused.Output, CliJson.Default.ExtendedProof)!.Id);
        Assert.Single(await ListAsync());
    }

    [Fact]
    public async Task The_line_has_the_time_that_is_proved_and_the_gain()
    {
        await StartAsync();
        await File.WriteAllTextAsync(Proof, $"{ProofOf(1)}3456000000000 {HexAt(2)}\n");
        await ExtendAsync();
        await CheckpointAsync(await FindUnfinishedAsync(), done: 1_728_000_000_001, DigestAt(3));
        CliRun run = await ExtendAsync();

        Assert.Equal($"{Proof} proves 3 days: 5184000000000 iterations, 1728000000000 more than before.\n", run.Output);
        Assert.Equal((1, Idle), (run.Code, run.Errors));
    }

    [Fact]
    public async Task The_chain_outlives_any_number_of_cancels_and_a_lost_cluster()
    {
        await StartAsync();
        await ExtendAsync();
        await AdvanceAsync(to: 100);
        for (int cancel = 0; cancel < 3; cancel++)
        {
            await RunAsync($"cancel {(await FindUnfinishedAsync()).Id}");
            await ExtendAsync();
            Assert.Equal(ProofOf(1, 100), ReadProof());
        }

        await AdvanceAsync(to: 200);
        await ExtendAsync();
        await StopAsync();
        await StartAsync();
        await ExtendAsync();
        JobView job = await AdvanceAsync(to: 300);
        await ExtendAsync();

        Assert.Equal(("extend-from-199", ChainJob.Endless - 199), (job.Name, job.Iterations));
        Assert.Equal(ProofOf(1, 100, 200, 300), ReadProof());
        Assert.Equal([Proof, Input], Directory.GetFiles(_directory).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Commands_that_run_at_once_share_one_job()
    {
        await StartAsync();
        string[] proofs = [Proof, Proof, Proof, $"{Proof}.a", $"{Proof}.b"];
        for (int night = 1; night <= 2; night++)
        {
            CliRun[] runs = await Task.WhenAll(proofs.Select(proof => Task.Run(() => RunAsync($"extend {Input} -o {proof}"))));
            Assert.All(runs, run => Assert.EndsWith(Idle, run.Errors));
            Assert.Equal(night, (await ListAsync()).Length);
            await RunAsync($"cancel {(await AdvanceAsync(to: 100 * night)).Id}");
        }

        Assert.All(proofs, proof => Assert.Equal(ProofOf(1, 100), File.ReadAllText(proof)));
    }

    [Fact]
    public async Task A_command_waits_for_another_and_continues_what_that_has_saved()
    {
        await StartAsync();
        using var errors = new StringWriter();
        Task<int> waiting;
        using (File.OpenHandle($"{Proof}.jobnode-busy", FileMode.Create, FileAccess.Write, FileShare.None))
        {
            string[] words = ["extend", Input, "-o", Proof, "--node", Cluster.Api(0, "/").Authority];
            waiting = CliRun.WithStreamsAsync(new LenientClock(), words, TextWriter.Null, TextWriter.Synchronized(errors));
            await Wait.UntilAsync(() => errors.ToString().Contains("waiting for another command"), "the notice");
            await File.WriteAllTextAsync(Proof, ProofOf(1, 100));
        }

        await waiting;
        Assert.Equal("extend-from-99", (await FindUnfinishedAsync()).Name);
    }

    [Fact]
    public async Task What_a_killed_command_has_left_behind_is_removed()
    {
        await StartAsync();
        await File.WriteAllTextAsync($"{Proof}.jobnode-busy", "");
        await File.WriteAllTextAsync($"{Proof}.{Guid.NewGuid():N}.jobnode-output", "jobnode-pro");
        await ExtendAsync();

        Assert.Equal(ProofOf(1), ReadProof());
        Assert.Equal(2, Directory.GetFiles(_directory).Length);
    }

    [Theory]
    [InlineData("640", false)]
    [InlineData("664", false)]
    [InlineData("400", false)]
    [InlineData("640", true)]
    public async Task The_proof_keeps_its_mode(string octal, bool isEmpty)
    {
        Needs.Unix();
        var mode = (UnixFileMode)Convert.ToInt32(octal, 8);
        await File.WriteAllTextAsync(Proof, isEmpty ? "" : ProofOf(1));
        File.SetUnixFileMode(Proof, mode);
        await StartAsync();
        await ExtendAsync();
        await AdvanceAsync(to: 100);
        await ExtendAsync();

        Assert.Equal((ProofOf(1, 100), mode), (ReadProof(), File.GetUnixFileMode(Proof)));
    }

    [Fact]
    public async Task A_job_from_enqueue_is_adopted_and_continued_after_its_cancel()
    {
        await StartAsync();
        await Cluster.EnqueueAsync(0, iterations: ChainJob.Endless);
        string other = (await RunAsync($"enqueue {typeof(TestChain).Assembly.Location} --iterations 1e18 --proof")).Output.Trim();
        string id = (await RunAsync($"enqueue {Input} --iterations 1e18 --proof --priority 9")).Output.Trim();
        JobView job = (await ListAsync()).Single(each => each.Id == id);
        await CheckpointAsync(job, done: 100, DigestAt(100));
        await RunAsync($"proof {id} --partial -o {Proof}");
        await CheckpointAsync(job, done: 200, DigestAt(200));

        Assert.Contains(id, (await ExtendAsync("--json")).Output);
        Assert.Equal((3, ProofOf(1, 100, 200)), ((await ListAsync()).Length, ReadProof()));
        await CheckpointAsync(job, done: 300, DigestAt(300));
        await RunAsync($"cancel {id}");
        await ExtendAsync();

        JobView[] jobs = await ListAsync();
        Assert.Equal((ProofOf(1, 100, 200, 300), "extend-from-299"), (ReadProof(), jobs[^1].Name));
        Assert.Equal(JobStates.Pending, jobs.Single(each => each.Id == other).State);
    }

    [Fact]
    public async Task A_job_that_is_not_rechecked_lends_no_points_to_an_endless_chain()
    {
        await StartAsync();
        await RunAsync($"enqueue {Input} --iterations 5e11 --proof");
        await CheckpointAsync(await FindUnfinishedAsync(), done: 100, DigestAt(7));
        await ExtendAsync();

        Assert.Equal((ProofOf(1), "extend-from-0"), (ReadProof(), (await ListAsync())[^1].Name));
    }

    [Theory]
    [InlineData("1e10", "5e9", "5e11", false)]
    [InlineData("1e15", "1e13", "1e18", false)]
    [InlineData("never", "5e11", "1e18", true)]
    public async Task The_clusters_threshold_decides_whether_a_job_may_lend_its_points(
        string recheck, string iterations, string total, bool isAdopted)
    {
        await StartAsync();
        await RunAsync($"config set recheck {recheck}");
        await RunAsync($"enqueue {Input} --iterations {iterations} --proof");
        await CheckpointAsync(await FindUnfinishedAsync(), done: 100, DigestAt(100));
        await ExtendAsync($"--iterations {total}");

        Assert.Equal(isAdopted ? ProofOf(1, 100) : ProofOf(1), ReadProof());
    }

    [Fact]
    public async Task A_second_endless_job_of_the_chain_is_cancelled_although_the_batch_has_one_that_continues()
    {
        await StartAsync();
        await using var worker = new IdleWorker(Cluster);
        await ExtendAsync();
        await RunAsync($"enqueue {Input} --iterations 1e18 --proof");
        await Wait.UntilAsync(
            async () => await ListAsync() is [{ State: JobStates.Running }, { State: JobStates.Running }], () => "both jobs run");
        await ExtendAsync();

        Assert.Equal([JobStates.Running, JobStates.Cancelled], (await ListAsync()).Select(job => job.State));
    }

    [Fact]
    public async Task A_chain_that_waits_behind_other_jobs_is_a_failure()
    {
        await StartAsync(threads: 1);
        for (int job = 0; job < 20; job++)
        {
            await Cluster.EnqueueAsync(0, iterations: 1_000_000_000);
        }

        string id = (await RunAsync($"enqueue {Input} --iterations 1e18 --proof")).Output.Trim();
        await File.WriteAllTextAsync(Proof, ProofOf(1));
        CliRun run = await ExtendAsync();

        Assert.Equal(1, run.Code);
        Assert.Contains($"waits behind other jobs. Run: jobnode prioritize {id} --priority 9", run.Errors);
    }

    [Fact]
    public async Task Another_token_continues_the_same_job()
    {
        string tokens = Path.Join(_directory, "tokens");
        await File.WriteAllTextAsync(
            tokens, $"{SharedNode.TokenOf("ana")} enqueue ana\n{SharedNode.TokenOf("bob")} enqueue bob\n");
        _cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { ApiTokenFile = tokens });
        Cluster.Http.DefaultRequestHeaders.Authorization = new("Bearer", SharedNode.TokenOf("ana"));
        await Cluster.StartAsync();
        await Cluster.WaitForLeaderAsync();
        await ExtendAsync($"--token {SharedNode.TokenOf("ana")}");
        await AdvanceAsync(to: 100);
        await ExtendAsync($"--token {SharedNode.TokenOf("bob")}");

        Assert.Equal((ProofOf(1, 100), "ana"), (ReadProof(), Assert.Single(await ListAsync()).Client));

        // As after a restore, the job is behind the file.
        await File.WriteAllTextAsync(Proof, ProofOf(1, 100, 200));
        CliRun replaced = await ExtendAsync($"--token {SharedNode.TokenOf("bob")}");
        JobView job = await FindUnfinishedAsync();

        Assert.Contains($"was behind {Proof}, and is cancelled.", replaced.Errors);
        Assert.Equal(("extend-from-199", "bob", ProofOf(1, 100, 200)), (job.Name, job.Client, ReadProof()));
    }

    [Fact]
    public async Task Another_total_replaces_the_job_and_so_does_the_first_one_again()
    {
        await StartAsync();
        await ExtendAsync();
        await AdvanceAsync(to: 100);
        foreach (ulong total in new ulong[] { 5000, ChainJob.Endless, 5000 })
        {
            Assert.Equal(Idle, (await ExtendAsync($"--iterations {total}")).Errors);
            Assert.Equal(total - 99, (await FindUnfinishedAsync()).Iterations);
        }
    }

    [Fact]
    public async Task A_job_that_contradicts_the_proof_stops_the_command_until_it_is_cancelled()
    {
        await StartAsync();
        await ExtendAsync();
        JobView job = await FindUnfinishedAsync();
        await CheckpointAsync(job, done: 100, DigestAt(7));
        await CheckpointAsync(job, done: 900, DigestAt(8));
        await File.WriteAllTextAsync(Proof, ProofOf(1, 100));
        CliRun refused = await ExtendAsync();

        Assert.Equal((1, job.Id), (refused.Code, (await FindUnfinishedAsync()).Id));
        Assert.Contains($"job {job.Id} contradicts {Proof}", refused.Errors);
        await RunAsync($"cancel {job.Id}");
        Assert.Equal(Idle, (await ExtendAsync()).Errors);
        Assert.Equal(("extend-from-99", ProofOf(1, 100)), ((await FindUnfinishedAsync()).Name, ReadProof()));
    }

    [Fact]
    public async Task An_old_copy_of_the_proof_does_not_disturb_the_job_of_a_newer_one()
    {
        await StartAsync();
        await File.WriteAllTextAsync(Proof, ProofOf(1, 100, 200));
        await ExtendAsync();
        await File.WriteAllTextAsync(Proof, ProofOf(1, 100));
        CliRun run = await ExtendAsync();

        Assert.Contains($"continues another copy of {Proof} from iteration 200", run.Errors);
        Assert.Equal((1, ProofOf(1, 100)), (run.Code, ReadProof()));
        Assert.Equal(JobStates.Pending, Assert.Single(await ListAsync()).State);
    }

    [Theory]
    [InlineData("modified", "", 1, "does not begin at")]
    [InlineData("cut", "", 1, "line 3 of the proof: the last line is cut off")]
    [InlineData("text", "", 1, "is not an intact proof")]
    [InlineData("binary", "", 1, "is not a proof")]
    [InlineData("intact", "--hash sha256", 1, "is a chain of SHA-512")]
    [InlineData("intact", "--iterations 99", 2, "already proves 100 iterations")]
    public async Task A_refusal_changes_nothing(string state, string flags, int code, string message)
    {
        string content = state switch
        {
            "cut" => ProofOf(1, 100)[..^9],
            "text" => "Dear diary\n",
            "binary" => "a\0b",
            _ => ProofOf(1, 100),
        };
        await File.WriteAllTextAsync(Proof, content);
        await File.AppendAllTextAsync(Input, state == "modified" ? "\n" : "");
        await StartAsync();
        CliRun run = await ExtendAsync(flags);

        Assert.Contains(message, run.Errors);
        Assert.Equal((code, "", content), (run.Code, run.Output, ReadProof()));
        Assert.Empty(await ListAsync());
    }

    [Theory]
    [InlineData("empty -o DIR/proof", 1, "is empty")]
    [InlineData("missing -o DIR/proof", 1, "does not exist")]
    [InlineData("sums -o DIR/unmounted/proof", 1, "its directory is missing")]
    [InlineData("sums -o -", 2, "keeps the chain in a file")]
    [InlineData("sums", 2, "--output")]
    public async Task No_chain_starts_without_usable_files(string arguments, int code, string message)
    {
        await File.WriteAllTextAsync(Path.Join(_directory, "empty"), "");
        CliRun run = await RunAsync($"extend {_directory}/{arguments.Replace("DIR", _directory)}");

        Assert.Contains(message, run.Errors);
        Assert.Equal((code, 2), (run.Code, Directory.GetFiles(_directory).Length));
    }

    [Fact]
    public async Task A_link_is_refused_in_favor_of_its_target()
    {
        Needs.Unix();
        await File.WriteAllTextAsync(Proof, ProofOf(1));
        File.CreateSymbolicLink($"{Proof}.link", Proof);
        CliRun run = await RunAsync($"extend {Input} -o {Proof}.link");

        Assert.Equal(1, run.Code);
        Assert.EndsWith("Give --output a file's name, such as that of a link's target.\n", run.Errors);
    }

    [Fact]
    public async Task Both_remedies_for_a_job_above_the_clusters_limit_work()
    {
        string raise = $"config set max-iterations {ChainJob.Endless}";
        await StartAsync();
        await RunAsync("config set max-iterations 5000");
        CliRun refused = await ExtendAsync();

        Assert.Equal(1, refused.Code);
        Assert.Contains($"Give the chain a lower total with --iterations, or run as an admin: jobnode {raise}\n", refused.Errors);
        Assert.Equal(Idle, (await ExtendAsync("--iterations 5000")).Errors);
        await RunAsync(raise);
        Assert.Equal(Idle, (await ExtendAsync()).Errors);
    }

    private async Task StartAsync(int threads = 0)
    {
        _cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Threads = threads });
        await _cluster.StartIdleAsync();
    }

    private async Task StopAsync()
    {
        if (_cluster is not null)
        {
            await _cluster.DisposeAsync();
            _cluster = null;
        }
    }

    private Task<CliRun> RunAsync(string line) =>
        CliRun.OfAsync(line, ("JOBNODE_NODE", _cluster?.Api(0, "/").Authority ?? $"127.0.0.1:{Harness.FreePorts.Take(1)[0]}"));

    private Task<CliRun> ExtendAsync(string flags = "") => RunAsync($"extend {Input} -o {Proof} {flags}");

    private Task ExtendUntilFinishedAsync(string flags) => Wait.UntilAsync(
        async () =>
        {
            CliRun run = await ExtendAsync(flags);
            Assert.Equal((0, ""), (run.Code, run.Errors));
            return run.Output.EndsWith("The chain is finished.\n", StringComparison.Ordinal);
        },
        () => "a finished chain");

    private async Task<JobView[]> ListAsync() =>
        [.. (await Cluster.Http.GetFromJsonAsync(Cluster.Api(0, "/jobs?order=first-sent"), ApiJson.Default.JobPage))!.Jobs];

    private async Task<JobView> FindUnfinishedAsync() => Assert.Single(await ListAsync(), job => job.State == JobStates.Pending);

    /// <summary>Computes the only unfinished job from the digest that it was sent, up to a position of the chain.</summary>
    private async Task<JobView> AdvanceAsync(int to)
    {
        JobView job = await FindUnfinishedAsync();
        string proof = await Cluster.Http.GetStringAsync(Cluster.Api(0, $"/jobs/{job.Id}/proof?partial=true"));
        int done = to - (int)Continuation.ParseOffset(job.Name!)!.Value;
        byte[] first = Convert.FromHexString(proof.Split('\n')[1]["1 ".Length..]);
        await CheckpointAsync(job, (ulong)done, TestChain.Iterate("sha512", first, done - 1));
        return job;
    }

    private async Task CheckpointAsync(JobView job, ulong done, byte[] digest)
    {
        var state = new ChainState { Id = Query.ParseJobId(job.Id).ToBytes(), Digest = ByteString.CopyFrom(digest), Done = done };
        await Cluster.Get<Proposer>(0).ProposeAsync([new Command { Checkpoint = state }], default);
    }

    private byte[] DigestAt(int position) => TestChain.Iterate("sha512", _content, position);

    private string HexAt(int position) => Convert.ToHexStringLower(DigestAt(position));

    private string ProofOf(params int[] positions) =>
        $"jobnode-proof 1 sha512\n{string.Concat(positions.Select(position => $"{position} {HexAt(position)}\n"))}";

    private string ReadProof() => File.ReadAllText(Proof);
}
