using System.Diagnostics;

namespace JobNode.Chaos.Hosts;

/// <summary>
/// One run of another binary on a host whose node is held down. Its exit is not a crash, and it is not restarted.
/// </summary>
internal sealed class Trial
{
    private const int MaxOutputLines = 16;

    private readonly Dictionary<string, string> _filesBefore;
    private readonly int _logLinesBefore;
    private readonly Process _process;

    public Trial(Host host, string binary)
    {
        Host = host;
        ArchivesBefore = Disk.FindArchives(host.Disk.DataDir);
        _filesBefore = host.Disk.HashData();
        _logLinesBefore = File.ReadLines(host.LogPath).Count();
        _process = host.Serve(binary);
    }

    public Host Host { get; }

    public IReadOnlyList<string> ArchivesBefore { get; }

    /// <summary>Null while it runs.</summary>
    public int? ExitCode => _process.HasExited ? _process.ExitCode : null;

    /// <returns>False if it has exited, or is still not ready.</returns>
    public async Task<bool> WaitUntilServingAsync(TimeSpan timeout) =>
        await Poll.UntilAsync(timeout, async () => _process.HasExited || await Host.IsReadyAsync()) && !_process.HasExited;

    /// <summary>Returns the first lines that it has printed. The host's log has all of them.</summary>
    public string ReadOutput() => string.Join(
        "\n    ", File.ReadLines(Host.LogPath).Skip(_logLinesBefore).Where(line => line.Length > 0).Take(MaxOutputLines));

    /// <summary>Returns the files of <see cref="Disk.HashData"/> that it has written, created or deleted.</summary>
    public string[] FindChangedFiles()
    {
        Dictionary<string, string> files = Host.Disk.HashData();
        return [.. files.Keys.Union(_filesBefore.Keys)
            .Where(name => files.GetValueOrDefault(name) != _filesBefore.GetValueOrDefault(name))];
    }

    public Task StopAsync() => Host.EndAsync(_process, Posix.Terminate);
}
