using System.Runtime.InteropServices;

namespace JobNode.Hashing;

/// <summary>This process's soft limits, as set by <c>ulimit</c>. <see cref="long.MaxValue"/> means unlimited.</summary>
internal static unsafe partial class ResourceLimits
{
    public static long FileBytes => Read(resource: 1);

    /// <summary>.NET has already raised this one to the hard limit.</summary>
    public static long OpenFiles => Read(resource: 7);

    public static long AddressSpaceBytes => Read(resource: 9);

    private static long Read(int resource)
    {
        ulong* softAndHard = stackalloc ulong[2];
        return GetLimit(resource, softAndHard) == 0 ? long.CreateSaturating(softAndHard[0]) : long.MaxValue;
    }

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int GetLimit(int resource, ulong* softAndHard);
}
