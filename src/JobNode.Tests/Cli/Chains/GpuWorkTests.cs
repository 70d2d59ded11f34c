using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Jobs;
using JobNode.Tests.Hashing;
using JobNode.Tests.Hashing.Gpus;

namespace JobNode.Tests.Cli.Chains;

/// <summary>How <see cref="LocalHasher"/> divides pieces among the CPU and GPUs, and what it repeats after a failure.</summary>
public sealed class GpuWorkTests
{
    private const double LongWorkSeconds = 1000;

    private readonly LocalHasher _hasher = new(Vectors.Kernel, TimeProvider.System, HashFunction.Sha512);
    private readonly List<string> _failures = [];

    [Theory]
    [InlineData(1)]
    [InlineData(300)]
    public async Task Named_devices_compute_all_pieces_of_any_length(int count)
    {
        var machine = new FakeGpus(FakeGpus.Device(0), FakeGpus.Device(1));
        ChainPiece[] pieces = [.. CreatePieces(count, 500).Select((piece, i) => piece with { Iterations = 500 - (ulong)i })];
        await RunAsync(machine, "0,1", PieceWork.Of(pieces));
        Assert.All(pieces, piece => Assert.True(piece.UsedGpu));
        Assert.Equal(pieces.Sum(piece => (long)piece.Iterations), (long)_hasher.Iterations);
        Assert.Empty(_failures);
    }

    [Theory]
    [InlineData(100_000, 60, 1e-7, 0, false)]
    [InlineData(1, LongWorkSeconds, 1e-7, 0, false)]
    [InlineData(100_000, LongWorkSeconds, 1e-3, 1, false)]
    [InlineData(100_000, LongWorkSeconds, 1e-7, 1, true)]
    public async Task By_default_a_GPU_is_sought_only_for_long_work_in_many_pieces_and_used_only_if_it_is_fast(
        int pieces, double cpuSeconds, double secondsPerStep, int drivers, bool isUsed)
    {
        var machine = new FakeGpus(FakeGpus.Device(0)) { SecondsPerStep = secondsPerStep };
        using GpuPool pool = machine.CreatePool("auto");
        await _hasher.UseGpusAsync(pool, pieces, cpuSeconds);
        Assert.Equal((drivers, isUsed ? "GPU 0 (Fake)" : null), (machine.Started, _hasher.GpuNames));
    }

    [Fact]
    public async Task A_GPU_gets_what_the_cores_cannot_hold_in_whole_widths_and_leaves_the_last_pieces_to_them()
    {
        ChainLanes cpu = Vectors.Kernel.CreateLanes(HashFunction.Sha512);
        var machine = new FakeGpus(FakeGpus.Device(0, units: 10)) { SecondsPerStep = 100 / cpu.FullIterationsPerSecond };
        using GpuPool pool = machine.CreatePool("auto");
        Gpu gpu = Assert.Single(await pool.PrepareAsync(HashFunction.Sha512));
        GpuKernel kernel = gpu.KernelsOf(HashFunction.Sha512)[0];
        var shares = new LaneShares(cpu, cores: 4, [(gpu, kernel)], isForced: false);
        int[] surpluses = [5000, 1281, 1000, 110, 90, -1];
        Assert.Equal([1280, 1280, 1000, 110, 0, 0], surpluses.Select(surplus => shares.OfGpu(kernel, (3 * cpu.Lanes) + surplus)));
    }

    [Fact]
    public async Task The_CPU_and_a_GPU_share_work_by_default_and_the_first_piece_of_a_check_stays_on_the_CPU()
    {
        var machine = new FakeGpus(FakeGpus.Device(0)) { SecondsPerStep = 1e-7 };
        ChainPiece[] pieces = CreatePieces(1000 * Environment.ProcessorCount, 300);
        await RunAsync(machine, "auto", ToCheck(pieces));
        Assert.False(pieces[0].UsedGpu);
        Assert.Contains(pieces, piece => piece.UsedGpu);
    }

    [Fact]
    public async Task After_a_crash_the_CPU_continues_from_the_last_call()
    {
        var machine = new FakeGpus(FakeGpus.Device(0))
        {
            AfterCall = (call, _) => _failures.AddRange(call == 3 ? throw new GpuException("it is gone") : []),
        };
        await RunAsync(machine, "0", PieceWork.Of(CreatePieces(100, 1000)));
        Assert.Equal(["0: it is gone"], _failures);
        Assert.Equal((3, 100_000UL), (machine.Calls.Count, _hasher.Iterations));
    }

