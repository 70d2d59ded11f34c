using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Storage;
using JobNode.Tests.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Locks;

/// <summary>Tests that <c>lock</c> makes no lock that is empty, never opens, or reveals another one.</summary>
public sealed class LockSafetyTests : IDisposable
{
    private const ulong Iterations = 20_000_000;

    private readonly TempPath _directory = TempPath.CreateDirectory();

    public LockSafetyTests() => File.WriteAllText(Key, "the secret");

    private string Key => $"{_directory}/key";

    private string Progress => $"{_directory}/progress";

    private string Command => $"lock {Key} --for 1s --progress-file {Progress}";

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("", "", 2)]
    [InlineData("--twice", "", 2)]
    [InlineData("--once", "", 1)]
    [InlineData("", "JOBNODE_ONCE", 1)]
    [InlineData("--once", "JOBNODE_TWICE", 1)]
    [InlineData("--twice", "JOBNODE_ONCE", 2)]
    public async Task A_new_lock_has_two_copies_of_each_chain_unless_told_otherwise(string flag, string variable, int copies)
    {
        await KeepFirstSaveAsync(flag, variable == "" ? [] : [(variable, "true")]);

        Assert.Equal(copies, TestLocks.ReadProgress(Progress).Copies);
    }

    [Theory]
    [InlineData("--twice")]
    [InlineData("--cluster")]
    public async Task Once_is_refused_beside_a_flag_that_computes_twice(string flag)
    {
        CliRun run = await CliRun.OfAsync($"{Command} --once {flag}");

        Assert.Contains($"{flag} cannot be used with --once", run.Errors);
        Assert.Equal(2, run.Code);
    }

    [Theory]
    [InlineData(1, "", 0)]
    [InlineData(1, "--once", 0)]
    [InlineData(1, "--twice", 1)]
    [InlineData(2, "", 0)]
    [InlineData(2, "--twice", 0)]
    [InlineData(2, "--once", 1)]
    public async Task Progress_resumes_with_the_copies_that_it_began_with(int copies, string flag, int code)
    {
        await File.WriteAllTextAsync(Progress, $"{CreateFinished(chains: 1, copies)}");

        CliRun run = await CliRun.OfAsync($"{Command} {flag}");

        Assert.Equal((code, code == 0), (run.Code, run.Errors.Contains("resuming at 100")));
        Assert.Equal(copies == 1 && flag == "", run.Errors.Contains("begun with one computation"));
    }

    [Theory]
    [InlineData(2_592_000, 112, 2, "--for 31d", "--for 30d")]
    [InlineData(31_536_000, 128, 1, "--for 1d", "--for 1y --once")]
    [InlineData(3_153_600_000, 104, 2, "--for 1d", "--for 100y")]
    [InlineData(5400, 100, 2, "--for 1.5h --once", "--for 90min")]
    [InlineData(3600, 100, 2, "--for 1h --cluster", "--for 1h")]
    [InlineData(1.5, 112, 2, "--for 1s", "--for 1500ms")]
    [InlineData(1.0005, 100, 2, "--for 1s", "--for 1000.4975ms")]
    public async Task Other_flags_are_refused_with_those_that_resume_the_lock(
        double seconds, int chains, int copies, string given, string original)
    {
        var state = new LockBuilder(new Digest512[chains], (ulong)Math.Ceiling(seconds * Iterations / chains), copies);
        Array.Fill(state.Pieces, state.Pieces[0] with { Done = state.Iterations });
        await File.WriteAllTextAsync(Progress, $"{state}");

        CliRun refused = await CliRun.OfAsync(Command.Replace("--for 1s", given));

        Assert.Contains($"repeat the command with {original}, and without ", refused.Errors);
        Assert.DoesNotContain("corrupt", refused.Errors);
        Assert.Equal((1, 0), (refused.Code, (await CliRun.OfAsync(Command.Replace("--for 1s", original))).Code));
    }

    [Fact]
    public async Task The_variable_for_once_applies_only_to_a_new_lock()
    {
        await File.WriteAllTextAsync(Progress, $"{CreateFinished(chains: 1, copies: 2)}");

        CliRun run = await CliRun.OfAsync(Command, ("JOBNODE_ONCE", "true"));

        Assert.Equal((0, true), (run.Code, run.Errors.Contains("resuming at 100")));
    }

    [Theory]
    [InlineData(99)]
    [InlineData(199)]
    public async Task A_chain_whose_copies_differ_is_computed_again_and_reported(int wrongPiece)
    {
        LockBuilder state = CreateFinished(chains: 100, copies: 2);
        state.Pieces[wrongPiece] = state.Pieces[wrongPiece] with { Digest = HashFunction.Sha512.Hash("wrong"u8) };
        await File.WriteAllTextAsync(Progress, $"{state}");

        CliRun run = await CliRun.OfAsync(Command);

        Assert.Contains("differ for 1 of 100 chains", run.Errors);
        Digest512 end = Hashing.Vectors.Compute(TimeLock.CreatePiece(state.Starts[^1], 0, state.Iterations));
        Assert.Equal("the secret"u8, TimeLock.Parse(run.Output).Decrypt(end));
    }

    [Fact]
    public async Task The_first_save_refuses_another_secret_wherever_it_is_restored()
    {
        string saved = await KeepFirstSaveAsync();
        string restored = $"{_directory}/restored";
        File.Move(Progress, restored);
        await File.WriteAllTextAsync(Key, "the secret\n");

        CliRun run = await CliRun.OfAsync(Command.Replace(Progress, restored));

        Assert.Matches("another secret.*the original secret.*To start over.*rm .*restored", run.Errors);
        Assert.Equal((1, "", saved), (run.Code, run.Output, await File.ReadAllTextAsync(restored)));
    }

    [Fact]
    public async Task Two_ties_of_one_secret_differ_and_a_reader_that_knows_no_ties_finds_no_state()
    {
        string first = await KeepFirstSaveAsync();
        File.Delete(Progress);
        string second = await KeepFirstSaveAsync();

        Assert.NotEqual(SecretTie.Find(first)!.Hash, SecretTie.Find(second)!.Hash);
        Assert.Null(LockBuilder.Parse(first));
    }

    [Fact]
    public async Task The_progress_of_a_cluster_refuses_another_secret_before_any_request()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "");
        var state = new ClusterLockState([default], Iterations, []);
        await File.WriteAllTextAsync(Progress, $"{SecretTie.Create("another"u8, salt: default)}{state}");

        CliRun run = await node.RunAsync($"{Command} --cluster");

        Assert.Contains("belongs to another secret", run.Errors);
        Assert.Equal((1, 0), (run.Code, node.Calls.Count));
    }

    /// <summary>Saved progress must resume in later versions, so the hash is pinned.</summary>
    [Fact]
    public void A_tie_is_a_quarter_of_a_million_iterations_of_the_salt_and_the_secret() =>
        Assert.StartsWith("1e5334669777b09200ae79ddc2d266a6", $"{SecretTie.Create("the secret"u8, salt: default).Hash}");

    [Fact]
    public async Task A_damaged_tie_is_reported_as_corrupt()
    {
        string tie = $"{SecretTie.Create("the secret"u8, salt: default)}".Replace(" 00", " 01");
        await File.WriteAllTextAsync(Progress, tie + TestLocks.NearlyFinishedProgress());

        CliRun run = await CliRun.OfAsync(Command);

        Assert.Contains("is corrupt", run.Errors);
        Assert.Equal((1, ""), (run.Code, run.Output));
    }

    /// <summary>The name has the first start, and the hash of the last one with "the secret".</summary>
    [Theory]
    [InlineData("0000000000000000-0da2fefe8b0732aa", "the secret", 0)]
    [InlineData("0000000000000000-0da2fefe8b0732aa", "another secret", 1)]
    [InlineData("1111111111111111-0da2fefe8b0732aa", "another secret", 0)]
    public async Task A_marker_of_an_older_version_ties_its_own_chains_only(string marker, string secret, int code)
    {
        await File.WriteAllTextAsync(Progress, $"{CreateFinished(chains: 1, copies: 1)}");
        await File.WriteAllTextAsync($"{Progress}.jobnode-printed-{marker}", "");
        await File.WriteAllTextAsync(Key, secret);

        CliRun run = await CliRun.OfAsync(Command);

        Assert.Equal((code, code == 1), (run.Code, run.Errors.Contains("belongs to another secret")));
        Assert.Equal(code == 0 ? 0 : 2, Directory.GetFiles(_directory, "progress*").Length);
    }

    [Theory]
    [InlineData("0a")]
    [InlineData("20090b0c0d0a")]
    [InlineData("c2a0e380800a")]
    [InlineData("efbbbf")]
    [InlineData("efbbbf0d0a")]
    [InlineData("efbbbfefbbbf0d0a")]
    [InlineData("0aefbbbf")]
    [InlineData("fffe")]
    [InlineData("fffe0d000a00")]
    [InlineData("feff000d000a")]
    [InlineData("fffe0d0a")]
    [InlineData("fffe0d000a000a")]
    [InlineData("fffe00000d0000000a000000")]
    [InlineData("0000feff0000000a")]
    public async Task White_space_and_byte_order_marks_are_no_secret(string hex)
    {
        await File.WriteAllBytesAsync(Key, Convert.FromHexString(hex));

        CliRun run = await CliRun.OfAsync(Command);

        Assert.Contains("there is no secret", run.Errors);
        Assert.Equal((2, "", false), (run.Code, run.Output, File.Exists(Progress)));
    }

    [Theory]
    [InlineData("20780d0a")]
    [InlineData("efbbbf780a")]
    [InlineData("fffe78000d000a00")]
    [InlineData("fffe78")]
    [InlineData("00")]
    [InlineData("a0")]
    [InlineData("0ac3")]
    [InlineData("efbb")]
    [InlineData("ff")]
    public async Task Any_other_secret_is_locked_byte_for_byte(string hex)
    {
        await File.WriteAllBytesAsync(Key, Convert.FromHexString(hex));
        await File.WriteAllTextAsync(Progress, $"{CreateFinished(chains: 1, copies: 2)}");

        CliRun run = await CliRun.OfAsync(Command);

        Assert.Equal(hex, Convert.ToHexStringLower(TimeLock.Parse(run.Output).Decrypt(default)));
    }

    /// <summary>Returns finished chains whose starts and ends are all zeros.</summary>
    private static LockBuilder CreateFinished(int chains, int copies)
    {
        var state = new LockBuilder(new Digest512[chains], Iterations / (ulong)chains, copies);
        Array.Fill(state.Pieces, state.Pieces[0] with { Done = state.Iterations });
        return state;
    }

    /// <summary>Begins a lock, and ends the command by failing the last sync of its first save.</summary>
    private async Task<string> KeepFirstSaveAsync(string flag = "", params (string, string)[] variables)
    {
        using var disk = new SimulatedDisk(_directory) { OnSync = FailOnceSaved };
        Assert.Contains("cannot save progress", (await CliRun.OfAsync($"{Command} {flag}", variables)).Errors);
        return await File.ReadAllTextAsync(Progress);

        void FailOnceSaved(SyncRequest sync)
        {
            if (File.Exists(Progress))
            {
                throw new IOException("Input/output error");
            }
        }
    }
}
