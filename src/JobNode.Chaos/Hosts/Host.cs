using System.Diagnostics;

namespace JobNode.Chaos.Hosts;

/// <summary>
/// A simulated machine that runs one node: a network namespace and a small in-memory disk. The node is restarted whenever it is
/// down, unless <see cref="StopAsync"/> is holding it down.
/// </summary>
internal sealed class Host
{
    public static readonly TimeSpan ReplaceAfter = TimeSpan.FromSeconds(15);

    private const int CliTimeoutSeconds = 20;
    private const int ExitTimeoutMs = 30_000;
    private const long MaxLogBytes = 16 << 20;

    private static readonly HttpClient Http = new(new SocketsHttpHandler
    {
        UseProxy = false,
        ConnectTimeout = TimeSpan.FromSeconds(1),
        PooledConnectionIdleTimeout = TimeSpan.FromSeconds(5),
    })
    {
        Timeout = TimeSpan.FromSeconds(2),
    };

    private readonly string _shim;
    private readonly Func<string> _peers;
    private readonly Lock _lock = new();
    private Process? _process;
    private Process? _stopping;
    private int _stopCount;
    private long _startedAt;

    /// <param name="number">The last byte of its address, from 1.</param>
    /// <param name="binary">The jobnode binary.</param>
    /// <param name="shim">The library to preload.</param>
    /// <param name="peers">Returns the value for <c>--peers</c>, with the current addresses.</param>
    /// <param name="logDir">The directory for the node's log.</param>
    public Host(int number, string binary, string shim, Func<string> peers, string logDir)
    {
        Number = number;
        Name = $"n{number}";
        Api = new Uri($"http://{Network.Prefix}{number}:5000/");
        ClusterAddress = $"{Network.Prefix}{number}:5001";
        LogPath = Path.Join(logDir, $"{Name}.log");
        Disk = new Disk(Name);
        (Binary, _shim, _peers) = (binary, shim, peers);
    }

    public int Number { get; }

    public string Name { get; }

    public Uri Api { get; }

    public string ClusterAddress { get; private set; }

    public int ClusterPort => int.Parse(ClusterAddress.Split(':')[1]);

    public Disk Disk { get; }

    public string LogPath { get; }

    /// <summary>The jobnode binary to use from the next start on.</summary>
    public string Binary { get; set; }

    /// <summary>Whether the node compacts its log every few hundred entries, from its next start on.</summary>
    public bool HasSmallLog { get; set; }

    public bool IsRunning => _process is { HasExited: false };

    /// <summary>
    /// Shell prefix that runs a command on this host. Each wrapper execs the next, so the process ID is that of the command
    /// itself. The new session shields it from Ctrl-C.
    /// </summary>
    public string ExecPrefix => $"exec setsid ip netns exec {Name}";

    private string CommandPrefix =>
        $"{ExecPrefix} env LD_PRELOAD='{_shim}' {Disk.Environment} {(HasSmallLog ? "JOBNODE_TEST_SMALL_LOG=1" : "")}";

    /// <summary>Restores a backup. Call before the first start.</summary>
    public void Restore(string backup) =>
        Posix.Run("sh", "-c", $"{CommandPrefix} '{Binary}' restore {backup} --data-dir {Disk.DataDir}");

    /// <summary>Describes an unexpected exit of the node, once per exit. Returns null if there was none.</summary>
    public string? TakeCrashReport()
    {
        lock (_lock)
        {
            if (_process is not { HasExited: true } exited)
            {
                return null;
            }

            _process = null;
            return $"{Name} exited unexpectedly with code {exited.ExitCode}:\n    {ReadLogTail()}";
        }
    }

    public void EnsureStarted()
    {
        lock (_lock)
        {
            // Throttle the restarts of a node that is crash-looping.
            if (_stopCount == 0 && !IsRunning && Stopwatch.GetElapsedTime(_startedAt) > TimeSpan.FromSeconds(1))
            {
                TrimLog();
                _startedAt = Stopwatch.GetTimestamp();
                _process = Serve(Binary);
            }
        }
    }

    /// <summary>Starts a node with this host's flags and data. The caller owns the process.</summary>
    public Process Serve(string binary)
    {
        string command = $"{CommandPrefix} '{binary}' serve "
            + $"--data-dir {Disk.DataDir} --listen '*:5000' --cluster-listen {ClusterAddress} --peers {_peers()} "
            + $"--replace-after {ReplaceAfter.TotalSeconds}s --min-free-disk {Disk.MinFreeBytes >> 20}MiB --threads 1 --insecure "
            + $">>'{LogPath}' 2>&1";
        return Process.Start("/bin/sh", ["-c", command]);
    }

    /// <summary>Changes the node's cluster address, effective at its next start.</summary>
    public void ChangePort(int port) => ClusterAddress = $"{Network.Prefix}{Number}:{port}";

