using JobNode.Platform;

namespace JobNode.Hashing.Kernels;

/// <summary>The machine code of the x86-64 kernels in C, which builds other than the native one embed (C.targets).</summary>
internal static class EmbeddedKernels
{
    /// <summary>Returns the address of a C file's entry point, or null if this build lacks the code or cannot load it.</summary>
    /// <param name="file">The name of the file, without its extension.</param>
    /// <param name="kernel">What a warning calls the kernel.</param>
    /// <param name="warnings">Receives the reason if the code cannot be loaded.</param>
    public static nint? Load(string file, string kernel, List<string> warnings)
    {
        using Stream? embedded = typeof(EmbeddedKernels).Assembly.GetManifestResourceStream($"{file}-{NativeCode.X64Abi}.bin");
        if (embedded is null)
        {
            return null;
        }

        byte[] code = new byte[embedded.Length];
        embedded.ReadExactly(code);
        try
        {
            return NativeCode.Load(code);
        }
        catch (DllNotFoundException error)
        {
            warnings.Add($"hash kernel {kernel} is disabled: its code could not be loaded ({error.Message})");
            return null;
        }
    }
}
