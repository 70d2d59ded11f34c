using System.Diagnostics;
using System.Runtime.InteropServices;

namespace JobNode.Hashing;

/// <summary>
/// Repeats some work in a thread of the scheduler class SCHED_IDLE, which only runs on cores that nothing else needs. So the API
/// and heartbeats stay fast on a fully loaded machine.
/// </summary>
/// <remarks>
/// On a busy machine, such a thread may not run for many seconds. Everybody who waits for it then waits as long: for a lock that
/// it holds, and for a garbage collection while it runs managed code. So the work should only call a kernel, and the thread
/// itself uses no locks.
/// </remarks>
internal sealed unsafe partial class IdleThread : IDisposable
{
    private const int SchedIdle = 5;

    /// <summary>Nobody notices a thread that needs a core for so short a time.</summary>
    private static readonly TimeSpan InPlaceMax = TimeSpan.FromMilliseconds(0.4);

    /// <summary>Only the test process sets this. Beside busy programs, it would wait minutes for a second of hashing.</summary>
    private static readonly bool KeepsPriority = AppContext.TryGetSwitch("JobNode.HashAtNormalPriority", out bool isOn) && isOn;

    private readonly Action _work;
    private readonly Thread _thread;
    private readonly int _begin = CreateEvent();
    private readonly int _end = CreateEvent();
    private volatile bool _isStopping;
    private long _endedAt;

    public IdleThread(Action work)
    {
        _work = work;
        _thread = new Thread(Repeat) { Name = "kernel", IsBackground = true };
        _thread.Start();
        Wait(_end);
    }

    /// <summary>Why the thread has normal priority, as an error number, or 0.</summary>
    public int Error { get; private set; }

    /// <summary>Does the work once, and returns when it is done.</summary>
    /// <param name="expected">How long it should take. The caller itself does what is shorter than two switches between threads
    /// are worth. But even if thousands of short jobs come in a row, it does so at most half of the time: only after a pause that
    /// was as long.</param>
    public void Run(TimeSpan expected)
    {
        if (expected <= InPlaceMax && expected <= Stopwatch.GetElapsedTime(_endedAt))
        {
            _work();
        }
        else
        {
            Signal(_begin);
            Wait(_end);
        }

        _endedAt = Stopwatch.GetTimestamp();
    }

    public void Dispose()
    {
        _isStopping = true;
        Signal(_begin);
        _thread.Join();
        _ = Close(_begin);
        _ = Close(_end);
    }

    private void Repeat()
    {
        int priority = 0;
        Error = KeepsPriority || SetScheduler(0, SchedIdle, &priority) == 0 ? 0 : Marshal.GetLastPInvokeError();
        Signal(_end);
        for (Wait(_begin); !_isStopping; Wait(_begin))
        {
            _work();
            Signal(_end);
        }
    }

    private static int CreateEvent() => EventFd(0, 0) is >= 0 and int file
        ? file
        : throw new IOException("jobnode cannot start its hash threads: " + Marshal.GetLastPInvokeErrorMessage());

    private static void Signal(int file)
    {
        ulong one = 1;
        _ = Write(file, &one, sizeof(ulong));
    }

    private static void Wait(int file)
    {
        ulong count;
        while (Read(file, &count, sizeof(ulong)) < 0)
        {
            // A signal interrupted it.
        }
    }

    [LibraryImport("libc", EntryPoint = "sched_setscheduler", SetLastError = true)]
    private static partial int SetScheduler(int thread, int policy, int* priority);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    private static partial int EventFd(uint count, int flags);

    [LibraryImport("libc", EntryPoint = "read")]
    private static partial nint Read(int file, void* buffer, nuint count);

    [LibraryImport("libc", EntryPoint = "write")]
    private static partial nint Write(int file, void* buffer, nuint count);

    [LibraryImport("libc", EntryPoint = "close")]
    private static partial int Close(int file);
}