    /// <summary>Stops the node with a signal, and keeps it down until <see cref="AllowStart"/>.</summary>
    /// <returns>False if it did not exit within 30 seconds and had to be killed.</returns>
    public Task<bool> StopAsync(int signal = Posix.Kill) => EndAsync(Hold(), signal);

    public async Task RestartAsync(int signal, TimeSpan downtime = default)
    {
        await StopAsync(signal);
        await Task.Delay(downtime);
        AllowStart();
    }

    /// <summary>Asks the node to leave the voter set and stop, and keeps it down until <see cref="AllowStart"/>.</summary>
    /// <returns>The command's output. If the node refuses to leave, it keeps running.</returns>
    public async Task<string> LeaveAsync()
    {
        Process? process = Hold();
        string output = await RunCliAsync("drain --leave");
        if (output.Contains("keeps running", StringComparison.Ordinal))
        {
            lock (_lock)
            {
                (_process, _stopping) = (process, null);
            }
        }
        else
        {
            await EndAsync(process, Posix.NoSignal);
        }

        return output;
    }

    public void AllowStart()
    {
        lock (_lock)
        {
            _stopCount--;
        }
    }

    /// <summary>Releases every hold on the node, and resumes it if it is suspended.</summary>
    public void Revive()
    {
        lock (_lock)
        {
            _stopCount = 0;
        }

        Signal(Posix.Continue);
    }

    public void Signal(int signal)
    {
        if (_process is { } process)
        {
            Posix.Signal(process, signal);
        }
    }

    /// <returns>Null if the node does not respond within two seconds.</returns>
    public async Task<NodeStatus?> GetStatusAsync()
    {
        try
        {
            return NodeStatus.Parse(await Http.GetStringAsync(new Uri(Api, "status")));
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException or IOException)
        {
            return null;
        }
    }

    /// <summary>Whether /readyz succeeds within two seconds.</summary>
    public async Task<bool> IsReadyAsync()
    {
        try
        {
            using HttpResponseMessage response = await Http.GetAsync(new Uri(Api, "readyz"));
            return response.IsSuccessStatusCode;
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            return false;
        }
    }

    /// <summary>Asks the leader, through this node, to transfer leadership to the given host, or to any if null.</summary>
    /// <returns>The command's output.</returns>
    public Task<string> TransferAsync(Host? to = null) =>
        RunCliAsync(to is null ? "transfer" : $"transfer --to {to.Api.Authority}");

    /// <returns>The command's output.</returns>
    public Task<string> BackUpAsync(string file) => RunCliAsync($"backup '{file}'");

    /// <summary>
    /// Runs the CLI on this host, as an operator would: without API tokens, a node accepts admin commands only locally.
    /// </summary>
    private async Task<string> RunCliAsync(string arguments)
    {
        string script = $"{ExecPrefix} timeout -s KILL {CliTimeoutSeconds} '{Binary}' {arguments} 2>&1";
        using Process command = Process.Start(
            new ProcessStartInfo("/bin/sh", ["-c", script])
            {
                UseShellExecute = false,
                RedirectStandardOutput = true,
            })!;
        string output = await command.StandardOutput.ReadToEndAsync();
        await command.WaitForExitAsync();
        return output.Trim().ReplaceLineEndings(" ");
    }

    /// <summary>Keeps the node from being restarted, and returns its process, whose exit is now expected.</summary>
    private Process? Hold()
    {
        lock (_lock)
        {
            _stopCount++;
            _stopping = _process ?? _stopping;
            _process = null;
            return _stopping;
        }
    }

    /// <returns>False if the process did not exit in time and had to be killed.</returns>
    public static async Task<bool> EndAsync(Process? process, int signal)
    {
        if (process is null)
        {
            return true;
        }

        Posix.Signal(process, signal);
        using var timeout = new CancellationTokenSource(ExitTimeoutMs);
        await process.WaitForExitAsync(timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool hasExited = process.HasExited;
        if (!hasExited)
        {
            Posix.Signal(process, Posix.Kill);
            await process.WaitForExitAsync();
        }

        return hasExited;
    }

    private string ReadLogTail()
    {
        IEnumerable<string> lines = File.ReadLines(LogPath).TakeLast(200).Distinct();
        return string.Join("\n    ", lines.TakeLast(4));
    }

    /// <summary>Drops the older half of a large log, so that long runs do not fill the disk.</summary>
    private void TrimLog()
    {
        if (File.Exists(LogPath) && new FileInfo(LogPath).Length > MaxLogBytes)
        {
            string[] lines = File.ReadAllLines(LogPath);
            File.WriteAllLines(LogPath, lines.Skip(lines.Length / 2));
        }
    }
}
