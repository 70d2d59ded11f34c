using System.Buffers.Binary;
using System.Diagnostics;
using System.Runtime.InteropServices;
using static JobNode.Hashing.Sha512;

namespace JobNode.Hashing;

/// <summary>The result for one way of hashing.</summary>
/// <param name="Path">Its name.</param>
/// <param name="Lanes">Number of chains computed in parallel.</param>
/// <param name="IterationsPerSecond">Per thread; null for messages.</param>
/// <param name="RatioToOpenSsl">Speed relative to OpenSSL; null without OpenSSL.</param>
/// <param name="Note">An explanation, or why there is no result.</param>
/// <param name="ShareOfLimit">Speed relative to <see cref="KernelPath.Limit"/>; null if unknown.</param>
/// <param name="BytesPerSecond">Throughput for messages; null for chains.</param>
internal sealed record HashBenchmarkRow(
    string Path,
    int Lanes,
    double? IterationsPerSecond,
    double? RatioToOpenSsl,
    string Note,
    double? ShareOfLimit = null,
    double? BytesPerSecond = null);

/// <param name="Machine">The processor's name.</param>
/// <param name="Threads">Number of threads.</param>
/// <param name="Rows">OpenSSL, the kernels from the simplest to the widest, long messages, warnings.</param>
internal sealed record HashBenchmarkReport(string Machine, int Threads, IReadOnlyList<HashBenchmarkRow> Rows);

/// <summary>
/// Compares the hash kernels with OpenSSL. All take turns in many short rounds, and each result is the median of the rounds,
/// so that the ratios are reliable even on a busy machine.
/// </summary>
internal static unsafe partial class HashBenchmark
{
    private const int Rounds = 21;
    private const int PieceBytes = 64 << 10;

    public static HashBenchmarkReport Run(TimeSpan perRow, int threads, Action<string>? progress)
    {
        ChainKernel kernel = ChainKernel.Create(null);
        bool hasOpenSsl = NativeLibrary.TryLoad("libcrypto.so.3", out _);
        Contender? openSsl = hasOpenSsl ? new(1, steps => AdvanceWithOpenSsl(new ulong[DigestWords], steps)) : null;
        Contender? openSslStream = hasOpenSsl ? new(1, HashPiecesWithOpenSsl) : null;
        var stream = new Contender(1, HashPieces);
        MessageKernel widest = kernel.MessagePlan.First(kernel.MessagePlan.Lanes);
        var uploads = new Contender(widest.Lanes, pieces => HashPiecesInLanes(widest, pieces));
        Contender[] paths = [.. kernel.Paths.Select(path => Contender.Of(path.Kernels[^1]))];
        Contender?[] limits = [.. kernel.Paths.Select(path => path.Limit is { } limit ? Contender.Of(limit) : null)];

        Contender?[] all = [openSsl, .. paths, .. limits, openSslStream, stream, uploads];
        Measure([.. all.OfType<Contender>()], perRow / Rounds, threads, progress);

        List<HashBenchmarkRow> rows =
        [
            openSsl is null
                ? new("openssl", 1, null, null, "libcrypto.so.3 not found")
                : new("openssl", 1, openSsl.Rate, 1, "its block function in a loop"),
        ];
        rows.AddRange(kernel.Paths.Select((path, i) =>
        {
            double? share = paths[i].RatioTo(limits[i]);
            string note = share > 1 ? "above the limit of the vector units, because one chain does without them" : "";
            return new HashBenchmarkRow(path.Name, path.Lanes, paths[i].Rate, paths[i].RatioTo(openSsl), note, share);
        }));
        if (openSslStream is not null)
        {
            rows.Add(new("openssl-stream", 1, null, 1, "one long message", null, openSslStream.Rate * PieceBytes));
        }

        rows.Add(new("stream", 1, null, stream.RatioTo(openSslStream), "a lone upload", null, stream.Rate * PieceBytes));
        double? gain = uploads.RatioTo(openSslStream);
        rows.Add(new("uploads", widest.Lanes, null, gain, "an upload per lane", null, uploads.Rate * PieceBytes));
        rows.AddRange(kernel.Warnings.Select(warning => new HashBenchmarkRow("none", 0, null, null, warning)));
        return new HashBenchmarkReport(Avx512Library.ProcessorInfo("model name"), threads, rows);
    }

    private static void Measure(Contender[] contenders, TimeSpan slice, int threads, Action<string>? progress)
    {
        foreach (Contender contender in contenders)
        {
            contender.Calibrate(slice);
        }

        using Barrier together = new(threads);
        void RunThread(int thread)
        {
            for (int round = 0; round < Rounds; round++)
            {
                if (thread == 0)
                {
                    progress?.Invoke($"round {round + 1} of {Rounds}");
                }

                foreach (Contender contender in contenders)
                {
                    together.SignalAndWait();
                    contender.Run(round, threads);
                }
            }
        }

        Thread[] others = [.. Enumerable.Range(1, threads - 1).Select(i => new Thread(() => RunThread(i)))];
        Array.ForEach(others, thread => thread.Start());
        RunThread(0);
        Array.ForEach(others, thread => thread.Join());
    }

