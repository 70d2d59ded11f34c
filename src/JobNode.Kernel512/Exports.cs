using System.Runtime.InteropServices;
using JobNode.Hashing.Kernels.Generated;

namespace JobNode.Kernel512;

/// <summary>The entry points that Hashing/Kernels/Sha512Paths.cs and Sha256Paths.cs resolve by name.</summary>
internal static unsafe class Exports
{
    [UnmanagedCallersOnly(EntryPoint = "advance4")]
    public static void Advance4(ulong* state, ulong* scratch, ulong* constants, ulong steps) =>
        Avx512Kernels.Advance4(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "advance8")]
    public static void Advance8(ulong* state, ulong* scratch, ulong* constants, ulong steps) =>
        Avx512Kernels.Advance8(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "advance16")]
    public static void Advance16(ulong* state, ulong* scratch, ulong* constants, ulong steps) =>
        Avx512Kernels.Advance16(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "advance17")]
    public static void Advance17(ulong* state, ulong* scratch, ulong* constants, ulong steps) =>
        Avx512Kernels.Advance17(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "absorb4")]
    public static void Absorb4(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps) =>
        Avx512MessageKernels.Absorb4(state, scratch, constants, blocks, steps);

    [UnmanagedCallersOnly(EntryPoint = "absorb8")]
    public static void Absorb8(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps) =>
        Avx512MessageKernels.Absorb8(state, scratch, constants, blocks, steps);

    [UnmanagedCallersOnly(EntryPoint = "absorb16")]
    public static void Absorb16(ulong* state, ulong* scratch, ulong* constants, ulong** blocks, ulong steps) =>
        Avx512MessageKernels.Absorb16(state, scratch, constants, blocks, steps);

    [UnmanagedCallersOnly(EntryPoint = "limit")]
    public static void Limit(ulong* state, ulong* scratch, ulong* constants, ulong steps) =>
        Avx512Kernels.Limit(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_advance8")]
    public static void Sha256Advance8(uint* state, uint* scratch, uint* constants, ulong steps) =>
        Avx512Sha256Kernels.Advance8(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_advance16")]
    public static void Sha256Advance16(uint* state, uint* scratch, uint* constants, ulong steps) =>
        Avx512Sha256Kernels.Advance16(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_advance32")]
    public static void Sha256Advance32(uint* state, uint* scratch, uint* constants, ulong steps) =>
        Avx512Sha256Kernels.Advance32(state, scratch, constants, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_absorb8")]
    public static void Sha256Absorb8(uint* state, uint* scratch, uint* constants, uint** blocks, ulong steps) =>
        Avx512Sha256MessageKernels.Absorb8(state, scratch, constants, blocks, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_absorb16")]
    public static void Sha256Absorb16(uint* state, uint* scratch, uint* constants, uint** blocks, ulong steps) =>
        Avx512Sha256MessageKernels.Absorb16(state, scratch, constants, blocks, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_absorb32")]
    public static void Sha256Absorb32(uint* state, uint* scratch, uint* constants, uint** blocks, ulong steps) =>
        Avx512Sha256MessageKernels.Absorb32(state, scratch, constants, blocks, steps);

    [UnmanagedCallersOnly(EntryPoint = "sha256_limit")]
    public static void Sha256Limit(uint* state, uint* scratch, uint* constants, ulong steps) =>
        Avx512Sha256Kernels.Limit(state, scratch, constants, steps);
}
