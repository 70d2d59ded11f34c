using System.CommandLine;
using System.Text;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary>
/// When the first piece of a chain fails verification, looks for a mistake in how the chain was described, so that a correct
/// chain is not called wrong. Its length may be mistyped, its input or its list may be misread, or it may hash each digest as hex
/// text. Each guess is tested by computing it.
/// </summary>
internal sealed class MismatchSearch(ParseResult parsed, KernelCatalog kernel)
{
    /// <summary>
    /// The longest piece that is recomputed by hashing hex text. No SIMD kernel does that, so trying all <see cref="TextForms"/>
    /// at this length takes about a second.
    /// </summary>
    public const ulong MaxTextLength = 1 << 17;

    /// <summary>The longest chain that is computed just to test a guess. It takes a few seconds on one core.</summary>
    public const ulong MaxQuickLength = 20_000_000;

    /// <summary>Hex text is tried at least this far, in case the length is mistyped too.</summary>
    private const ulong MinTextLength = 1000;

    /// <summary>
    /// Every length up to this is tried. Stopping to compare is slow, so only round ones are tried beyond it.
    /// </summary>
    private const ulong DenseLengths = 1 << 20;

    /// <summary>Every length within this of the given one is tried, however long the chain is.</summary>
    private const int NearLengths = 1 << 14;

    /// <summary>The number of iterations between two looks at the cancellation token.</summary>
    private const ulong Slice = 1 << 18;

    /// <summary>If the search will take longer than this, a notice first tells the user of the mismatch.</summary>
    private const double NoticeSeconds = 3;

    /// <summary>How scripts write a digest before they hash it again.</summary>
    private static readonly (bool IsUpper, string Suffix, string Name)[] TextForms =
    [
        (false, "", "lowercase hex text"),
        (true, "", "uppercase hex text"),
        (false, "\n", "lowercase hex text with a newline"),
        (true, "\n", "uppercase hex text with a newline"),
        (false, "\r\n", "lowercase hex text with CRLF"),
        (true, "\r\n", "uppercase hex text with CRLF"),
        (false, "  -\n", "hex text followed by \"  -\" and a newline"),
    ];

    /// <summary>
    /// Searches for a few seconds for a variant of the piece that ends in the expected digest, <paramref name="end"/>. The error
    /// says where that digest came from: <paramref name="noun"/> is its source, such as "proof", and <paramref name="line"/> its
    /// line there, or 0.
    /// </summary>
    /// <exception cref="ProofException">The chain has that end at another length, or if it hashes hex text.</exception>
    public async Task RejectOtherChainsAsync(
        ChainPiece piece, Digest512 computed, Digest512 end, int line, string noun, CancellationToken cancellation)
    {
        await RejectTextAsync(piece, end, line, noun, cancellation);
        ulong? found = await FindNearAsync(piece, computed, end, cancellation)
            ?? await FindAsync(piece, end, LengthsUpTo(SearchLimit(piece.Iterations), piece.Iterations), cancellation);
        if (found is { } length)
        {
            string advice = line > 0 ? $"Check the counts in the {noun}."
                : $"If that is the intended count, use --iterations {length}.";
            throw new ProofException(line, $"found at iteration {length}, not {piece.Iterations}", advice, noun);
        }
    }

    /// <summary>Returns the decoding of the input, such as hex, from which the chain reaches its expected end, or null.</summary>
    /// <remarks>It tries none if the chain is longer than <see cref="MaxQuickLength"/>.</remarks>
    public async Task<InputReading?> FindReadingAsync(
        VerifyInput input, ChainPiece chain, Digest512 end, CancellationToken cancellation)
    {
        if (chain.Iterations > MaxQuickLength)
        {
            return null;
        }

        foreach (InputReading reading in input.OtherReadings)
        {
            if (await FindAsync(chain with { Digest = reading.Digest }, end, [chain.Iterations], cancellation) is not null)
            {
                return reading;
            }
        }

        return null;
    }

