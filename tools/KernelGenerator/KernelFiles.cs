using static JobNode.KernelGenerator.Sha2Spec;

namespace JobNode.KernelGenerator;

internal sealed record GeneratedFile(string Name, string Text);

/// <summary>The generated files of src/JobNode/Hashing/Kernels/Generated and the kernels in them.</summary>
internal static class KernelFiles
{
    public static IReadOnlyList<GeneratedFile> All() => [.. Sha512Files(), .. Sha256Files(), OpenClFile()];

    private static GeneratedFile[] Sha512Files() =>
    [
        ChainFile("Avx512Kernels", "AVX-512 F and VL",
            new KernelWriter("Advance4", new KernelSet(new Avx512Backend(Sha512, 4), KernelOrder.SingleSet)),
            new KernelWriter("Advance8", new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.SingleSet)),
            new KernelWriter(
                "Advance16",
                new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.Interleaved),
                new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.Interleaved)),
            new KernelWriter(
                "Advance17",
                new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.InterleavedWithScalar),
                new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.InterleavedWithScalar),
                new KernelSet(new ScalarBackend(Sha512), KernelOrder.ScalarWithTwoVectors))),
        ChainFile("Avx2Kernels", "AVX2",
            new KernelWriter("Advance4", new KernelSet(new Avx2Backend(Sha512, 4), KernelOrder.SingleSet)),
            new KernelWriter(
                "Advance5Short",
                new KernelSet(new Avx2Backend(Sha512, 4), KernelOrder.ShortVectorWithScalar),
                new KernelSet(new ScalarBackend(Sha512), KernelOrder.ShortScalarWithVector))
            {
                IsShort = true,
            },
            new KernelWriter(
                "Advance5",
                new KernelSet(new Avx2Backend(Sha512, 4), KernelOrder.VectorWithScalar),
                new KernelSet(new ScalarBackend(Sha512), KernelOrder.ScalarWithVector))),
        CreateFile("ArmKernels", "Hash chains on 64-bit Arm; the single-chain kernel needs no special instructions.",
            string.Join('\n',
                new KernelWriter("Advance1", new KernelSet(new ScalarBackend(Sha512), KernelOrder.SingleSet)).WriteAdvance(),
                new KernelWriter("Advance2", new KernelSet(new AdvSimdBackend(Sha512), KernelOrder.SingleSet)).WriteAdvance(),
                new KernelWriter(
                    "Advance4",
                    new KernelSet(new AdvSimdBackend(Sha512), KernelOrder.Interleaved),
                    new KernelSet(new AdvSimdBackend(Sha512), KernelOrder.Interleaved)).WriteAdvance())),
        MessageFile("Avx512MessageKernels", "AVX-512 F, BW and VL",
            new KernelWriter("Absorb4", new KernelSet(new Avx512Backend(Sha512, 4), KernelOrder.SingleSet)),
            new KernelWriter("Absorb8", new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.SingleSet)),
            new KernelWriter(
                "Absorb16",
                new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.Interleaved),
                new KernelSet(new Avx512Backend(Sha512, 8), KernelOrder.Interleaved))),
        MessageFile("Avx2MessageKernels", "AVX2",
            new KernelWriter("Absorb4", new KernelSet(new Avx2Backend(Sha512, 4), KernelOrder.SingleSet)),
            new KernelWriter(
                "Absorb5",
                new KernelSet(new Avx2Backend(Sha512, 4), KernelOrder.ShortVectorWithScalar),
                new KernelSet(new ScalarBackend(Sha512), KernelOrder.ShortScalarWithVector))),
        MessageFile("ArmMessageKernels", "NEON, except for a single message",
            new KernelWriter("Absorb1", new KernelSet(new ScalarBackend(Sha512), KernelOrder.SingleSet)),
            new KernelWriter("Absorb2", new KernelSet(new AdvSimdBackend(Sha512), KernelOrder.SingleSet)),
            new KernelWriter(
                "Absorb4",
                new KernelSet(new AdvSimdBackend(Sha512), KernelOrder.Interleaved),
                new KernelSet(new AdvSimdBackend(Sha512), KernelOrder.Interleaved))),
        CreateFile("StreamKernels", "One message, or one chain; needs AVX2 and BMI2.", string.Join('\n',
            new StreamKernelWriter(new Avx2Backend(Sha512, 4)).WriteAbsorb(),
            new StreamKernelWriter(new Avx2Backend(Sha512, 2)).WriteAdvance())),
        CreateFile("LeanStreamKernels", "One message, or one chain, in fewer instructions; needs AVX2 and BMI2.", string.Join(
            '\n',
            new LeanStreamKernelWriter(new Avx2Backend(Sha512, 4)).WriteAbsorb(),
            new LeanStreamKernelWriter(new Avx2Backend(Sha512, 2)).WriteAdvance())),
    ];

    private static GeneratedFile[] Sha256Files() =>
    [
        ChainFile("Avx512Sha256Kernels", "AVX-512 F and VL",
            new KernelWriter("Advance8", new KernelSet(new Avx512Backend(Sha256, 8), KernelOrder.SingleSet)),
            new KernelWriter("Advance16", new KernelSet(new Avx512Backend(Sha256, 16), KernelOrder.SingleSet)),
            new KernelWriter(
                "Advance32",
                new KernelSet(new Avx512Backend(Sha256, 16), KernelOrder.Interleaved),
                new KernelSet(new Avx512Backend(Sha256, 16), KernelOrder.Interleaved))),
        ChainFile("Avx2Sha256Kernels", "AVX2",
            new KernelWriter("Advance8", new KernelSet(new Avx2Backend(Sha256, 8), KernelOrder.SingleSet))),
        CreateFile("NeonSha256Kernels", "Hash chains in vector lanes; needs NEON.", string.Join('\n',
            new KernelWriter("Advance4", new KernelSet(new AdvSimdBackend(Sha256), KernelOrder.SingleSet)).WriteAdvance(),
            new KernelWriter(
                "Advance8",
                new KernelSet(new AdvSimdBackend(Sha256), KernelOrder.Interleaved),
                new KernelSet(new AdvSimdBackend(Sha256), KernelOrder.Interleaved)).WriteAdvance())),
        MessageFile("Avx512Sha256MessageKernels", "AVX-512 F, BW and VL",
            new KernelWriter("Absorb8", new KernelSet(new Avx512Backend(Sha256, 8), KernelOrder.SingleSet)),
            new KernelWriter("Absorb16", new KernelSet(new Avx512Backend(Sha256, 16), KernelOrder.SingleSet)),
            new KernelWriter(
                "Absorb32",
                new KernelSet(new Avx512Backend(Sha256, 16), KernelOrder.Interleaved),
                new KernelSet(new Avx512Backend(Sha256, 16), KernelOrder.Interleaved))),
        MessageFile("Avx2Sha256MessageKernels", "AVX2",
            new KernelWriter("Absorb8", new KernelSet(new Avx2Backend(Sha256, 8), KernelOrder.SingleSet))),
        MessageFile("NeonSha256MessageKernels", "NEON",
            new KernelWriter("Absorb4", new KernelSet(new AdvSimdBackend(Sha256), KernelOrder.SingleSet))),
        CreateFile("ArmSha256Kernels", "Chains or messages; needs Arm's SHA-256 instructions.", string.Join('\n',
            new ArmSha256Writer(1).WriteAdvance(), new ArmSha256Writer(2).WriteAdvance(),
            new ArmSha256Writer(1).WriteAbsorb(), new ArmSha256Writer(2).WriteAbsorb())),
        CreateFile("ScalarSha256Kernels", "One chain, or one message; needs no special instructions.", string.Join('\n',
            new KernelWriter("Advance1", new KernelSet(new ScalarBackend(Sha256), KernelOrder.SingleSet)).WriteAdvance(),
            new KernelWriter("Absorb1", new KernelSet(new ScalarBackend(Sha256), KernelOrder.SingleSet)).WriteAbsorb())),
        CreateFile("StreamSha256Kernels", "One message, or one chain; needs AVX2 and BMI2.", string.Join('\n',
            new StreamKernelWriter(new Avx2Backend(Sha256, 8)).WriteAbsorb(),
            new StreamKernelWriter(new Avx2Backend(Sha256, 4)).WriteAdvance())),
    ];

    /// <summary>
    /// The signature and entry check of every kernel. With 0 steps a kernel returns immediately, so a call without buffers can
    /// force JIT compilation.
    /// </summary>
    public static string Header(Sha2Spec spec, string method, string summary, bool hasBlocks = false)
    {
        string word = spec.Word;
        string blocks = hasBlocks ? $"{word}** blocks, " : "";
        return $$"""
            /// <summary>{{summary}}</summary>
            [MethodImpl(MethodImplOptions.AggressiveOptimization)]
            public static void {{method}}({{word}}* state, {{word}}* scratch, {{word}}* constants, {{blocks}}ulong steps)
            {
                if (steps == 0)
                {
                    return;
                }


        """;
    }

    private static GeneratedFile OpenClFile()
    {
        const string Quotes = "\"\"\"";
        static string Source(string name, Sha2Spec spec) =>
            $"    public const string {name} = {Quotes}\n{new OpenClWriter(spec).Write()}\n{Quotes};\n";
        return CreateFile(
            "OpenClKernels", "Hash chains on a GPU, in OpenCL C.", $"{Source("Sha512", Sha512)}\n{Source("Sha256", Sha256)}");
    }

    private static GeneratedFile MessageFile(string type, string features, params KernelWriter[] kernels) => CreateFile(
        type, $"Messages in vector lanes; needs {features}.", string.Join('\n', kernels.Select(kernel => kernel.WriteAbsorb())));

    private static GeneratedFile ChainFile(string type, string features, params KernelWriter[] kernels)
    {
        string[] methods = [.. kernels.Select(kernel => kernel.WriteAdvance())];

        // The throughput limit is derived from one set of the widest kernel, so it has as many lanes as a register.
        var counted = new KernelWriter("", kernels[^1].Widest);
        counted.WriteAdvance();
        string limit = new LimitWriter(counted.Widest.Backend, counted.Step).Write();
        return CreateFile(type, $"Hash chains in vector lanes; needs {features}.", string.Join("\n", [.. methods, limit]));
    }

    private static GeneratedFile CreateFile(string type, string summary, string methods) => new(
        $"{type}.g.cs",
        $$"""
        // <auto-generated>Written by tools/KernelGenerator: change that, then run "make kernels".</auto-generated>
        using System.Buffers.Binary;
        using System.Numerics;
        using System.Runtime.CompilerServices;
        using System.Runtime.Intrinsics;
        using System.Runtime.Intrinsics.Arm;
        using System.Runtime.Intrinsics.X86;

        namespace JobNode.Hashing.Kernels.Generated;

        /// <summary>{{summary}}</summary>
        internal static unsafe class {{type}}
        {
        {{methods}}}

        """);
}
