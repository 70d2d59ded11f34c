using JobNode.Cli;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Tests.Deploy;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

public sealed class LockVerbTests : IDisposable
{
    private const string Secret = "correct horse battery staple";

    private readonly string _folder = Directory.CreateTempSubdirectory("jobnode").FullName;

    private string Locked => $"{_folder}/lock.json";

    private string Place => $"{Locked}.place";

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [Fact]
    public async Task A_lock_is_all_that_is_printed_and_its_chains_are_as_long_as_promised()
    {
        await File.WriteAllTextAsync($"{_folder}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync($"lock {_folder}/key.txt --for 1s");
        Assert.Equal(0, run.Code);
        Assert.Contains("Opening it takes 1 s on a core of 20 million iterations a second", run.Errors);

        TimeLock made = TimeLock.Parse(run.Output);
        Assert.InRange(made.Chains * (double)made.Iterations, 20e6, 21e6);
        var opening = new UnlockState(made);
        Assert.Null(opening.CompleteChain([Vectors.Compute(opening.Remaining)]));
        Assert.False(opening.IsRetrying);
    }

    [Theory]
    [InlineData(0, "there is no secret")]
    [InlineData(4097, "age -e -i key.txt")]
    public async Task A_secret_that_cannot_be_locked_is_refused_before_any_work(int length, string hint)
    {
        await File.WriteAllBytesAsync($"{_folder}/key.txt", new byte[length]);
        CliRun run = await CliRun.OfAsync($"lock {_folder}/key.txt --for 100d");
        Assert.Equal(2, run.Code);
        Assert.Contains(hint, run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task What_differs_is_computed_until_two_results_agree()
    {
        Digest512[] starts = [.. Enumerable.Range(0, 3).Select(BurnIn.SeedOf)];
        int calls = 0;
        Digest512[] ends = await LockVerb.ReconcileAsync(starts, [starts[0], default, starts[2], .. starts], some =>
        {
            // The second chain is wrong again, but only once.
            Digest512[] computed = [.. some];
            computed[1] = calls++ == 0 ? default : computed[1];
            return Task.FromResult(computed);
        });
        Assert.Equal(starts, ends);
        Assert.Equal(2, calls);
    }

    [Fact]
    public async Task Making_a_lock_goes_on_from_its_place()
    {
        // A lock of years, with one iteration left of each chain.
        const ulong Years = 1_000_000_000_000_000;
        var making = new LockBuilder([BurnIn.SeedOf(1), BurnIn.SeedOf(2)], Years, copies: 2);
        foreach (ref ChainPart part in making.Parts.AsSpan())
        {
            part = part with { Done = Years - 1 };
        }

        await File.WriteAllTextAsync(Place, $"{making}");
        await File.WriteAllTextAsync($"{_folder}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync($"lock {_folder}/key.txt --for 100000000s --twice --place {Place}");
        Assert.Equal(0, run.Code);
        TimeLock made = TimeLock.Parse(run.Output);
        Assert.Equal((2, BurnIn.SeedOf(1)), (made.Chains, made.FirstStart));
        Assert.True(made.IsValidEnd(2, BodyHasher.Hash(BurnIn.SeedOf(2).Bytes)));
        Assert.False(File.Exists(Place));
    }

    [Theory]
    [InlineData("--for 5d", "")]
    [InlineData("--for 9d --twice", "")]
    [InlineData("--for 9d", "7")]
    public async Task The_place_of_another_lock_and_a_damaged_one_are_refused(string flags, string damage)
    {
        var making = new LockBuilder([BurnIn.SeedOf(1)], 9 * 86_400 * 20_000_000UL, copies: 1);
        await File.WriteAllTextAsync(Place, $"{making}{damage}");
        await File.WriteAllTextAsync($"{_folder}/key.txt", Secret);
        CliRun run = await CliRun.OfAsync($"lock {_folder}/key.txt {flags} --place {Place}");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("Move it away to make a new lock", run.Errors, StringComparison.Ordinal);
        Assert.Equal($"{making}{damage}", await File.ReadAllTextAsync(Place));
    }

    [Fact]
    public async Task Unlock_prints_only_the_secret_and_leaves_no_place()
    {
        File.Copy(Vectors.PathOf("locks/good.json"), Locked);
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((0, Vectors.ReadJson("locks.json").Get<string>("secret")), (run.Code, run.Output));
        Assert.Contains("will be open in about", run.Errors, StringComparison.Ordinal);
        Assert.Equal([Locked], Directory.GetFiles(_folder));
    }

    [BinaryFact]
    public async Task A_lock_and_a_token_may_come_from_standard_input()
    {
        string program = Repository.PathOf("artifacts/jobnode");
        string secret = await Shell.RunAsync(
            $"cd {_folder}; '{program}' unlock - <'{Vectors.PathOf("locks/good.json")}' 2>/dev/null");
        Assert.Equal(Vectors.ReadJson("locks.json").Get<string>("secret"), secret);
        Shell run = await Shell.TryAsync($"echo short | '{program}' status --token-file -");
        Assert.Contains("line 1: a token must have", run.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Unlock_goes_on_from_its_place()
    {
        // This lock would take years, but only five iterations are left.
        const ulong Years = 1_000_000_000_000_000;
        var rest = new ChainPart(BurnIn.SeedOf(0), Years - 5, Years);
        TimeLock locked = TimeLock.Create("secret"u8, [BurnIn.SeedOf(1)], [Vectors.Compute(rest)], Years);
        await File.WriteAllTextAsync(Locked, locked.ToJson());
        await File.WriteAllTextAsync(Place, $"{new UnlockState(locked) { Remaining = rest }}");
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((0, "secret"), (run.Code, run.Output));
    }

    [Fact]
    public async Task Unlock_computes_a_wrong_chain_again_and_keeps_its_place_for_the_owner_only()
    {
        File.Copy(Vectors.PathOf("locks/forged-next.json"), Locked);
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("computed again", run.Errors, StringComparison.Ordinal);
        Assert.Contains("chain 4 of 6 has a wrong end on every core", run.Errors, StringComparison.Ordinal);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(Place));
    }

    [Fact]
    public async Task Unlock_refuses_to_work_where_it_cannot_save_its_place()
    {
        File.Copy(Vectors.PathOf("locks/good.json"), Locked);
        Directory.CreateDirectory($"{Place}.new");
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.Contains("Copy the lock to a directory where you may write", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Unlock_does_not_replace_the_place_in_another_lock()
    {
        File.Copy(Vectors.PathOf("locks/good.json"), Locked);
        await File.WriteAllTextAsync(Place, "the work of months");
        CliRun run = await CliRun.OfAsync($"unlock {Locked}");
        Assert.Equal(1, run.Code);
        Assert.Contains("Move it away", run.Errors, StringComparison.Ordinal);
        Assert.Equal("the work of months", await File.ReadAllTextAsync(Place));
    }
}
