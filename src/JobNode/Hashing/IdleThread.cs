using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using JobNode.Hashing.Kernels;
using JobNode.Platform;

namespace JobNode.Hashing;

/// <summary>
/// Runs kernels on a SCHED_IDLE thread, which only gets CPU time that no other thread wants. This keeps API and heartbeat latency
/// low while hashing saturates the machine.
/// </summary>
/// <remarks>
/// <para>On a busy machine such a thread can starve for many seconds, so it must not be a managed thread. If the GC tries to
/// suspend it in managed code, it sends signals faster than the thread can handle them, and the whole node stalls until the
/// machine is idle (dotnet/runtime#121623). The thread is therefore written in C and exists only in Native AOT builds. Other
/// builds hash on the calling thread, and lower its priority where that is safe.</para>
/// <para>A nice level is not enough: a request then takes 32 ms instead of 3.</para>
/// </remarks>
internal sealed unsafe partial class IdleThread : IDisposable
{
    private const string Library = "jobnode-idle-thread";

    private readonly nint _thread;
    private readonly InlineBudget _inline = new(TimeProvider.System);

    /// <summary>Starts the thread, which inherits the caller's CPU affinity.</summary>
    public IdleThread()
    {
        if (!RuntimeFeature.IsDynamicCodeCompiled)
        {
            _thread = Start(out int error);
            if (_thread == 0)
            {
                throw new IOException("jobnode cannot start its hash threads: " + Marshal.GetPInvokeErrorMessage(error));
            }

            Error = error;
        }
        else
        {
            Threads.LowerPriority();
        }
    }

    /// <summary>
    /// The errno from switching to SCHED_IDLE, or 0 on success. On failure, the thread runs at normal priority.
    /// </summary>
    public int Error { get; }

    /// <summary>Runs a kernel, inline if its expected duration is short, and blocks until it returns.</summary>
    public void Run(KernelCall call, TimeSpan expected)
    {
        if (_thread == 0)
        {
            call.Run();
        }
        else if (!_inline.TryRun(call, expected))
        {
            Run(_thread, &call);
        }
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

/// <summary>A <see cref="LaneKernel"/> entry point and its arguments. Must match struct call in idle-thread.c.</summary>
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
