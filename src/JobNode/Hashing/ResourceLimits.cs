using System.Runtime.InteropServices;

namespace JobNode.Hashing;

/// <summary>This process's soft limits, as set by <c>ulimit</c>. The largest value means unlimited.</summary>
internal static unsafe partial class ResourceLimits
{
    public static ulong FileBytes => Read(resource: 1);

    public static ulong OpenFiles => Read(resource: 7);

    private static ulong Read(int resource)
    {
        ulong* softAndHard = stackalloc ulong[2];
        return GetLimit(resource, softAndHard) == 0 ? softAndHard[0] : ulong.MaxValue;
    }

    [LibraryImport("libc", EntryPoint = "getrlimit")]
    private static partial int GetLimit(int resource, ulong* softAndHard);
}
