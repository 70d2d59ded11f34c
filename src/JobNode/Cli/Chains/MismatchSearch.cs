using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Cli.Chains;

/// <summary>
/// Looks for an innocent cause when a chain differs from its very start. A correct chain does that too if its length is mistyped,
/// or its list is misread, and only computing can tell.
/// </summary>
internal sealed class MismatchSearch(ParseResult parsed, KernelCatalog kernel)
{
    /// <summary>Every length up to this is tried. Comparing is slower than hashing, so only round ones follow.</summary>
    private const ulong DenseLengths = 1 << 20;

    /// <summary>Iterations between two looks at the cancellation token.</summary>
    private const ulong Slice = 1 << 18;

    /// <summary>A longer search is announced, with the mismatch that caused it.</summary>
    private const double NoticeSeconds = 3;

    /// <summary>Returns the length at which a piece has the expected end, if a search of a few seconds finds one.</summary>
    public Task<ulong?> FindLengthAsync(ChainPiece piece, Digest512 expected, CancellationToken cancellation) =>
        FindAsync(piece, expected, LengthsUpTo(QuickReach(piece.Iterations), piece.Iterations), cancellation);

    /// <summary>Tries other readings of a list whose first piece differs: in reverse, unwrapped, and with other steps.</summary>
    /// <param name="list">The list as it was read.</param>
    /// <param name="isStepCertain">Whether anything but --step says how far apart the points are.</param>
    /// <param name="cancellation">Stops the search.</param>
    /// <exception cref="ProofException">The first piece is right in one of these readings.</exception>
    public async Task RejectMisreadingsAsync(ChainProof list, bool isStepCertain, CancellationToken cancellation)
    {
        ProofLine[] points = [.. list.Points.Take(4)];
        ChainPiece first = list.GetPiece(0);
        ulong step = first.Iterations;
        ulong reach = isStepCertain ? step : Math.Max(QuickReach(step), (ulong)UInt128.Min(2 * (UInt128)step, ulong.MaxValue));
        if (reach / kernel.CreateLanes(list.Function).ChainIterationsPerSecond is > NoticeSeconds and var seconds)
        {
            parsed.WriteNotice($"line {points[0].Number} does not lead to line {points[1].Number}. Trying other readings of the "
                + $"list before the verdict, which takes {HumanFormat.Estimate(seconds)}.");
        }

        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        async Task TryAsync(ChainPiece piece, Digest512 end, IEnumerable<ulong> lengths, Func<ulong, (string, string)> describe)
        {
            if (await FindAsync(piece, end, lengths, stop.Token) is { } length)
            {
                await stop.CancelAsync();
                (string reason, string advice) = describe(length);
                throw new ProofException(points[1].Number, reason, advice, DigestList.Noun);
            }
        }

        List<Task> readings =
        [
            TryAsync(first with { Digest = points[1].Digest }, points[0].Digest, [step], _ =>
                ($"this leads to line {points[0].Number}", "Reverse the list, so that it starts with the input.")),
        ];
        if (!isStepCertain)
        {
            readings.Add(TryAsync(first, points[1].Digest, LengthsUpTo(reach, step), length => (
                $"{HumanFormat.Count((long)length, "iteration")} after line {points[0].Number}, but the step is {step}",
                $"If that is the step that was announced, use --step {length}.")));
        }

        string Join(int i) => list.Function.Format(points[i].Digest) + list.Function.Format(points[i + 1].Digest);
        if (list.Points.Count is >= 4 and var count && count % 2 == 0 && HashFunction.OfDigest(Join(0)) is { } wide
            && wide.TryParse(Join(0), out Digest512 start) && wide.TryParse(Join(2), out Digest512 next))
        {
            readings.Add(TryAsync(new ChainPiece(start, 0, step, wide.Kind), next, [step], _ =>
                ($"the second half of a digest of {wide.Title}", "Put one whole digest on each line.")));
        }

        // A failure takes precedence over the cancellations that it caused.
        await Task.WhenAll(readings);
    }

    /// <summary>Covers a missing zero, within a few seconds of one core.</summary>
    private static ulong QuickReach(ulong length) => (ulong)Math.Clamp(10.0 * length, 1 << 22, 2e7);

    /// <summary>In rising order. Round lengths are powers of two, or have two significant digits.</summary>
    private static IEnumerable<ulong> LengthsUpTo(ulong reach, ulong tried)
    {
        IEnumerable<UInt128> decimals =
            from power in Enumerable.Range(5, 14)
            from digits in Enumerable.Range(10, 90)
            select (UInt128)digits * (ulong)Math.Pow(10, power);
        IEnumerable<UInt128> round = decimals.Concat(Enumerable.Range(0, 64).Select(power => UInt128.One << power));
        return Enumerable.Range(1, (int)DenseLengths).Select(length => (ulong)length)
            .Concat(round.Where(length => length > DenseLengths && length <= reach).Select(length => (ulong)length).Order())
            .Where(length => length != tried);
    }

    /// <summary>Returns the first of the rising positions at which the chain that the piece starts has this digest.</summary>
    private Task<ulong?> FindAsync(
        ChainPiece piece, Digest512 end, IEnumerable<ulong> positions, CancellationToken cancellation) =>
        Task.Run<ulong?>(
            () =>
            {
                ChainLanes lanes = kernel.CreateLanes(HashFunction.Of(piece.Hash));
                (Digest512 digest, ulong done, _, _) = piece;
                lanes.Load(0, digest.Bytes);
                foreach (ulong position in positions)
                {
                    for (ulong steps; (steps = Math.Min(position - done, Slice)) > 0; done += steps)
                    {
                        cancellation.ThrowIfCancellationRequested();
                        lanes.Advance(1, steps);
                    }

                    lanes.Store(0, digest.Bytes);
                    if (digest == end)
                    {
                        return position;
                    }
                }

                return null;
            },
            cancellation);
}
