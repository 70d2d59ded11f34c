using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Locks;

[SystemTest]
public sealed class LockVerbTests : IDisposable
{
    private const string Secret = "correct horse battery staple";

    private readonly TempPath _directory = TempPath.CreateDirectory();

    private string Locked => $"{_directory}/lock.json";

    private string Progress => $"{Locked}.place";

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_lock_is_all_that_is_printed_and_its_chains_are_as_long_as_promised()
    {
        await File.WriteAllTextAsync($"{_directory}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync($"lock {_directory}/key.txt --for 1s");
        Assert.Equal(0, run.Code);
        Assert.Contains("Opening it takes 1 s at 20 million iterations per second", run.Errors);

        TimeLock made = TimeLock.Parse(run.Output);
        Assert.InRange(made.Chains * (double)made.Iterations, 20e6, 21e6);
        var opening = new UnlockState(made);
        Assert.Null(opening.CompleteChain([Vectors.Compute(opening.Remaining)]));
        Assert.False(opening.IsRetrying);
    }

    [Theory]
    [InlineData(0, "there is no secret")]
    [InlineData(4097, "age -e -i key.txt")]
    public async Task A_secret_that_cannot_be_locked_is_rejected_before_any_work(int length, string hint)
    {
        await File.WriteAllBytesAsync($"{_directory}/key.txt", new byte[length]);
        CliRun run = await CliRun.OfAsync($"lock {_directory}/key.txt --for 100d");
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    [BinaryTest]
    public async Task A_machine_whose_results_never_agree_writes_no_lock_and_keeps_its_progress()
    {
        Shell run = await Shell.TryAsync($"echo secret | {KernelFault.Variable}=always '{Needs.Binary()}' lock --for 1s "
            + $"--progress-file {Progress} -o {Locked}");

        Assert.Contains("miscalculates too often", run.Output);
        Assert.Equal((false, true), (File.Exists(Locked), File.Exists(Progress)));
    }

    [Fact]
    public async Task Lock_resumes_from_its_progress_file()
    {
        // A lock that takes years, with one iteration left in each chain.
        const ulong Years = 1_000_000_000_000_000;
        var builder = new LockBuilder([SeedOf(1), SeedOf(2)], Years, copies: 2);
        foreach (ref ChainPiece piece in builder.Pieces.AsSpan())
        {
            piece = piece with { Done = Years - 1 };
        }

        await File.WriteAllTextAsync(Progress, $"{builder}");
        await File.WriteAllTextAsync($"{_directory}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync($"lock {_directory}/key.txt --for 100000000s --twice --progress-file {Progress}");
        Assert.Equal(0, run.Code);
        TimeLock made = TimeLock.Parse(run.Output);
        Assert.Equal((2, SeedOf(1)), (made.Chains, made.FirstStart));
        Assert.True(made.IsValidEnd(2, HashFunction.Sha512.Hash(SeedOf(2).Bytes)));
        Assert.False(File.Exists(Progress));
    }

    [Theory]
    [InlineData("--progress-file FILE", null)]
    [InlineData("", "JOBNODE_PROGRESS_FILE")]
    public async Task The_progress_file_is_named_by_a_flag_or_a_variable(string flags, string? variable)
    {
        // The error about the corrupt progress shows which file was read.
        await File.WriteAllTextAsync(Progress, "corrupt");
        await File.WriteAllTextAsync($"{_directory}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync(
            $"lock {_directory}/key.txt --for 1s {flags.Replace("FILE", Progress, StringComparison.Ordinal)}",
            variable is null ? [] : [(variable, Progress)]);
        Assert.Equal(1, run.Code);
        Assert.StartsWith($"jobnode: {Progress} is corrupt", run.Errors, StringComparison.Ordinal);
        Assert.Equal(variable is not null, run.Errors.Contains($"The variable {variable}", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("--for 5d", "")]
    [InlineData("--for 9d --twice", "")]
    [InlineData("--for 9d", "7")]
    public async Task A_foreign_or_corrupt_progress_file_is_rejected(string flags, string corruption)
    {
        var builder = new LockBuilder([SeedOf(1)], 9 * 86_400 * 20_000_000UL, copies: 1);
        await File.WriteAllTextAsync(Progress, $"{builder}{corruption}");
        await File.WriteAllTextAsync($"{_directory}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync($"lock {_directory}/key.txt {flags} --progress-file {Progress}");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("Move it away to start over", run.Errors, StringComparison.Ordinal);
        Assert.Equal($"{builder}{corruption}", await File.ReadAllTextAsync(Progress));
    }

    [Fact]
    public async Task A_long_lock_is_refused_if_it_would_save_no_progress()
    {
        await File.WriteAllTextAsync($"{_directory}/key.txt", Secret);

        CliRun run = await CliRun.OfAsync($"lock {_directory}/key.txt --for 1y");

        Assert.Equal((2, ""), (run.Code, run.Output));
        Assert.Contains("needs -o FILE or --progress-file FILE", run.Errors);
    }

    [Fact]
    public async Task A_lock_needs_a_duration()
    {
        CliRun run = await CliRun.OfAsync($"lock {_directory}/key.txt");

        Assert.Equal(2, run.Code);
        Assert.Contains("--for is missing.", run.Errors);
    }

    [Fact]
    public async Task Unlock_prints_only_the_secret()
    {
        File.Copy(Vectors.PathOf("locks/good.json"), Locked);
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((0, Vectors.ReadJson("locks.json").Get<string>("secret")), (run.Code, run.Output));
        Assert.Contains("will be open in about", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    [BinaryTest]
    public async Task A_lock_and_a_token_may_come_from_standard_input()
    {
        string program = Needs.Binary();
        string secret = await Shell.RunAsync(
            $"cd {_directory}; XDG_DATA_HOME=$PWD '{program}' unlock - <'{Vectors.PathOf("locks/good.json")}' 2>/dev/null");
        Assert.Equal(Vectors.ReadJson("locks.json").Get<string>("secret"), secret);
        Shell run = await Shell.TryAsync($"echo short | '{program}' status --token-file -");
        Assert.Contains("line 1: a token must have", run.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Unlock_resumes_from_its_progress_file()
    {
        // This lock would take years, but only five iterations are left.
        const ulong Years = 1_000_000_000_000_000;
        ChainPiece rest = TimeLock.CreatePiece(SeedOf(0), Years - 5, Years);
        TimeLock locked = TimeLock.Create("secret"u8, [SeedOf(1)], [Vectors.Compute(rest)], Years);
        await File.WriteAllTextAsync(Locked, locked.ToJson());
        await File.WriteAllTextAsync(Progress, $"{new UnlockState(locked) { Remaining = rest }}");
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((0, "secret"), (run.Code, run.Output));
    }

    [Fact]
    public async Task Unlock_recomputes_a_wrong_chain_and_keeps_its_progress_file_private()
    {
        Needs.Unix();
        File.Copy(Vectors.PathOf("locks/forged-next.json"), Locked);
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("recomputing it", run.Errors, StringComparison.Ordinal);
        Assert.Contains("chain 4 of 6 has a wrong end on every core", run.Errors, StringComparison.Ordinal);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Progress));
    }

    [Fact]
    public async Task Unlock_refuses_to_start_if_it_cannot_save_its_progress_file()
    {
        File.Copy(Vectors.PathOf("locks/good.json"), Locked);
        Directory.CreateDirectory(Progress + ProgressFile.TempSuffix);
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("Copy the lock to a writable directory", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Unlock_does_not_overwrite_the_progress_file_of_another_lock()
    {
        File.Copy(Vectors.PathOf("locks/good.json"), Locked);
        await File.WriteAllTextAsync(Progress, "the work of months");
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal(1, run.Code);
        Assert.Contains("Move it away", run.Errors, StringComparison.Ordinal);
        Assert.Equal("the work of months", await File.ReadAllTextAsync(Progress));
    }

    private static Digest512 SeedOf(int chain) => BurnIn.SeedOf(chain, TimeLock.ChainFunction);
}
