using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Tests.Hashing;
using JobNode.Tests.Hashing.Gpus;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Chains;

public sealed class GpuFlagTests : IDisposable
{
    private static readonly (string, string) AlwaysWrong = (KernelFault.GpuVariable, "always");

    private readonly TempPath _directory = TempPath.CreateDirectory();

    public GpuFlagTests() => File.WriteAllText(Secret, "the secret");

    private string Secret => $"{_directory}/key.txt";

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("lock FILE --for 1s --gpu 1", "--gpu names OpenCL device 1, which does not exist. This machine has GPU 0 (Fake)")]
    [InlineData("verify --check FILE -i 1 --gpu 0,3", "device 3, which does not exist")]
    [InlineData("burnin --gpu 1", "does not exist")]
    [InlineData("bench hash --gpu 1", "does not exist")]
    [InlineData("burnin --gpu all", "expected auto, off, or numbers")]
    [InlineData("burnin --gpu 0,", "expected auto, off, or numbers")]
    [InlineData("verify FILE -i 5 --gpu 0 --cluster", "cannot be used with --cluster")]
    public async Task A_device_that_cannot_be_used_is_a_usage_error(string line, string expected)
    {
        var machine = new FakeGpus(FakeGpus.Device(0));
        CliRun run = await CliRun.WithGpusAsync(machine, line.Replace("FILE", Secret));
        Assert.Contains(expected, run.Errors);
        Assert.Equal((2, 0), (run.Code, machine.Running));
    }

    [Fact]
    public async Task Without_OpenCL_the_error_names_the_variable_and_says_what_to_install()
    {
        CliRun run = await CliRun.OfAsync("burnin", ("JOBNODE_GPU", "0"));
        Assert.Contains("JOBNODE_GPU names OpenCL device 0, which does not exist. This machine has none.", run.Errors);
        Assert.Contains(JobNode.Platform.OpenClLoader.FindMissingStep(), run.Errors);
    }

    [Theory]
    [InlineData("", @"[\d.]+ (h|min) on GPU 0 \(Fake\), and its file will have about 1\.\dMB\. ")]
    [InlineData("--once", @"[\d.]+ (h|min) on GPU 0 \(Fake\), and its file will have about 3\.\dMB\. ")]
    [InlineData("--gpu off", @"[\d.]+ [a-z]+\. ")]
    public async Task A_long_lock_fills_the_GPU_and_names_it_with_the_time_and_the_size(string flags, string expected)
    {
        var machine = new FakeGpus(FakeGpus.Device(0, units: 132)) { SecondsPerStep = 1.3e-6 };
        CliRun run = await CliRun.WithGpusAsync(machine, $"lock {Secret} --for 30d {flags}");
        Assert.Matches($"^jobnode: creating this lock takes about {expected}", run.Errors);
    }

    [Fact]
    public async Task A_lock_begins_on_the_CPU_if_the_devices_cannot_be_listed()
    {
        var machine = new FakeGpus { BeforeList = () => throw new GpuException("it hangs") };
        CliRun run = await CliRun.WithGpusAsync(machine, $"lock {Secret} --for 30d");
        Assert.Matches("^jobnode: the GPUs cannot be listed: it hangs. .* CPU.*\njobnode: creating this lock takes", run.Errors);
    }

    [Fact]
    public async Task A_lock_that_was_begun_on_the_CPU_says_that_a_new_one_would_be_faster()
    {
        var month = new LockBuilder([.. Enumerable.Repeat(HashFunction.Sha512.Hash([]), 100)], 200_000UL * 86_400 * 30, 2);
        await File.WriteAllTextAsync($"{_directory}/progress", $"{month}");
        var machine = new FakeGpus(FakeGpus.Device(0, units: 132))
        {
            SecondsPerStep = 1.3e-6,
            BeforeCall = () => throw new OperationCanceledException("Ctrl-C"),
        };
        (_, _, string errors, _) =
            await CliRun.WithGpusAsync(machine, $"lock {Secret} --for 30d --gpu 0 --progress-file {_directory}/progress");
        Assert.Matches(@"too few chains to fill a GPU\. A new one takes about [\d.]+ (h|min) on GPU 0 .* delete ", errors);
    }

    [Fact]
    public void A_locks_size_is_as_announced()
    {
        var state = new LockBuilder([.. Enumerable.Repeat(HashFunction.Sha512.Hash([]), 1000)], 1, 1);
        int length = TimeLock.Create([1], state.Starts, state.Ends, 1).ToJson().ReplaceLineEndings("\n").Length;
        Assert.InRange(length / (1000.0 * TimeLock.BytesPerChain), 1, 1.01);
    }

    /// <summary>Its chains have 300 iterations left. The second copy of one has gone wrong on a GPU, unnoticed.</summary>
    [Fact]
    public async Task A_chain_whose_copies_differ_is_computed_again_on_the_CPU()
    {
        const ulong Length = 200_000;
        var state = new LockBuilder([.. Enumerable.Range(0, 100).Select(i => HashFunction.Sha512.Hash([(byte)i]))], Length, 2);
        foreach (ref ChainPiece piece in state.Pieces.AsSpan())
        {
            piece = piece with { Done = Length - 300, UsedGpu = true };
        }

        state.Pieces[199] = state.Pieces[199] with { Digest = state.Starts[0] };
        await File.WriteAllTextAsync($"{_directory}/progress", $"{state}");
        var machine = new FakeGpus(FakeGpus.Device(0, units: 2));
        CliRun run = await CliRun.WithGpusAsync(machine, $"lock {Secret} --for 1s --gpu 0 --progress-file {_directory}/progress");
        Assert.Contains("differ for 1 of 100 chains", run.Errors);
        Assert.Equal("the secret"u8, TimeLock.Parse(run.Output).Decrypt(Vectors.Compute(state.StartOf(99))));
        Assert.Single(machine.Calls);
    }

    [Theory]
    [InlineData("sha512", 0, false)]
    [InlineData("sha256", 0, true)]
    [InlineData("sha256", 17, false)]
    [InlineData("sha512", 17, true)]
    public async Task The_verdict_on_a_proof_is_true_even_if_the_GPU_miscalculates(string hash, int wrongPiece, bool isFaulty)
    {
        var chain = new TestChain(hash, pieces: 30, step: 300);
        if (wrongPiece > 0)
        {
            chain.FlipBit(wrongPiece);
        }

        await File.WriteAllTextAsync($"{_directory}/proof", chain.ToProof());
        CliRun run = await CliRun.WithGpusAsync(
            new FakeGpus(FakeGpus.Device(0)),
            $"verify {chain.SaveSeed($"{_directory}/seed")} {_directory}/proof --gpu 0 --json",
            isFaulty ? [AlwaysWrong] : []);
        Assert.Equal(wrongPiece > 0 ? 1 : 0, run.Code);
        Assert.Equal(wrongPiece > 0, run.Output.Contains("\"piece\":17"));
        Assert.Equal(isFaulty ? 1 : 0, run.Errors.Split("GPU 0 (Fake) has failed: it has miscalculated").Length - 1);
    }

    [Fact]
    public async Task A_list_of_sums_of_both_functions_fails_only_for_its_wrong_file()
    {
        List<string> lines = [];
        foreach (int file in Enumerable.Range(0, 20))
        {
            byte[] sum = TestChain.Iterate(file < 10 ? "sha512" : "sha256", [(byte)file], 500);
            await File.WriteAllBytesAsync($"{_directory}/{file}", file == 3 ? [] : [(byte)file]);
            lines.Add($"{Convert.ToHexStringLower(sum)}  {_directory}/{(file == 1 ? "missing" : file)}");
        }

        await File.WriteAllLinesAsync($"{_directory}/sums", lines);
        var machine = new FakeGpus(FakeGpus.Device(0));
        CliRun run = await CliRun.WithGpusAsync(machine, $"verify -c {_directory}/sums -i 500 --gpu 0 --quiet --ignore-missing");
        Assert.Equal((1, $"{_directory}/3: FAILED"), (run.Code, run.Output.Trim()));
        Assert.DoesNotContain("has failed", run.Errors);
        Assert.Equal([9, 10], machine.Calls.Select(call => call.Lanes).Distinct());
    }

    [Theory]
    [InlineData(0, 0, "^Right: .* and 1 GPU in ")]
    [InlineData(100, 1, @"^WRONG: GPU 0 \(Fake\) has failed, .*: it has miscalculated")]
    public async Task Burnin_finds_a_single_wrong_lane_of_a_GPU(int wrongLane, int code, string expected)
    {
        Needs.PinnedThreads();
        var machine = new FakeGpus(FakeGpus.Device(0))
        {
            AfterCall = (_, lanes) => lanes.Span[wrongLane].Digest = wrongLane > 0 ? default : lanes.Span[0].Digest,
        };
        CliRun run = await CliRun.WithGpusAsync(machine, "burnin --for 0s");
        Assert.Matches(expected, run.Output);
        Assert.Equal(code, run.Code);
    }

    [Fact]
    public async Task The_benchmark_lists_all_devices_and_measures_the_kernels_of_GPUs()
    {
        var machine = new FakeGpus(FakeGpus.Device(0) with { IsCpu = true }, FakeGpus.Device(1) with { IsNvidia = true });
        using GpuPool pool = machine.CreatePool("auto");
        BenchmarkedDevice[] devices = await GpuBenchmark.RunAsync(pool, TimeSpan.FromMilliseconds(1), _ => { });
        Assert.Empty(devices[0].Rows);
        Assert.Equal(
            ["sha512 nvidia 128 160000", "sha512 plain 128 128000", "sha512 nvidia 1 1250", "sha256 nvidia 128 160000"],
            devices[1].Rows.Take(4).Select(row => $"{row.Hash} {row.Kernel} {row.Lanes} {row.IterationsPerSecond:0}"));
    }
}
