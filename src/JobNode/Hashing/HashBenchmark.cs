using System.Buffers.Binary;
using System.Diagnostics;
using System.Runtime.InteropServices;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing;

/// <summary>The benchmark result for one implementation.</summary>
/// <param name="Path">The name of the implementation.</param>
/// <param name="Lanes">Number of chains computed in parallel.</param>
/// <param name="IterationsPerSecond">Per thread; null for messages.</param>
/// <param name="RatioToOpenSsl">Throughput relative to OpenSSL; null if OpenSSL is not installed.</param>
/// <param name="Note">A description, or the reason why there is no result.</param>
/// <param name="ShareOfLimit">Throughput relative to <see cref="KernelPath.Roofline"/>; null if unknown.</param>
/// <param name="BytesPerSecond">Throughput for messages; null for chains.</param>
internal sealed record HashBenchmarkRow(
    string Path,
    int Lanes,
    double? IterationsPerSecond,
    double? RatioToOpenSsl,
    string Note,
    double? ShareOfLimit = null,
    double? BytesPerSecond = null);

/// <param name="Machine">The CPU model name.</param>
/// <param name="Threads">The number of threads that ran concurrently.</param>
/// <param name="Rows">In order: OpenSSL, the chain kernels from simplest to widest, long messages, warnings.</param>
internal sealed record HashBenchmarkReport(string Machine, int Threads, IReadOnlyList<HashBenchmarkRow> Rows);

/// <summary>
/// Benchmarks the hash kernels against OpenSSL. Candidates are interleaved over many short rounds and each reports its median,
/// which keeps the ratios reliable on a busy machine.
/// </summary>
internal static unsafe partial class HashBenchmark
{
    private const int Rounds = 21;
    private const int ChunkBytes = 64 << 10;

    public static HashBenchmarkReport Run(TimeSpan perRow, int threads, Action<string>? progress)
    {
        ChainKernel kernel = ChainKernel.Create(null);
        bool hasOpenSsl = NativeLibrary.TryLoad("libcrypto.so.3", out _);
        Candidate? openSsl = hasOpenSsl ? new(1, steps => AdvanceWithOpenSsl(new ulong[DigestWords], steps)) : null;
        Candidate? openSslStream = hasOpenSsl ? new(1, HashChunksWithOpenSsl) : null;
        var stream = new Candidate(1, HashChunks);
        MessageKernel widest = kernel.MessagePlan.FirstKernel(kernel.MessagePlan.Lanes);
        var uploads = new Candidate(widest.Lanes, chunks => HashChunksInLanes(widest, chunks));
        Candidate[] paths = [.. kernel.Paths.Where(path => path.Function == HashFunction.Sha512).Select(path => Candidate.Of(path.Kernels[^1]))];
        Candidate?[] rooflines = [.. kernel.Paths.Where(path => path.Function == HashFunction.Sha512).Select(path => path.Roofline is { } roofline ? Candidate.Of(roofline) : null)];

        Candidate?[] all = [openSsl, .. paths, .. rooflines, openSslStream, stream, uploads];
        Measure([.. all.OfType<Candidate>()], perRow / Rounds, threads, progress);

        List<HashBenchmarkRow> rows =
        [
            openSsl is null
                ? new("openssl", 1, null, null, "libcrypto.so.3 not found")
                : new("openssl", 1, openSsl.Rate, 1, "its block function in a loop"),
        ];
        rows.AddRange(kernel.Paths.Where(path => path.Function == HashFunction.Sha512).Select((path, i) =>
        {
            double? share = paths[i].RatioTo(rooflines[i]);
            string note = share > 1 ? "above the limit of the vector units, because one chain does without them" : "";
            return new HashBenchmarkRow(path.Name, path.Lanes, paths[i].Rate, paths[i].RatioTo(openSsl), note, share);
        }));
        if (openSslStream is not null)
        {
            rows.Add(new("openssl-stream", 1, null, 1, "one long message", null, openSslStream.Rate * ChunkBytes));
        }

        rows.Add(new("stream", 1, null, stream.RatioTo(openSslStream), "a lone upload", null, stream.Rate * ChunkBytes));
        double? gain = uploads.RatioTo(openSslStream);
        rows.Add(new("uploads", widest.Lanes, null, gain, "an upload per lane", null, uploads.Rate * ChunkBytes));
        rows.AddRange(kernel.Warnings.Select(warning => new HashBenchmarkRow("none", 0, null, null, warning)));
        return new HashBenchmarkReport(Avx512Library.ReadCpuInfo("model name"), threads, rows);
    }

