using System.Reflection;
using System.Runtime.InteropServices;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Tests.Support;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;

namespace JobNode.Tests.Hashing;

/// <summary>Tests AVX-512 and NEON kernels on CPUs that lack them, by emulating the intrinsics in C#.</summary>
[SystemTest]
public sealed unsafe class EmulatedAvx512Tests
{
    /// <summary>These classes are in the kernels' own namespace, so they shadow the real intrinsics.</summary>
    private const string Instructions = """
        using System;
        using System.Numerics;
        using System.Runtime.Intrinsics;
        using V = System.Runtime.Intrinsics.Vector512<ulong>;
        using H = System.Runtime.Intrinsics.Vector256<ulong>;

        namespace JobNode.Hashing.Kernels.Generated;

        static unsafe class Avx512F
        {
            public static V Add(V x, V y) => x + y;
            public static V ShiftRightLogical(V x, int bits) => x >>> bits;
            public static V RotateRight(V x, int bits) => (x >>> bits) | (x << (8 * sizeof(ulong) - bits));
            public static V LoadAlignedVector512(ulong* at) => (nuint)at % 64 == 0 ? Vector512.Load(at) : default;
            public static void StoreAligned(ulong* at, V x) => ((nuint)at % 64 == 0 ? x : default).Store(at);
            public static V InsertVector128(V x, Vector128<ulong> part, int index)
            {
                ((Vector128<ulong>*)&x)[index] = part;
                return x;
            }

            public static Vector512<T> UnpackLow<T>(Vector512<T> x, Vector512<T> y) => Unpack(x, y, 0);
            public static Vector512<T> UnpackHigh<T>(Vector512<T> x, Vector512<T> y) => Unpack(x, y, 1);

            static Vector512<T> Unpack<T>(Vector512<T> x, Vector512<T> y, int half)
            {
                Vector512<T> result = default;
                for (int i = 0, n = Vector128<T>.Count; i < 4 * n; i++)
                    result = result.WithElement(i, (i % 2 == 0 ? x : y)[i / n * n + half * n / 2 + i % n / 2]);
                return result;
            }

            public static V TernaryLogic(V x, V y, V z, int table)
            {
                V result = default;
                for (int row = 0; row < 8; row++)
                    if ((table >> row & 1) != 0)
                        result |= ((row & 4) != 0 ? x : ~x) & ((row & 2) != 0 ? y : ~y) & ((row & 1) != 0 ? z : ~z);
                return result;
            }

            public static class VL
            {
                public static H RotateRight(H x, int bits) => (x >>> bits) | (x << (8 * sizeof(ulong) - bits));
                public static H TernaryLogic(H x, H y, H z, int table) =>
                    Avx512F.TernaryLogic(x.ToVector512(), y.ToVector512(), z.ToVector512(), table).GetLower();
            }
        }

        static class Avx512BW
        {
            public static Vector512<byte> Shuffle(Vector512<byte> x, Vector512<byte> control) => Vector512.Create(
                System.Runtime.Intrinsics.X86.Avx2.Shuffle(x.GetLower(), control.GetLower()),
                System.Runtime.Intrinsics.X86.Avx2.Shuffle(x.GetUpper(), control.GetUpper()));
        }
        """;

    private const string NeonInstructions = """
        using System.Runtime.Intrinsics;
        using System.Runtime.Intrinsics.X86;
        using V = System.Runtime.Intrinsics.Vector128<uint>;
        using W = System.Runtime.Intrinsics.Vector128<ulong>;

        namespace JobNode.Hashing.Kernels.Generated;

        static unsafe class AdvSimd
        {
            public static V Add(V x, V y) => x + y;
            public static V Xor(V x, V y) => x ^ y;
            public static V BitwiseSelect(V mask, V x, V y) => (mask & x) | (~mask & y);
            public static V ShiftLeftLogical(V x, int bits) => x << bits;
            public static V ShiftRightLogical(V x, int bits) => x >>> bits;
            public static V ShiftRightAndInsert(V into, V x, int bits) => (into & (V.AllBitsSet << (32 - bits))) | (x >>> bits);
            public static V LoadVector128(uint* at) => Vector128.Load(at);
            public static void Store(uint* at, V x) => x.Store(at);
            public static V ReverseElement8(V x) =>
                Ssse3.Shuffle(x.AsByte(), Vector128.Create(0x0405060700010203UL, 0x0c0d0e0f08090a0bUL).AsByte()).AsUInt32();

            public static class Arm64
            {
                public static V ZipLow(V x, V y) => Sse2.UnpackLow(x, y);
                public static V ZipHigh(V x, V y) => Sse2.UnpackHigh(x, y);
                public static W ZipLow(W x, W y) => Sse2.UnpackLow(x, y);
                public static W ZipHigh(W x, W y) => Sse2.UnpackHigh(x, y);
            }
        }
        """;

