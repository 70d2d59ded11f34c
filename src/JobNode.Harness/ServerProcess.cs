using System.Diagnostics;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Harness;

/// <summary>A child process that runs a server in its own directory.</summary>
internal sealed partial class ServerProcess
{
    private static readonly TimeSpan RetryTimeout = TimeSpan.FromMinutes(4);
    private static readonly List<ServerProcess> Running = [];

    private readonly Process _process;

    static ServerProcess() => AppDomain.CurrentDomain.ProcessExit += (_, _) =>
    {
        // The lock is never released, so no server can start afterward.
        Monitor.Enter(Running);
        KillAll();
    };

    /// <param name="directory">The working directory, created if missing. Output goes to output.log in it.</param>
    /// <param name="command">The program and its arguments.</param>
    /// <param name="variables">Additional environment variables.</param>
    public ServerProcess(string directory, IEnumerable<string> command, IReadOnlyDictionary<string, string>? variables = null)
    {
        Directory.CreateDirectory(directory);
        LogPath = Path.Combine(directory, "output.log");
        using var log = new FileStream(LogPath, FileMode.Append, FileAccess.Write, FileShare.ReadWrite);
        using SafeFileHandle input = File.OpenNullHandle();
        var startInfo = new ProcessStartInfo(command.First(), command.Skip(1))
        {
            WorkingDirectory = directory,
            StandardInputHandle = input,
            StandardOutputHandle = log.SafeFileHandle,
            StandardErrorHandle = log.SafeFileHandle,
        };
        foreach ((string name, string value) in variables ?? new Dictionary<string, string>())
        {
            startInfo.Environment[name] = value;
        }

        lock (Running)
        {
            _process = Process.Start(startInfo)!;
            Running.Add(this);
        }
    }

    public int Id => _process.Id;

    public string LogPath { get; }

    /// <summary>Null while the process runs.</summary>
    public int? ExitCode => _process.HasExited ? _process.ExitCode : null;

    /// <summary>Reads the CPU clock, because <see cref="Process.TotalProcessorTime"/> counts in steps of 10 ms.</summary>
    public TimeSpan CpuTime => GetCpuClock(_process.Id, out int clock) == 0 && GetTime(clock, out Timespec time) == 0
        ? TimeSpan.FromSeconds(time.Seconds + (time.Nanoseconds / 1e9))
        : throw new InvalidOperationException($"The server has exited. See {LogPath}.");

    public long ResidentBytes
    {
        get
        {
            _process.Refresh();
            return _process.WorkingSet64;
        }
    }

    public static void KillAll()
    {
        lock (Running)
        {
            Running.ForEach(server => server.Kill());
            Running.Clear();
        }
    }

    public Task WaitForExitAsync() => _process.WaitForExitAsync().WaitAsync(RetryTimeout);

    /// <summary>Finding the server's children reads all of /proc, which takes seconds on a busy machine.</summary>
    public void Kill(bool entireProcessTree = true)
    {
        _process.Kill(entireProcessTree && !_process.HasExited);
        _process.WaitForExit();
    }

    /// <summary>Retries until the attempt succeeds, the server exits, or <see cref="RetryTimeout"/> elapses.</summary>
    public async Task RetryAsync(Func<Task> attempt)
    {
        long begin = Stopwatch.GetTimestamp();
        while (true)
        {
            try
            {
                await attempt();
                return;
            }
            catch when (!_process.HasExited && Stopwatch.GetElapsedTime(begin) < RetryTimeout)
            {
                await RealTime.DelayAsync(20);
            }
            catch (Exception error)
            {
                string tail = string.Join('\n', File.ReadLines(LogPath).TakeLast(10));
                throw new InvalidOperationException($"{error.Message} {LogPath} ends with:\n{tail}", error);
            }
        }
    }

    [LibraryImport("libc", EntryPoint = "clock_getcpuclockid")]
    private static partial int GetCpuClock(int pid, out int clock);

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int GetTime(int clock, out Timespec time);

    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct Timespec(long Seconds, long Nanoseconds);
}