    private static void HashPieces(ulong pieces)
    {
        byte[] piece = new byte[PieceBytes];
        BodyHasher hasher = new();
        for (; pieces > 0; pieces--)
        {
            hasher.Append(piece);
        }

        hasher.Finish(piece.AsSpan(0, DigestBytes));
    }

    private static void HashPiecesInLanes(MessageKernel kernel, ulong pieces)
    {
        ulong[] states = new ulong[kernel.Lanes * DigestWords];
        nint[] messages = new nint[kernel.Lanes];
        byte[] bytes = new byte[kernel.Lanes * PieceBytes];
        Array.Fill(bytes, (byte)1);
        fixed (byte* first = bytes)
        {
            for (int lane = 0; lane < kernel.Lanes; lane++)
            {
                messages[lane] = (nint)(first + (lane * PieceBytes));
            }

            for (; pieces > 0; pieces--)
            {
                kernel.Absorb(states, messages, PieceBytes / BlockBytes);
            }
        }
    }

    /// <summary>
    /// Repeatedly replaces a digest with its hash, using OpenSSL's function for one block. Init, Update and Final would do more
    /// than a chain needs.
    /// </summary>
    internal static void AdvanceWithOpenSsl(Span<ulong> chain, ulong steps)
    {
        ulong* hash = stackalloc ulong[27];   // The first words of a SHA512_CTX.
        ulong* block = stackalloc ulong[BlockWords];
        chain.CopyTo(new Span<ulong>(hash, DigestWords));
        new Span<ulong>(block, BlockWords).Clear();
        block[8] = BinaryPrimitives.ReverseEndianness(1UL << 63);
        block[15] = BinaryPrimitives.ReverseEndianness(512UL);
        for (; steps > 0; steps--)
        {
            // Not with vectors, which would have to wait until the words just written have reached the cache.
            for (int word = 0; word < DigestWords; word++)
            {
                block[word] = BinaryPrimitives.ReverseEndianness(hash[word]);
            }

            InitialState.CopyTo(new Span<ulong>(hash, DigestWords));
            Transform(hash, block);
        }

        new Span<ulong>(hash, DigestWords).CopyTo(chain);
    }

    private static void HashPiecesWithOpenSsl(ulong pieces)
    {
        byte* context = stackalloc byte[512];   // SHA512_CTX has 216 bytes.
        fixed (byte* piece = new byte[PieceBytes])
        {
            Init(context);
            for (; pieces > 0; pieces--)
            {
                Update(context, piece, PieceBytes);
            }

            Final(piece, context);
        }
    }

    // OpenSSL's fastest functions. Without GC transitions, these short calls are as fast as in C.
    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Transform"), SuppressGCTransition]
    private static partial void Transform(ulong* context, ulong* block);

    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Init"), SuppressGCTransition]
    private static partial void Init(byte* context);

    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Update"), SuppressGCTransition]
    private static partial void Update(byte* context, byte* data, nuint length);

    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Final"), SuppressGCTransition]
    private static partial void Final(byte* digest, byte* context);

    /// <summary>One way of hashing, which advances a chain in each of its lanes.</summary>
    private sealed class Contender(int lanes, Action<ulong> advance)
    {
        private readonly double[] _rates = new double[Rounds];
        private ulong _steps = 1;

        public double Rate => Median(_rates);

        public static Contender Of(LaneKernel kernel) =>
            new(kernel.Lanes, steps => kernel.Advance(new ulong[kernel.Lanes * DigestWords], steps));

        public double? RatioTo(Contender? other) =>
            other is null ? null : Median(_rates.Zip(other._rates, (mine, its) => mine / its));

        /// <summary>Finds out how many steps fit into the time.</summary>
        public void Calibrate(TimeSpan slice)
        {
            double seconds;
            while ((seconds = Time()) < slice.TotalSeconds / 4)
            {
                _steps *= 2;
            }

            _steps = Math.Max(1, (ulong)(_steps * slice.TotalSeconds / seconds));
        }

        /// <summary>Adds one thread's share to the mean rate of the round.</summary>
        public void Run(int round, int threads)
        {
            double rate = lanes * (double)_steps / Time() / threads;
            lock (_rates)
            {
                _rates[round] += rate;
            }
        }

        private double Time()
        {
            long start = Stopwatch.GetTimestamp();
            advance(_steps);
            return Math.Max(Stopwatch.GetElapsedTime(start).TotalSeconds, 1e-9);
        }

        private static double Median(IEnumerable<double> values) => values.Order().ElementAt(Rounds / 2);
    }
}