    private static void Measure(Candidate[] candidates, TimeSpan slice, int threads, Action<string>? progress)
    {
        foreach (Candidate candidate in candidates)
        {
            candidate.Calibrate(slice);
        }

        using Barrier barrier = new(threads);
        void RunThread(int thread)
        {
            for (int round = 0; round < Rounds; round++)
            {
                if (thread == 0)
                {
                    progress?.Invoke($"round {round + 1} of {Rounds}");
                }

                foreach (Candidate candidate in candidates)
                {
                    barrier.SignalAndWait();
                    candidate.Run(round, threads);
                }
            }
        }

        Thread[] others = [.. Enumerable.Range(1, threads - 1).Select(i => new Thread(() => RunThread(i)))];
        Array.ForEach(others, thread => thread.Start());
        RunThread(0);
        Array.ForEach(others, thread => thread.Join());
    }

    private static void HashChunks(ulong chunks)
    {
        byte[] chunk = new byte[ChunkBytes];
        BodyHasher hasher = new();
        for (; chunks > 0; chunks--)
        {
            hasher.Append(chunk);
        }

        hasher.Finish(chunk.AsSpan(0, 64));
    }

    private static void HashChunksInLanes(MessageKernel kernel, ulong chunks)
    {
        ulong[] states = new ulong[kernel.Lanes * DigestWords];
        nint[] messages = new nint[kernel.Lanes];
        byte[] bytes = new byte[kernel.Lanes * ChunkBytes];
        Array.Fill(bytes, (byte)1);
        fixed (byte* first = bytes)
        {
            for (int lane = 0; lane < kernel.Lanes; lane++)
            {
                messages[lane] = (nint)(first + (lane * ChunkBytes));
            }

            for (; chunks > 0; chunks--)
            {
                kernel.Absorb(states, messages, ChunkBytes / kernel.Function.BlockBytes);
            }
        }
    }

    /// <summary>
    /// Advances a chain with OpenSSL's single-block transform, avoiding the overhead of Init, Update and Final.
    /// </summary>
    internal static void AdvanceWithOpenSsl(Span<ulong> chain, ulong steps)
    {
        ulong* hash = stackalloc ulong[27];   // SHA512_CTX, which starts with the hash value.
        ulong* block = stackalloc ulong[BlockWords];
        chain.CopyTo(new Span<ulong>(hash, DigestWords));
        new Span<ulong>(block, BlockWords).Clear();
        block[8] = BinaryPrimitives.ReverseEndianness(1UL << 63);
        block[15] = BinaryPrimitives.ReverseEndianness(512UL);
        for (; steps > 0; steps--)
        {
            // Scalar on purpose: a vector load of the words just written would stall until the stores reach the cache.
            for (int word = 0; word < DigestWords; word++)
            {
                block[word] = BinaryPrimitives.ReverseEndianness(hash[word]);
            }

            Hashing.Sha512.InitialState.CopyTo(new Span<ulong>(hash, DigestWords));
            Transform(hash, block);
        }

        new Span<ulong>(hash, DigestWords).CopyTo(chain);
    }

    private static void HashChunksWithOpenSsl(ulong chunks)
    {
        byte* context = stackalloc byte[512];   // SHA512_CTX is 216 bytes.
        fixed (byte* chunk = new byte[ChunkBytes])
        {
            Init(context);
            for (; chunks > 0; chunks--)
            {
                Update(context, chunk, ChunkBytes);
            }

            Final(chunk, context);
        }
    }

    // OpenSSL's low-level API, which is its fastest. Suppressing the GC transition makes these calls as cheap as from C.
    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Transform"), SuppressGCTransition]
    private static partial void Transform(ulong* context, ulong* block);

    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Init"), SuppressGCTransition]
    private static partial void Init(byte* context);

    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Update"), SuppressGCTransition]
    private static partial void Update(byte* context, byte* data, nuint length);

    [LibraryImport("libcrypto.so.3", EntryPoint = "SHA512_Final"), SuppressGCTransition]
    private static partial void Final(byte* digest, byte* context);

    /// <summary>An implementation being measured. Each step advances all of its lanes.</summary>
    private sealed class Candidate(int lanes, Action<ulong> advance)
    {
        private readonly double[] _rates = new double[Rounds];
        private ulong _steps = 1;

        public double Rate => Median(_rates);

        public static Candidate Of(LaneKernel kernel) =>
            new(kernel.Lanes, steps => kernel.Advance(new ulong[kernel.Lanes * DigestWords], steps));

        public double? RatioTo(Candidate? other) =>
            other is null ? null : Median(_rates.Zip(other._rates, (rate, otherRate) => rate / otherRate));

        /// <summary>Determines how many steps fit into a time slice.</summary>
        public void Calibrate(TimeSpan slice)
        {
            double seconds;
            while ((seconds = Time()) < slice.TotalSeconds / 4)
            {
                _steps *= 2;
            }

            _steps = Math.Max(1, (ulong)(_steps * slice.TotalSeconds / seconds));
        }

        /// <summary>Runs one slice and adds this thread's share to the round's mean rate.</summary>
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
