using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using JobNode.Platform.Posix;
using JobNode.Platform.Windows;

namespace JobNode.Platform;

/// <summary>Priorities and cores of threads.</summary>
internal static partial class Threads
{
    private const int MaskWords = 128;   // for 8,192 cores
    private const int WordBits = 64;
    private const int NormalPolicy = 0;
    private const int BatchPolicy = 3;

    /// <summary>Whether <see cref="TrySetBatchPolicy"/> may be used. A policy that the operator has chosen stays.</summary>
    public static bool HasDefaultPolicy => OperatingSystem.IsLinux() && GetPolicy(Environment.ProcessId) == NormalPolicy;

    /// <summary>
    /// Makes the calling thread yield to interactive programs. Not to the lowest level: the thread may hold a lock, and macOS
    /// would confine it to the efficiency cores. Linux has a better way, which needs the native binary.
    /// </summary>
    public static void LowerPriority()
    {
        const uint Utility = 0x11;
        if (OperatingSystem.IsWindows())
        {
            Thread.CurrentThread.Priority = ThreadPriority.BelowNormal;
        }
        else if (OperatingSystem.IsMacOS())
        {
            _ = SetQualityOfService(Utility, relativePriority: 0);
        }
    }

    /// <summary>Runs the threads that serve requests as SCHED_BATCH, or returns all threads to normal. Linux only.</summary>
    /// <returns>False if a thread has exited meanwhile, or no file descriptor is left.</returns>
    public static bool TrySetBatchPolicy(bool isOn)
    {
        try
        {
            foreach (string directory in Directory.GetDirectories("/proc/self/task"))
            {
                int thread = int.Parse(Path.GetFileName(directory), CultureInfo.InvariantCulture);
                bool isBatch = isOn && File.ReadAllText($"{directory}/comm") is ".NET Sockets\n" or ".NET TP Worker\n";
                if (GetPolicy(thread) == (isBatch ? NormalPolicy : BatchPolicy))
                {
                    // If a sandbox forbids this, the node is only a little slower.
                    _ = SetPolicy(thread, isBatch ? BatchPolicy : NormalPolicy, priority: 0);
                }
            }

            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Returns the cores that <see cref="PinTo"/> accepts.</summary>
    /// <exception cref="IOException">The affinity mask cannot be read.</exception>
    /// <exception cref="PlatformNotSupportedException">This system cannot pin threads.</exception>
    public static IEnumerable<int> GetAllowedCores()
    {
        ulong[] mask = new ulong[MaskWords];
        if (OperatingSystem.IsWindows())
        {
            using var self = Process.GetCurrentProcess();
            mask[0] = (ulong)self.ProcessorAffinity;
        }
        else if (!OperatingSystem.IsLinux())
        {
            throw new PlatformNotSupportedException(
                "macOS cannot pin a thread to a core, so its cores cannot be tested one by one.");
        }
        else if (GetAffinity(0, MaskWords * sizeof(ulong), mask) != 0)
        {
            throw new IOException($"cannot read the CPU affinity mask: {Marshal.GetLastPInvokeErrorMessage()}");
        }

        return Enumerable.Range(0, MaskWords * WordBits).Where(core => (mask[core / WordBits] >> (core % WordBits) & 1) != 0);
    }

    /// <summary>Pins the calling thread to a core.</summary>
    /// <returns>The system's error code, or 0.</returns>
    public static int PinTo(int core)
    {
        ulong[] mask = new ulong[MaskWords];
        mask[core / WordBits] = 1UL << (core % WordBits);
        bool isPinned = OperatingSystem.IsWindows()
            ? Win32.SetThreadAffinityMask(Win32.GetCurrentThread(), (nuint)mask[0]) != 0
            : SetAffinity(0, MaskWords * sizeof(ulong), mask) == 0;
        return isPinned ? 0 : Marshal.GetLastPInvokeError();
    }

    [LibraryImport(Libc.Name, EntryPoint = "sched_getaffinity", SetLastError = true)]
    private static partial int GetAffinity(int thread, nuint bytes, ulong[] mask);

    [LibraryImport(Libc.Name, EntryPoint = "sched_setaffinity", SetLastError = true)]
    private static partial int SetAffinity(int thread, nuint bytes, ulong[] mask);

    [LibraryImport(Libc.Name, EntryPoint = "sched_getscheduler")]
    private static partial int GetPolicy(int thread);

    [LibraryImport(Libc.Name, EntryPoint = "sched_setscheduler")]
    private static partial int SetPolicy(int thread, int policy, in int priority);

    [LibraryImport(Libc.MacName, EntryPoint = "pthread_set_qos_class_self_np")]
    private static partial int SetQualityOfService(uint level, int relativePriority);
}
