using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Platform;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli.Chains;

/// <summary>Persists the progress of a long computation so that it can resume. Readable only by its owner.</summary>
internal sealed class ProgressFile(string path, ParseResult parsed)
{
    /// <summary>The usual suffix would overwrite files of the user, such as the output of <c>lock &gt;lock.new</c>.</summary>
    public const string TempSuffix = ".jobnode-temp";

    private readonly long _startedAt = parsed.Time.GetTimestamp();
    private long _savedAt = parsed.Time.GetTimestamp();
    private bool _hasWarned;

    /// <summary>The directory to create when there is something to save.</summary>
    private string? _directory;

    public string FilePath => path;

    /// <summary>Returns a file in the user's own data directory, such as ~/.local/share/jobnode.</summary>
    public static ProgressFile OfUser(string name, ParseResult parsed)
    {
        string data = Environment.GetFolderPath(
            Environment.SpecialFolder.LocalApplicationData, Environment.SpecialFolderOption.DoNotVerify);
        string directory = Path.Join(data, "jobnode");
        return new ProgressFile(Path.Join(directory, name), parsed) { _directory = directory };
    }

    /// <summary>Keeps other commands from this progress, until the result is disposed or the process dies.</summary>
    /// <remarks>Each save replaces the file, so the file lock is held on another one beside it.</remarks>
    public IDisposable Claim(string advice)
    {
        try
        {
            CreateDirectory();
            return File.OpenHandle(
                $"{path}.jobnode-busy", FileMode.OpenOrCreate, FileAccess.Write, FileShare.None, FileOptions.DeleteOnClose);
        }
        catch (IOException error) when (FileSystem.Current.IsLocked(error))
        {
            string flag = _directory is null ? "--progress-file" : "--output";
            throw new CliException($"another command is using {path}. Wait for it, or choose another {flag}.");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new CliException($"cannot save progress to {path}: {error.Message.TrimEnd('.')}. {advice}");
        }
    }

    /// <summary>Returns null if no progress is saved yet.</summary>
    public string? Read() => File.Exists(path) ? TextFile.Read(path, FileLimit.Progress) : null;

    /// <summary>Saves at the start, so that an unwritable path fails before any work is done.</summary>
    public void SaveInitial(string state, string advice)
    {
        if (TrySave(state) is { } reason)
        {
            throw new CliException($"cannot save progress to {path}: {reason}. {advice}");
        }
    }

    /// <summary>Call frequently. The save interval is 5% of the elapsed time, clamped to between 1 and 60 seconds.</summary>
    public void SaveIfDue(Func<string> getState)
    {
        double interval = Math.Clamp(parsed.Time.GetElapsedTime(_startedAt).TotalSeconds / 20, 1, 60);
        if (parsed.Time.GetElapsedTime(_savedAt).TotalSeconds >= interval)
        {
            Save(getState());
        }
    }

    /// <summary>A failure is only worth a notice, since the work can go on.</summary>
    public void Save(string state)
    {
        string? reason = TrySave(state);
        if (reason is not null && !_hasWarned)
        {
            parsed.WriteNotice($"cannot save progress to {path}: {reason}. Will keep trying.");
            _hasWarned = true;
        }
    }

    /// <summary>Saves once more, and returns the error to report for the interruption.</summary>
    public CliException SaveOnInterrupt(string state, double progress)
    {
        string? reason = TrySave(state);
        string advice = reason is null ? "Run it again to resume." : $"Progress could not be saved: {reason}.";
        return new CliException(ExitCode.Interrupted, $"stopped at {HumanFormat.Percent(progress)}. {advice}");
    }

    public void Delete()
    {
        // A kill may have left the temporary file. File.Delete fails if the directory does not exist.
        foreach (string file in new[] { path + TempSuffix, path }.Where(File.Exists))
        {
            File.Delete(file);
        }
    }

    /// <summary>For progress that opens a lock, and so must not return after a power failure.</summary>
    public void DeleteDurably()
    {
        Delete();
        DurableFile.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
    }

    private void CreateDirectory()
    {
        if (_directory is not null)
        {
            DurableFile.CreateDirectory(_directory);
        }
    }

    /// <summary>Returns null on success, otherwise the reason for the failure.</summary>
    private string? TrySave(string state)
    {
        _savedAt = parsed.Time.GetTimestamp();
        try
        {
            CreateDirectory();
            DurableFile.WriteText(path, state, TempSuffix);
            return null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return error.Message.TrimEnd('.');
        }
    }
}
