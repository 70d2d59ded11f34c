using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using System.Text;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Protocol;
using static JobNode.Hashing.HashFunction;

namespace JobNode.Hashing.Diagnostics;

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
/// <param name="Rows">For SHA-512, in order: OpenSSL, the chain kernels, a lone chain, long messages, warnings.</param>
/// <param name="Sha256Rows">The same for SHA-256, without the warnings.</param>
internal sealed record HashBenchmarkReport(
    string Machine, int Threads, IReadOnlyList<HashBenchmarkRow> Rows, IReadOnlyList<HashBenchmarkRow> Sha256Rows)
{
    /// <summary>The OpenCL devices.</summary>
    public IReadOnlyList<BenchmarkedDevice> Devices { get; init; } = [];

    public IReadOnlyList<HashBenchmarkRow> RowsOf(HashFunction function) => function.Kind switch
    {
        HashKind.Sha512 => Rows,
        HashKind.Sha256 => Sha256Rows,
    };
}

/// <summary>
/// Benchmarks the hash kernels against OpenSSL. Candidates are interleaved over many short rounds and each reports its median,
/// which keeps the ratios reliable on a busy machine.
/// </summary>
internal static unsafe class HashBenchmark
{
    private const int Rounds = 21;
    private const int ChunkBytes = 64 << 10;

    public static HashBenchmarkReport Run(KernelCatalog kernel, TimeSpan perRow, int threads, Action<string>? progress)
    {
        List<HashBenchmarkRow> RowsOf(HashFunction function) => Run(
            kernel, function, candidates => Measure(
                candidates, perRow / Rounds, threads, round => progress?.Invoke($"{function.Title}: {round}")));
        return new HashBenchmarkReport(
            ReadCpuName(),
            threads,
            [
                .. RowsOf(HashFunction.Sha512),
                .. kernel.Warnings.Select(warning => new HashBenchmarkRow("none", 0, null, null, warning)),
            ],
            RowsOf(HashFunction.Sha256));
    }

    private static List<HashBenchmarkRow> Run(KernelCatalog kernel, HashFunction function, Action<Candidate[]> measure)
    {
        OpenSsl? library = OpenSsl.Find(function);
        Candidate? openSsl = library is null ? null : new(1, steps => library.Advance(new ulong[StateWords], steps));
        Candidate? openSslStream = library is null ? null : new(1, chunks => library.HashRepeated(new byte[ChunkBytes], chunks));
        var chain = new Candidate(1, steps => kernel.CreateLanes(function).Advance(1, steps));
        var stream = new Candidate(1, chunks => HashChunks(function, chunks));
        LanePlan<MessageKernel> plan = kernel.MessagePlanOf(function);
        MessageKernel widest = plan.FirstKernel(plan.Lanes);
        var uploads = new Candidate(widest.Lanes, chunks => HashChunksInLanes(widest, chunks));
        KernelPath[] paths = [.. kernel.Paths.Where(path => path.Function == function)];
        Candidate[] full = [.. paths.Select(path => Candidate.Of(path.Kernels[^1]))];
        Candidate?[] rooflines = [.. paths.Select(path => path.Roofline is { } roofline ? Candidate.Of(roofline) : null)];

        Candidate?[] all = [openSsl, chain, .. full, .. rooflines, openSslStream, stream, uploads];
        measure([.. all.OfType<Candidate>()]);

        List<HashBenchmarkRow> rows =
        [
            openSsl is null
                ? new("openssl", 1, null, null, $"{OpenSsl.Library} not found, or it has no block function for {function.Title}")
                : new("openssl", 1, openSsl.Rate, 1, "its block function in a loop"),
        ];
        rows.AddRange(paths.Select((path, i) =>
        {
            double? share = full[i].RatioTo(rooflines[i]);
            bool hasScalarLane = path.Lanes % 2 == 1;
            string note = share > 1 && hasScalarLane
                ? "above the limit of the vector units, because one chain does without them"
                : "";
            return new HashBenchmarkRow(path.Name, path.Lanes, full[i].Rate, full[i].RatioTo(openSsl), note, share);
        }));
        rows.Add(new("chain", 1, chain.Rate, chain.RatioTo(openSsl), "a lone job"));
        if (openSslStream is not null)
        {
            rows.Add(new("openssl-stream", 1, null, 1, "one long message", null, openSslStream.Rate * ChunkBytes));
        }

        rows.Add(new("stream", 1, null, stream.RatioTo(openSslStream), "a lone upload", null, stream.Rate * ChunkBytes));
        double? gain = uploads.RatioTo(openSslStream);
        rows.Add(new("uploads", widest.Lanes, null, gain, "an upload per lane", null, uploads.Rate * ChunkBytes));
        return rows;
    }

    private static void Measure(Candidate[] candidates, TimeSpan slice, int threads, Action<string> progress)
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
                    progress($"round {round + 1} of {Rounds}");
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

    private static void HashChunks(HashFunction function, ulong chunks)
    {
        byte[] chunk = new byte[ChunkBytes];
        BodyHasher hasher = new(function);
        for (; chunks > 0; chunks--)
        {
            hasher.Append(chunk);
        }

        hasher.Finish();
    }

    /// <summary>Returns an empty string on Arm, which reports no name.</summary>
    private static string ReadCpuName()
    {
        const int FirstLeaf = unchecked((int)0x8000_0002);
        if (!X86Base.IsSupported)
        {
            return "";
        }

        int[] name =
        [
            .. Enumerable.Range(FirstLeaf, 3).Select(leaf => X86Base.CpuId(leaf, 0))
                .SelectMany(words => new[] { words.Eax, words.Ebx, words.Ecx, words.Edx }),
        ];
        return Encoding.ASCII.GetString(MemoryMarshal.AsBytes(name.AsSpan())).Trim('\0', ' ');
    }

    private static void HashChunksInLanes(MessageKernel kernel, ulong chunks)
    {
        ulong[] states = new ulong[kernel.Lanes * StateWords];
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

    /// <summary>An implementation being measured. Each step advances all of its lanes.</summary>
    private sealed class Candidate(int lanes, Action<ulong> advance)
    {
        private readonly double[] _rates = new double[Rounds];
        private ulong _steps = 1;

        public double Rate => Median(_rates);

        public static Candidate Of(LaneKernel kernel) =>
            new(kernel.Lanes, steps => kernel.Advance(new ulong[kernel.Lanes * StateWords], steps));

        public double? RatioTo(Candidate? other) =>
            other is null ? null : Median(_rates.Zip(other._rates, (rate, otherRate) => rate / otherRate));

        /// <summary>Determines how many steps fit into a time slice.</summary>
        public void Calibrate(TimeSpan slice)
        {
            double seconds = BestTime();
            while (seconds < slice.TotalSeconds / 8)
            {
                _steps *= 2;
                seconds = BestTime();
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

        /// <summary>Takes the best of three: a first call or a preemption would make a few steps look like a slice.</summary>
        private double BestTime() => Math.Min(Time(), Math.Min(Time(), Time()));

        private double Time()
        {
            long start = Stopwatch.GetTimestamp();
            advance(_steps);
            return Math.Max(Stopwatch.GetElapsedTime(start).TotalSeconds, 1e-9);
        }

        private static double Median(IEnumerable<double> values) => values.Order().ElementAt(Rounds / 2);
    }
}
