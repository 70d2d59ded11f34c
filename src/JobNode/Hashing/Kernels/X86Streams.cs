using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.X86;

namespace JobNode.Hashing.Kernels;

/// <summary>Bindings for the single-message kernels in sha2-avx512.c and sha256-avx2.c.</summary>
internal static unsafe partial class X86Streams
{
    /// <summary>Returns the AVX-512 kernel, unless the CPU or this build lacks it.</summary>
    /// <param name="function">The hash function.</param>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    public static MessageKernel[] FindAvx512(HashFunction function, List<string> warnings)
    {
        if (!Avx2.IsSupported || !Avx512Library.IsSupported)
        {
            return [];
        }

        if (!RuntimeFeature.IsDynamicCodeSupported)
        {
            return [new(function, 1, 1, FindAvx512Kernel(function.WordBytes))];
        }

        return EmbeddedKernels.Load("sha2-avx512", $"avx512 for one {function.Title} message", warnings) is { } entry
            ? [new(function, 1, 1, ((delegate* unmanaged<int, nint>)entry)(function.WordBytes))]
            : [];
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

    [LibraryImport("jobnode-sha2-avx512", EntryPoint = "jobnode_avx512_kernel")]
    private static partial nint FindAvx512Kernel(int wordBytes);

    [LibraryImport("jobnode-sha256-avx2", EntryPoint = "jobnode_avx2_kernel")]
    private static partial nint FindAvx2Kernel();
}
