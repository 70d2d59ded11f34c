using System.Globalization;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using JobNode.Hosting.Telemetry;

namespace JobNode.Hosting;

/// <summary>
/// While calls arrive in quick succession, keeps the threads that serve them from interrupting others (SCHED_BATCH). Otherwise,
/// each call takes a core from a thread that is working on earlier ones. The threads keep their share of the processor.
/// </summary>
/// <remarks>Not for fewer calls, and never for the threads of the log: beside busy programs, that halves their speed.</remarks>
internal sealed partial class CallScheduling(TimeProvider time) : BackgroundService
{
    private const int CallsPerSecondMin = 1_000;
    private const int Normal = 0;
    private const int Batch = 3;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(250);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Only the native binary is alone in its process. If whoever started it has chosen a policy, that stays.
        if (RuntimeFeature.IsDynamicCodeCompiled || GetPolicy(Environment.ProcessId) != Normal)
        {
            return;
        }

        bool areAllNormal = false;
        for (long before = RequestMetrics.Answered; ; await Task.Delay(Pause, time, stoppingToken))
        {
            long calls = RequestMetrics.Answered;
            bool isBusy = calls - before >= CallsPerSecondMin * Pause.TotalSeconds;
            before = calls;

            // Again and again, because a new thread begins with the policy of the one that started it.
            if (isBusy || !areAllNormal)
            {
                areAllNormal = TrySchedule(isBusy) && !isBusy;
            }
        }
    }

    /// <returns>False if a thread has ended meanwhile, or no more files can be opened.</returns>
    private static bool TrySchedule(bool isBusy)
    {
        try
        {
            foreach (string folder in Directory.GetDirectories("/proc/self/task"))
            {
                int thread = int.Parse(Path.GetFileName(folder), CultureInfo.InvariantCulture);
                bool yields = isBusy && File.ReadAllText($"{folder}/comm") is ".NET Sockets\n" or ".NET TP Worker\n";
                if (GetPolicy(thread) == (yields ? Normal : Batch))
                {
                    // If a sandbox forbids this, the node is only a little slower.
                    _ = SetPolicy(thread, yields ? Batch : Normal, priority: 0);
                }
            }

            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    [LibraryImport("libc", EntryPoint = "sched_getscheduler")]
    private static partial int GetPolicy(int thread);

    [LibraryImport("libc", EntryPoint = "sched_setscheduler")]
    private static partial int SetPolicy(int thread, int policy, in int priority);
}
