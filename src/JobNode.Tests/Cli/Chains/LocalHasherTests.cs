using System.Runtime.InteropServices;
using System.Security.Cryptography;
using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;

namespace JobNode.Tests.Cli.Chains;

public sealed class LocalHasherTests
{
    private readonly LocalHasher _hasher = new(KernelCatalog.Create(null), TimeProvider.System, HashFunction.Sha512);

    [Theory]
    [InlineData(0, 1)]
    [InlineData(1, 200_000)]
    [InlineData(3, 100_000)]
    [InlineData(150, 2_000)]
    public async Task Pieces_of_any_number_and_length_are_each_computed_once(int count, int maxSteps)
    {
        var random = new Random(count);
        ulong[] steps = [.. Enumerable.Range(0, count).Select(piece => piece % 10 == 9 ? 0 : (ulong)random.Next(maxSteps))];
        ChainPiece[] pieces = [.. steps.Select((left, piece) => PieceOf(piece, 7, 7 + left))];
        Digest512[] ends = await _hasher.ComputeAsync(pieces, () => { }, default);
        Assert.Equal(steps.Select((left, piece) => Advance(StartOf(piece), left)), ends);
        Assert.Equal(steps.Sum(left => (long)left), (long)_hasher.Iterations);
    }

    [Fact]
    public async Task Endless_parts_take_turns_and_keep_all_their_progress_after_a_cancellation()
    {
        using var stop = new CancellationTokenSource();
        ChainPiece[] pieces =
            [.. Enumerable.Range(0, _hasher.TotalLanes + 1).Select(piece => PieceOf(piece, 0, ulong.MaxValue))];
        void StopOnceAllHaveRun()
        {
            if (pieces.All(piece => piece.Done > 0))
            {
                stop.Cancel();
            }
        }

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => _hasher.ComputeAsync(pieces, StopOnceAllHaveRun, stop.Token));
        Assert.Equal(pieces.Sum(piece => (long)piece.Done), (long)_hasher.Iterations);
        Assert.Equal(Advance(StartOf(0), pieces[0].Done), pieces[0].Digest);
    }

    [Fact]
    public void Pieces_start_in_order_and_those_after_a_wrong_one_are_abandoned()
    {
        ChainPiece[] pieces = [.. Enumerable.Range(0, 1000).Select(piece => PieceOf(piece, 0, piece == 2 ? 50UL : 3))];
        PieceWork work = PieceWork.Of(pieces) with { IsRightEnd = (piece, _) => piece != 20, StopsAtWrongPiece = true };
        var scheduler = new PieceScheduler(work, lanes: 8);
        var turn = new PieceScheduler.Turn();
        while (scheduler.Return(turn))
        {
            scheduler.TakeForCpu(turn, _ => 4);
            foreach (ref ChainPiece piece in CollectionsMarshal.AsSpan(turn.Pieces))
            {
                piece = piece with { Done = piece.Done + 1 };
            }
        }

        scheduler.Publish();
        Assert.All(pieces[..21], piece => Assert.Equal(0UL, piece.Left));
        Assert.All(pieces[29..], piece => Assert.Equal(0UL, piece.Done));
    }

    private static Digest512 StartOf(int piece) => Digest512.From(SHA512.HashData(BitConverter.GetBytes(piece)));

    private static Digest512 Advance(Digest512 start, ulong steps)
    {
        byte[] digest = start.Bytes.ToArray();
        for (; steps > 0; steps--)
        {
            digest = SHA512.HashData(digest);
        }

        return Digest512.From(digest);
    }

    private static ChainPiece PieceOf(int index, ulong done, ulong iterations) =>
        new(StartOf(index), done, iterations, HashFunction.Sha512.Kind);
}