    /// <summary>The samples may miss the first fault, which spoils a finished piece, but not the second.</summary>
    [Theory]
    [InlineData("0")]
    [InlineData("0,1")]
    public async Task After_a_miscalculation_the_CPU_repeats_all_that_was_computed_only_once(string choice)
    {
        var machine = new FakeGpus(FakeGpus.Device(0), FakeGpus.Device(1))
        {
            AfterCall = (call, lanes) => Spoil(call == 5 ? lanes : lanes[..(call == 1 ? 1 : 0)]),
        };
        ChainPiece[] pieces = CreatePieces(200, 2100);
        pieces[0] = pieces[0] with { Iterations = 10 };
        await RunAsync(machine, choice, PieceWork.Of(pieces));
        Assert.All(_failures, failure => Assert.EndsWith("it has miscalculated", failure));
        Assert.NotEmpty(_failures);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Two_copies_keep_the_progress_of_a_GPU_unless_it_repeats_its_mistake(bool isRepeated)
    {
        var machine = new FakeGpus(FakeGpus.Device(0))
        {
            AfterCall = (call, lanes) => Spoil(call == 2 || (call == 3 && isRepeated) ? lanes : default),
        };
        var state = new LockBuilder([.. CreatePieces(10, 0).Select(piece => piece.Digest)], 1000, copies: 2);
        await RunAsync(machine, "0", PieceWork.Of(state));
        Assert.All(state.Pieces, piece => Assert.Equal(!isRepeated, piece.UsedGpu));
    }

    [Fact]
    public async Task A_lone_piece_moves_on_if_the_first_of_two_named_devices_fails()
    {
        var machine = new FakeGpus(FakeGpus.Device(0), FakeGpus.Device(1))
        {
            AfterCall = (call, lanes) => Spoil(call == 1 ? lanes : default),
        };
        await RunAsync(machine, "0,1", PieceWork.Of(CreatePieces(1, 1000)));
        Assert.Equal(2, machine.Calls.DistinctBy(call => call.Device).Count());
    }

    [Fact]
    public async Task Progress_that_an_earlier_command_has_made_on_a_GPU_is_repeated_too()
    {
        var saved = new LockBuilder([.. CreatePieces(3, 0).Select(piece => piece.Digest)], 500, copies: 1);
        saved.Pieces[1] = saved.Pieces[1] with { Done = 500, UsedGpu = true };
        LockBuilder resumed = LockBuilder.Parse($"{saved}")!;
        var machine = new FakeGpus(FakeGpus.Device(0)) { AfterCall = (_, lanes) => Spoil(lanes) };
        await RunAsync(machine, "0", PieceWork.Of(resumed));
        Assert.Single(_failures);
    }

    [Theory]
    [InlineData("0")]
    [InlineData("off")]
    public async Task A_piece_that_a_GPU_has_spoiled_is_computed_on_the_CPU_before_any_report(string choice)
    {
        ChainPiece[] pieces = CreatePieces(50, 500);
        PieceWork work = ToCheck(pieces);
        pieces[7] = pieces[7] with { Done = 100, UsedGpu = true };
        await RunAsync(new FakeGpus(FakeGpus.Device(0)), choice, work, () => Assert.All(
            pieces.Index().Where(each => each.Item.Left == 0),
            each => Assert.True(work.IsRightEnd!(each.Index, each.Item.Digest))));
        Assert.Equal(choice == "0" ? ["0: it has miscalculated"] : [], _failures);
    }

    [Fact]
    public async Task If_all_pieces_are_wrong_the_CPU_confirms_only_the_first_ones_and_the_GPU_is_not_blamed()
    {
        const int Count = 2000;
        ChainPiece[] pieces = CreatePieces(Count, 300);
        PieceWork work = PieceWork.Of(pieces) with { IsRightEnd = (_, _) => false, StopsAtWrongPiece = true };
        using GpuPool pool = new FakeGpus(FakeGpus.Device(0, units: 16)).CreatePool("0", _failures);
        await _hasher.UseGpusAsync(pool, Count, cpuSeconds: 0);
        await _hasher.RunAsync(work, () => { }, default);
        Assert.Equal(work.StartOf(0) with { Done = 300, Digest = Vectors.Compute(work.StartOf(0)) }, pieces[0]);
        Assert.InRange(pieces.Count(piece => piece is { Left: 0 }), 1, Count - 1);
        Assert.Empty(_failures);
    }

    private static ChainPiece[] CreatePieces(int count, ulong iterations) =>
    [
        .. Enumerable.Range(0, count)
            .Select(piece => TimeLock.CreatePiece(HashFunction.Sha512.Hash(BitConverter.GetBytes(piece)), 0, iterations)),
    ];

    private static PieceWork ToCheck(ChainPiece[] pieces)
    {
        Digest512[] ends = Array.ConvertAll(pieces, Vectors.Compute);
        return PieceWork.Of(pieces) with { IsRightEnd = (piece, end) => end == ends[piece] };
    }

    private static void Spoil(Memory<GpuLane> lanes)
    {
        foreach (ref GpuLane lane in lanes.Span)
        {
            lane.Digest = HashFunction.Sha512.Hash(lane.Digest.Bytes);
        }
    }

    /// <summary>Asserts that every piece has its right end.</summary>
    private async Task RunAsync(FakeGpus machine, string choice, PieceWork work, Action? report = null)
    {
        using GpuPool pool = machine.CreatePool(choice, _failures);
        await _hasher.UseGpusAsync(pool, work.Pieces.Length, LongWorkSeconds);
        await _hasher.RunAsync(work, report ?? (() => { }), TestContext.Current.CancellationToken);
        Assert.Equal(work.Pieces.Select((_, i) => Vectors.Compute(work.StartOf(i))), work.Pieces.Select(piece => piece.Digest));
    }
}