    /// <summary>
    /// Tries other interpretations of a list whose first piece differs: the chain hashes hex text, the list is reversed, each
    /// digest is wrapped over two lines, or the step is another one.
    /// </summary>
    /// <param name="digests">The list as it was read.</param>
    /// <param name="computed">The computed end of its first piece.</param>
    /// <param name="isStepCertain">Whether anything but --step confirms the step, which shortens the search.</param>
    /// <param name="cancellation">Stops the search.</param>
    /// <exception cref="ProofException">The first piece is right in one of these interpretations.</exception>
    public async Task RejectMisreadingsAsync(
        DigestList digests, Digest512 computed, bool isStepCertain, CancellationToken cancellation)
    {
        ChainProof list = digests.Proof;
        ProofLine[] points = [.. list.Points.Take(4)];
        ChainPiece first = list.GetPiece(0);
        ulong step = first.Iterations;
        await RejectTextAsync(first, points[1].Digest, points[1].Number, DigestList.Noun, cancellation);
        await RejectTextAsync(
            first with { Digest = points[1].Digest }, points[0].Digest, points[0].Number, DigestList.Noun, cancellation);
        if (await FindNearAsync(first, computed, points[1].Digest, cancellation) is { } nearStep)
        {
            (string reason, string advice) = DescribeOtherStep(nearStep);
            throw new ProofException(points[1].Number, reason, advice, DigestList.Noun);
        }

        ulong reach = SearchLimit(step);
        if (!isStepCertain)
        {
            ulong twiceTheStep = (ulong)UInt128.Min(2 * (UInt128)step, ulong.MaxValue);
            reach = Math.Max(reach, twiceTheStep);
        }

        double seconds = Math.Max(reach, step) / kernel.CreateLanes(list.Function).ChainIterationsPerSecond;
        if (seconds > NoticeSeconds)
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

        (string Reason, string Advice) DescribeOtherStep(ulong length)
        {
            string reason =
                $"{HumanFormat.Count((long)length, "iteration")} after line {points[0].Number}, but the step is {step}";
            string advice = digests.StatesStep
                ? "Check the counts in the list."
                : $"If that is the step that was announced, use --step {length}.";
            return (reason, advice);
        }

        List<Task> guesses =
        [
            TryAsync(first with { Digest = points[1].Digest }, points[0].Digest, [step], _ =>
                ($"this leads to line {points[0].Number}", "Reverse the list, so that it starts with the input.")),
            TryAsync(first, points[1].Digest, LengthsUpTo(reach, step), DescribeOtherStep),
        ];

        string Join(int i) => list.Function.Format(points[i].Digest) + list.Function.Format(points[i + 1].Digest);
        bool mayBeWrapped = list.Points.Count >= 4 && list.Points.Count % 2 == 0;
        if (mayBeWrapped && HashFunction.OfDigest(Join(0)) is { } wide
            && wide.TryParse(Join(0), out Digest512 start) && wide.TryParse(Join(2), out Digest512 next))
        {
            guesses.Add(TryAsync(new ChainPiece(start, 0, step, wide.Kind), next, [step], _ =>
                ($"the second half of a digest of {wide.Title}", "Put one whole digest on each line.")));
        }

        // A failure takes precedence over the cancellations that it caused.
        await Task.WhenAll(guesses);
    }

    /// <exception cref="ProofException">The piece reaches this end if each digest is hashed as hex text.</exception>
    private static Task RejectTextAsync(ChainPiece piece, Digest512 end, int line, string noun, CancellationToken cancellation) =>
        Parallel.ForEachAsync(TextForms, cancellation, (form, stop) =>
        {
            var function = HashFunction.Of(piece.Hash);
            Digest512 digest = piece.Digest;

            // This tries one iteration more, since some scripts do not count the hash of the input.
            ulong length = piece.Left <= MaxTextLength ? Math.Max(MinTextLength, piece.Left + 1) : MinTextLength;
            for (ulong done = 0; done < length; done++)
            {
                stop.ThrowIfCancellationRequested();
                string hex = function.Format(digest);
                digest = function.Hash(Encoding.ASCII.GetBytes((form.IsUpper ? hex.ToUpperInvariant() : hex) + form.Suffix));
                if (digest == end)
                {
                    const string Advice = "jobnode hashes the bytes of each digest, and cannot check such a chain.";
                    throw new ProofException(line, $"made by hashing each digest as {form.Name}", Advice, noun);
                }
            }

            return ValueTask.CompletedTask;
        });

    /// <summary>
    /// The greatest length to try: ten times the given one, in case a zero is missing, but only seconds of work.
    /// </summary>
    private static ulong SearchLimit(ulong length) => (ulong)Math.Clamp(10.0 * length, 1 << 22, MaxQuickLength);

    /// <summary>Returns the lengths to try, in rising order. Round ones are powers of two, or have two significant digits.
    /// </summary>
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

    /// <summary>
    /// Returns the length at which a piece has its expected end, if that is slightly off. The computed end then leads to the
    /// expected one or the reverse, so the piece need not be computed again.
    /// </summary>
    private async Task<ulong?> FindNearAsync(ChainPiece piece, Digest512 computed, Digest512 end, CancellationToken cancellation)
    {
        ulong[] distances = [.. Enumerable.Range(1, NearLengths).Select(distance => (ulong)distance)];
        if (await FindAsync(piece with { Digest = computed, Done = 0 }, end, distances, cancellation) is { } more)
        {
            return piece.Iterations + more;
        }

        ulong? fewer = await FindAsync(piece with { Digest = end, Done = 0 }, computed, distances, cancellation);
        return fewer < piece.Left ? piece.Iterations - fewer : null;
    }

    /// <summary>Computes a chain, and returns the first of these ascending iteration counts at which it equals the end.</summary>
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
                    while (done < position)
                    {
                        cancellation.ThrowIfCancellationRequested();
                        ulong steps = Math.Min(position - done, Slice);
                        lanes.Advance(1, steps);
                        done += steps;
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
