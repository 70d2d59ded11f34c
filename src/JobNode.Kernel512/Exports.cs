using System.Runtime.InteropServices;
using JobNode.Hashing;

namespace JobNode.Kernel512;

/// <summary>The entry points that Hashing/Avx512Library.cs resolves by name.</summary>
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
}
