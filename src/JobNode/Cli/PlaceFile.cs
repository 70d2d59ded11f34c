using System.CommandLine;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli;

/// <summary>Says how far the work of days is, so that it can go on after a stop. Only the file's owner can read it.</summary>
internal sealed class PlaceFile(string path, ParseResult parsed)
{
    private readonly long _begunAt = parsed.Time.GetTimestamp();
    private long _savedAt;
    private bool _hasWarned;

    /// <summary>Returns null if there is none yet.</summary>
    public string? Read() => File.Exists(path) ? TextFile.Read(path) : null;

    /// <summary>Saves the place for the first time, and fails before any work if that does not work.</summary>
    public void Begin(string place, string advice)
    {
        if (TrySave(place) is { } obstacle)
        {
            throw new CliFailure($"cannot save in {path} how far this is: {obstacle}. {advice}");
        }
    }

    /// <summary>Call this often. It saves once a minute, and at first every second, so that short work is not lost
    /// either.</summary>
    public void Keep(Func<string> describe)
    {
        double pause = Math.Clamp(parsed.Time.GetElapsedTime(_begunAt).TotalSeconds / 20, 1, 60);
        if (parsed.Time.GetElapsedTime(_savedAt).TotalSeconds >= pause && TrySave(describe()) is { } obstacle && !_hasWarned)
        {
            parsed.Error.WriteLine($"jobnode: cannot save in {path} how far this is, but keeps trying: {obstacle}.");
            _hasWarned = true;
        }
    }

    /// <summary>Saves the place for the last time, and returns what to tell a user who has stopped the work.</summary>
    public CliFailure Stop(string place, double progress) => new(
        ExitCode.Interrupted,
        $"stopped at {Figures.Percent(progress)}. "
        + (TrySave(place) is { } why ? $"That could not be saved: {why}." : "Run it again to go on."));

    public void Delete() => File.Delete(path);

    /// <summary>Returns null, or why it failed.</summary>
    private string? TrySave(string place)
    {
        _savedAt = parsed.Time.GetTimestamp();
        try
        {
            DurableFile.WriteText(path, place);
            return null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return error.Message.TrimEnd('.');
        }
    }
}
