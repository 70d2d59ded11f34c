namespace JobNode.Hashing;

/// <summary>The SHA-256 kernels of each instruction set.</summary>
internal static unsafe class Sha256Paths
{
    public static readonly MessageKernel Stream = new(HashFunction.Sha256, 1, 1, code: 0);

    public static List<KernelPath> Find(List<string> _) => 
        [new("scalar", new LaneKernel(HashFunction.Sha256, 1, 1, (nint)(delegate* unmanaged<uint*, uint*, uint*, ulong, void>)&Advance))];

    [System.Runtime.InteropServices.UnmanagedCallersOnly]
    private static void Advance(uint* state, uint* scratch, uint* constants, ulong steps)
    {
        Span<ulong> chain = stackalloc ulong[8];
        for (; steps > 0; steps--)
        {
            for (int i = 0; i < 8; i++) { chain[i] = state[i]; }
            HashFunction.Sha256.Advance(chain, 1);
            for (int i = 0; i < 8; i++) { state[i] = (uint)chain[i]; }
        }
    }
}