    [ThreadStatic]
    private static nint t_code;

    [Fact]
    public void The_SHA256_kernels_pass_their_self_test()
    {
        Needs.Avx2();
        Type kernels = Compile("Avx512Sha256Kernels", Instructions.Replace("ulong", "uint", StringComparison.Ordinal));
        foreach (int lanes in new[] { 8, 16, 32 })
        {
            t_code = kernels.GetMethod($"Advance{lanes}")!.MethodHandle.GetFunctionPointer();
            delegate* unmanaged<uint*, uint*, uint*, ulong, void> entry = &Advance;
            Assert.Null(new LaneKernel(HashFunction.Sha256, lanes, Math.Min(lanes, 16), (nint)entry).SelfTest());
        }
    }

    [Fact]
    public void The_kernels_for_messages_pass_their_self_test()
    {
        Needs.Avx2();
        Type kernels = Compile("Avx512MessageKernels", Instructions);
        foreach (int lanes in new[] { 4, 8, 16 })
        {
            t_code = kernels.GetMethod($"Absorb{lanes}")!.MethodHandle.GetFunctionPointer();
            delegate* unmanaged<ulong*, ulong*, ulong*, ulong**, ulong, void> entry = &Absorb;
            Assert.Null(new MessageKernel(HashFunction.Sha512, lanes, Math.Min(lanes, 8), (nint)entry).SelfTest());
        }
    }

    [Theory]
    [InlineData("Avx512Sha256MessageKernels", 8, 16, 32)]
    [InlineData("NeonSha256MessageKernels", 4)]
    public void The_SHA256_kernels_for_messages_pass_their_self_test(string type, params int[] widths)
    {
        Needs.Avx2();
        Type kernels = Compile(type, type.StartsWith("Neon", StringComparison.Ordinal)
            ? NeonInstructions
            : Instructions.Replace("ulong", "uint", StringComparison.Ordinal));
        foreach (int lanes in widths)
        {
            t_code = kernels.GetMethod($"Absorb{lanes}")!.MethodHandle.GetFunctionPointer();
            delegate* unmanaged<ulong*, ulong*, ulong*, ulong**, ulong, void> entry = &Absorb;
            Assert.Null(new MessageKernel(HashFunction.Sha256, lanes, Math.Min(lanes, 16), (nint)entry).SelfTest());
        }
    }

    private static Type Compile(string type, string instructions)
    {
        string source = File.ReadAllText(Repository.PathOf($"src/JobNode/Hashing/Kernels/Generated/{type}.g.cs"));
        string[] libraries = ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator);
        var compilation = CSharpCompilation.Create(
            "emulated",
            [CSharpSyntaxTree.ParseText(source), CSharpSyntaxTree.ParseText(instructions)],
            libraries.Where(path => Path.GetFileName(path).StartsWith("System.", StringComparison.Ordinal))
                .Select(path => MetadataReference.CreateFromFile(path)),
            new CSharpCompilationOptions(OutputKind.DynamicallyLinkedLibrary, allowUnsafe: true));
        using var assembly = new MemoryStream();
        Assert.DoesNotContain(compilation.Emit(assembly).Diagnostics, found => found.Severity == DiagnosticSeverity.Error);
        return Assembly.Load(assembly.ToArray()).GetType($"JobNode.Hashing.Kernels.Generated.{type}")!;
    }

    // The emulated kernels call other methods, so they must be entered as managed code.
    [UnmanagedCallersOnly]
    private static void Advance(uint* state, uint* scratch, uint* constants, ulong steps) =>
        ((delegate*<uint*, uint*, uint*, ulong, void>)t_code)(state, scratch, constants, steps);

    [UnmanagedCallersOnly]
    private static void Absorb(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps) =>
        ((delegate*<ulong*, ulong*, ulong*, ulong**, ulong, void>)t_code)(state, scratch, constants, blocks, steps);
}
