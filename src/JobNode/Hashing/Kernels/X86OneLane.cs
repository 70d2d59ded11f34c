using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing.Kernels;

/// <summary>Bindings for the single-lane kernels in sha2-avx512.c and sha256-avx2.c.</summary>
internal static unsafe partial class X86OneLane
{
    /// <summary>Returns the AVX-512 kernels for one chain and one message, or null if the CPU or build lacks them.</summary>
    /// <param name="function">The hash function.</param>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    public static KernelPath? FindPaired(HashFunction function, List<string> warnings)
    {
        if (!Avx2.IsSupported || !Avx512Library.IsSupported
            || (RuntimeFeature.IsDynamicCodeSupported ? LoadPaired(function, warnings) : FindAvx512Kernel) is not { } find)
        {
            return null;
        }

        return new("avx512", new LaneKernel(function, 1, 1, find(0, function.WordBytes)) { IsPaired = true })
        {
            MessageKernels = [new(function, 1, 1, find(1, function.WordBytes))],
        };
    }

    /// <summary>Returns the AVX2 kernel for SHA-256, unless the CPU or this build lacks it.</summary>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    public static MessageKernel[] FindAvx2Sha256(List<string> warnings)
    {
        if (!Avx2.IsSupported || !Bmi2.IsSupported)
        {
            return [];
        }

        if (!RuntimeFeature.IsDynamicCodeSupported)
        {
            return [new(HashFunction.Sha256, 1, 1, FindAvx2Kernel())];
        }

        return EmbeddedKernels.Load("sha256-avx2", "avx2 for one SHA-256 message", warnings) is { } entry
            ? [new(HashFunction.Sha256, 1, 1, ((delegate* unmanaged<nint>)entry)())]
            : [];
    }

    /// <summary>Returns <see cref="FindAvx512Kernel"/>, which is the first function in the code.</summary>
    private static Func<int, int, nint>? LoadPaired(HashFunction function, List<string> warnings) =>
        EmbeddedKernels.Load("sha2-avx512", $"avx512 for one {function.Title} message or chain", warnings) is { } entry
            ? (isForMessages, wordBytes) => ((delegate* unmanaged<int, int, nint>)entry)(isForMessages, wordBytes)
            : null;

    [LibraryImport("jobnode-sha2-avx512", EntryPoint = "jobnode_avx512_kernel")]
    private static partial nint FindAvx512Kernel(int isForMessages, int wordBytes);

    [LibraryImport("jobnode-sha256-avx2", EntryPoint = "jobnode_avx2_kernel")]
    private static partial nint FindAvx2Kernel();
}
