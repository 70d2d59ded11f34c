using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace JobNode.Hashing;

/// <summary>
/// Calls kernels in a thread of the scheduler class SCHED_IDLE, which only runs on cores that nothing else needs. So the API and
/// heartbeats stay fast on a fully loaded machine.
/// </summary>
/// <remarks>
/// On a busy machine, such a thread may not run for many seconds, so .NET must not know it. A garbage collection that finds it in
/// managed code sends it signals faster than it can handle them, and the whole node stands still until the machine is idle
/// (dotnet/runtime#121623). So the thread is written in C, and only the native binary has it. Elsewhere, the caller hashes.
/// </remarks>
internal sealed unsafe partial class IdleThread : IDisposable
{
    private const string Library = "jobnode-idle-thread";

    /// <summary>Nobody notices a thread that needs a core for so short a time.</summary>
    private static readonly TimeSpan MaxInlineDuration = TimeSpan.FromMilliseconds(0.4);

    private readonly nint _thread;
    private long _endedAt;

    /// <summary>Starts the thread. It may use the same cores as the caller.</summary>
    public IdleThread()
    {
        if (!RuntimeFeature.IsDynamicCodeCompiled)
        {
            _thread = Start(out int error);
            Error = _thread != 0
                ? error
                : throw new IOException("jobnode cannot start its hash threads: " + Marshal.GetPInvokeErrorMessage(error));
        }
    }

    /// <summary>Why the thread has normal priority, as an error number, or 0.</summary>
    public int Error { get; }

    /// <summary>Whether the caller itself does work that is shorter than two switches between threads are worth. Even if
    /// thousands of short jobs come in a row, it does so at most half of the time: only after a pause that was as long.</summary>
    public static bool ShouldRunInline(TimeSpan expected, TimeSpan idleTime) => expected <= MaxInlineDuration && expected <= idleTime;

    /// <summary>Makes a call that should take this long, and returns when it is done.</summary>
    public void Run(KernelCall call, TimeSpan expected)
    {
        if (_thread == 0 || ShouldRunInline(expected, Stopwatch.GetElapsedTime(_endedAt)))
        {
            call.Run();
        }
        else
        {
            Run(_thread, &call);
        }

        _endedAt = Stopwatch.GetTimestamp();
    }

    public void Dispose()
    {
        if (_thread != 0)
        {
            Stop(_thread);
        }
    }

    [LibraryImport(Library, EntryPoint = "jobnode_idle_start")]
    private static partial nint Start(out int error);

    [LibraryImport(Library, EntryPoint = "jobnode_idle_run")]
    private static partial void Run(nint thread, KernelCall* call);

    [LibraryImport(Library, EntryPoint = "jobnode_idle_stop")]
    private static partial void Stop(nint thread);
}

/// <summary>The code of a <see cref="LaneKernel"/> with its arguments, as idle-thread.c reads them.</summary>
[StructLayout(LayoutKind.Sequential)]
internal unsafe struct KernelCall
{
    public delegate* unmanaged<ulong*, ulong*, ulong*, ulong, void> Code;
    public ulong* State;
    public ulong* Scratch;
    public ulong* Constants;
    public ulong Steps;

    public readonly void Run() => Code(State, Scratch, Constants, Steps);
}
