using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;
using JobNode.Platform;

namespace JobNode.Hashing.Kernels;

/// <summary>
/// Bindings for the kernels in sha256-x86.c, which use x86's SHA extensions. The native binary links them, and other builds embed
/// their machine code (C.targets).
/// </summary>
/// <remarks>They compete with the vector kernels in calibration, and are twice as fast on Zen 3.</remarks>
internal static unsafe partial class X86Sha256
{
    private const int MaxLanes = 4;

    /// <summary>Whether the CPU has the SHA extensions: CPUID leaf 7, bit 29 of EBX.</summary>
    public static bool IsSupported => Avx2.IsSupported && (X86Base.CpuId(7, 0).Ebx & (1 << 29)) != 0;

    /// <summary>Why <see cref="FindPath"/> could not load the embedded kernels, or null.</summary>
    public static string? Warning { get; private set; }

    /// <summary>Returns the kernels for one to four lanes, or null if the CPU or this build lacks them.</summary>
    public static KernelPath? FindPath()
    {
        if (!Avx2.IsSupported || !IsSupported
            || (RuntimeFeature.IsDynamicCodeSupported ? LoadEmbedded() : FindKernel) is not { } find)
        {
            return null;
        }

        HashFunction function = HashFunction.Sha256;
        var chainKernels = Enumerable.Range(1, MaxLanes).Select(lanes => new LaneKernel(function, lanes, 1, find(0, lanes)));
        return new("shani", [.. chainKernels])
        {
            MessageKernels = [new(function, 1, 1, find(1, 1)), new(function, 2, 1, find(1, 2))],
        };
    }

    /// <summary>Returns <see cref="FindKernel"/>, which is the first function in the code.</summary>
    private static Func<int, int, nint>? LoadEmbedded()
    {
        using Stream? embedded = typeof(X86Sha256).Assembly.GetManifestResourceStream($"sha256-x86-{NativeCode.X64Abi}.bin");
        if (embedded is null)
        {
            return null;
        }

        byte[] code = new byte[embedded.Length];
        embedded.ReadExactly(code);
        try
        {
            nint entry = NativeCode.Load(code);
            return (isForMessages, lanes) => ((delegate* unmanaged<int, int, nint>)entry)(isForMessages, lanes);
        }
        catch (DllNotFoundException error)
        {
            Warning = $"hash kernel shani is disabled: its code could not be loaded ({error.Message})";
            return null;
        }
    }

    [LibraryImport("jobnode-sha256-x86", EntryPoint = "jobnode_x86_kernel")]
    private static partial nint FindKernel(int isForMessages, int lanes);
}
