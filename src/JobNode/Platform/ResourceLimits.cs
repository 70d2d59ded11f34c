using System.Diagnostics;
using System.Runtime.CompilerServices;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <summary>This process's soft limits, as set by <c>ulimit</c>. <see cref="long.MaxValue"/> means unlimited.</summary>
internal static unsafe class ResourceLimits
{
    public static long FileBytes => Read(resource: 1);

    /// <summary>.NET has already raised this one to the hard limit.</summary>
    public static long OpenFiles => Read(resource: OperatingSystem.IsMacOS() ? 8 : 7);

    private static long AddressSpaceBytes => Read(resource: OperatingSystem.IsMacOS() ? 5 : 9);

    /// <summary>The portable build keeps each of its assemblies open.</summary>
    private static long MinOpenFiles => RuntimeFeature.IsDynamicCodeSupported ? 512 : 64;

    /// <summary>Linux ignores a limit of 0 if it pipes dumps to a program, but takes one byte to mean none at all.</summary>
    public static void ForbidCoreDumps()
    {
        ulong* softAndHard = stackalloc ulong[] { 1, 1 };
        if (!OperatingSystem.IsWindows())
        {
            // This fails only if the hard limit is 0 already.
            _ = Libc.SetLimit(resource: 4, softAndHard);
        }
    }

    public static int CountOpenFiles()
    {
        using Process? self = OperatingSystem.IsWindows() ? Process.GetCurrentProcess() : null;
        return self?.HandleCount ?? Directory.EnumerateFileSystemEntries(Libc.Descriptors).Count();
    }

    /// <summary>Checks the limits below which a node's runtime eventually fails without a diagnostic.</summary>
    /// <exception cref="IOException">A limit is too low. The message says how to raise it.</exception>
    public static void RequireEnough()
    {
        Require(
            "Max address space",
            AddressSpaceBytes,
            min: 3_000_000_000,
            "'ulimit -v', or LimitAS= in systemd; use --max-memory to limit a node instead");
        Require("Max open files", OpenFiles, MinOpenFiles, "'ulimit -n', or LimitNOFILE= in systemd");
        Require("Max file size", FileBytes, min: 1_000_000, "'ulimit -f', or LimitFSIZE= in systemd");
    }

    private static void Require(string name, long limit, long min, string remedy)
    {
        if (limit < min)
        {
            throw new IOException(
                $"The process limit \"{name}\" is {limit}, but a node needs at least {min}. Raise it: {remedy}.");
        }
    }

    private static long Read(int resource)
    {
        ulong* softAndHard = stackalloc ulong[2];
        return !OperatingSystem.IsWindows() && Libc.GetLimit(resource, softAndHard) == 0
            ? long.CreateSaturating(softAndHard[0])
            : long.MaxValue;
    }
}
