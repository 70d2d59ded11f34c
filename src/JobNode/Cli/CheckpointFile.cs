using System.CommandLine;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli;

/// <summary>Says how far the work of days is, so that it can go on after a stop. Only the file's owner can read it.</summary>
internal sealed class CheckpointFile(string path, ParseResult parsed)
{
    private readonly long _startedAt = parsed.Time.GetTimestamp();
    private long _savedAt;
    private bool _hasWarned;

    /// <summary>Returns null if there is none yet.</summary>
    public string? Read() => File.Exists(path) ? TextFile.Read(path) : null;

    /// <summary>Saves the place for the first time, and fails before any work if that does not work.</summary>
    public void SaveInitial(string state, string advice)
    {
        if (TrySave(state) is { } reason)
        {
            throw new CliException($"cannot save in {path} how far this is: {reason}. {advice}");
        }
    }

    /// <summary>Call this often. It saves once a minute, and at first every second, so that short work is not lost
    /// either.</summary>
    public void SaveIfDue(Func<string> getState)
    {
        double interval = Math.Clamp(parsed.Time.GetElapsedTime(_startedAt).TotalSeconds / 20, 1, 60);
        if (parsed.Time.GetElapsedTime(_savedAt).TotalSeconds >= interval && TrySave(getState()) is { } reason && !_hasWarned)
        {
            parsed.Error.WriteLine($"jobnode: cannot save in {path} how far this is, but keeps trying: {reason}.");
            _hasWarned = true;
        }
    }

    /// <summary>Saves the place for the last time, and returns what to tell a user who has stopped the work.</summary>
    public CliException SaveOnInterrupt(string state, double progress) => new(
        ExitCode.Interrupted,
        $"stopped at {HumanFormat.Percent(progress)}. "
        + (TrySave(state) is { } reason ? $"That could not be saved: {reason}." : "Run it again to go on."));

    public void Delete() => File.Delete(path);

    /// <summary>Returns null, or why it failed.</summary>
    private string? TrySave(string state)
    {
        _savedAt = parsed.Time.GetTimestamp();
        try
        {
            DurableFile.WriteText(path, state);
            return null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return error.Message.TrimEnd('.');
        }
    }
}
