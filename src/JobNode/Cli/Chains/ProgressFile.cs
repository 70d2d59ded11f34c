using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Platform;
using JobNode.Settings.Text;
using JobNode.Storage;

namespace JobNode.Cli.Chains;

/// <summary>Persists the progress of a long computation so that it can resume. Readable only by its owner.</summary>
internal sealed class ProgressFile(string path, ParseResult parsed)
{
    /// <summary>The suffix of a save's temporary file. A plain <c>.new</c> could overwrite a file of the user's.</summary>
    public const string TempSuffix = ".jobnode-temp";

    private readonly long _startedAt = parsed.Time.GetTimestamp();
    private long _savedAt = parsed.Time.GetTimestamp();
    private bool _hasWarned;

    /// <summary>The user's data directory, which is created on demand. Null if the file's path was given instead.</summary>
    private string? _userDirectory;

    /// <summary>The state of the latest save, for <see cref="TrySaveAgain"/>.</summary>
    private string _state = "";

    public string FilePath => path;

    /// <summary>The text that each save writes before the state, and that <see cref="Read"/> skips.</summary>
    public string Preamble { get; set; } = "";

    /// <summary>Why the latest save has failed; null if it has not.</summary>
    public string? SaveError { get; private set; }

    /// <summary>Returns a file in the user's own data directory, such as ~/.local/share/jobnode.</summary>
    public static ProgressFile OfUser(string name, ParseResult parsed)
    {
        string directory = Path.Join(parsed.UserData, "jobnode");
        return new ProgressFile(Path.Join(directory, name), parsed) { _userDirectory = directory };
    }

    /// <summary>Locks this progress against other commands, until the result is disposed or the process dies.</summary>
    /// <remarks>Each save replaces the file, so the file lock is held on another one beside it.</remarks>
    public IDisposable Claim(string advice)
    {
        try
        {
            CreateDirectory();
            return File.OpenHandle(
                $"{FilePath}.jobnode-busy", FileMode.OpenOrCreate, FileAccess.Write, FileShare.None, FileOptions.DeleteOnClose);
        }
        catch (IOException error) when (FileSystem.Current.IsLocked(error))
        {
            string flag = _userDirectory is null ? "--progress-file" : "--output";
            throw new CliException(
                $"another command is using {FilePath}. Wait for it. To begin a second lock, use another {flag}.");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw CannotSave(error.Message.TrimEnd('.'), advice);
        }
    }

    /// <summary>Returns null if no progress is saved yet. The caller decides what to do about a corrupt file.</summary>
    public string? Read()
    {
        if (!File.Exists(FilePath))
        {
            return null;
        }

        string text = TextFile.Decode(TextFile.ReadBytes(FilePath, FileLimit.Progress));
        return text.StartsWith(Preamble, StringComparison.Ordinal) ? text[Preamble.Length..] : text;
    }

    /// <summary>Lists other progress files with this prefix. Empty unless this one is in the user's data directory.</summary>
    /// <remarks>Names with an extension are the temporary files and lock files of this class.</remarks>
    public string[] FindSiblings(string prefix) => _userDirectory is null ? []
        : Array.FindAll(Directory.GetFiles(_userDirectory, $"{prefix}*"), file => file != FilePath && !Path.HasExtension(file));

    public void AnnounceResume(double progress) =>
        parsed.WriteNotice($"resuming at {HumanFormat.Percent(progress)}, from {FilePath}.");

    /// <summary>Saves at the start, so that an unwritable path fails before any work is done.</summary>
    public void SaveInitial(string state, string advice)
    {
        if (!TrySave(state))
        {
            throw CannotSave(SaveError!, advice);
        }
    }

    /// <summary>Saves if the interval has passed: 5% of the running time and a second per MB, within 1 to 60 seconds.</summary>
    public void SaveIfDue(Func<string> getState)
    {
        double interval = Math.Clamp((parsed.Time.GetElapsedTime(_startedAt).TotalSeconds / 20) + (_state.Length / 1e6), 1, 60);
        if (parsed.Time.GetElapsedTime(_savedAt).TotalSeconds >= interval)
        {
            Save(getState());
        }
    }

    /// <summary>Saves now. A failure is reported once and is not fatal, since the work can go on.</summary>
    public void Save(string state)
    {
        if (!TrySave(state) && !_hasWarned)
        {
            parsed.WriteNotice($"cannot save progress to {FilePath}: {SaveError}. Will keep trying.");
            _hasWarned = true;
        }
    }

    /// <summary>Saves once more, and returns the error to report for the interruption.</summary>
    public CliException SaveOnInterrupt(string state, double progress)
    {
        string advice = TrySave(state) ? "Run it again to resume." : $"Progress could not be saved: {SaveError}.";
        return new CliException(ExitCode.Interrupted, $"stopped at {HumanFormat.Percent(progress)}. {advice}");
    }

    public bool TrySave(string state)
    {
        _state = state;
        _savedAt = parsed.Time.GetTimestamp();
        try
        {
            CreateDirectory();
            DurableFile.WriteText(FilePath, Preamble + state, TempSuffix);
            SaveError = null;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            SaveError = error.Message.TrimEnd('.');
        }

        return SaveError is null;
    }

    /// <summary>Repeats the latest save if it has failed, and returns whether its state is now on disk.</summary>
    public bool TrySaveAgain() => SaveError is null || TrySave(_state);

    public void Delete()
    {
        // A kill may have left the temporary file. File.Delete fails if the directory does not exist.
        foreach (string file in new[] { FilePath + TempSuffix, FilePath }.Where(File.Exists))
        {
            File.Delete(file);
        }
    }

    /// <summary>Deletes the progress once the output is written. It is secret, and must not return after a crash.</summary>
    public void DeleteDurably()
    {
        try
        {
            Delete();
            DurableFile.SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(FilePath))!);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new CliException($"the output is complete, but delete {FilePath} yourself if it remains: {error.Message}");
        }
    }

    private void CreateDirectory()
    {
        if (_userDirectory is not null)
        {
            DurableFile.CreateDirectory(_userDirectory);
        }
    }

    /// <summary>Builds the error for an unwritable place. The advice names another, which needs any saved work too.</summary>
    private CliException CannotSave(string reason, string advice)
    {
        string keepWork = File.Exists(FilePath)
            ? $" Move {FilePath} there first, or the work starts from the beginning. Copy it only if it cannot be moved."
            : "";
        return new CliException($"cannot save progress to {FilePath}: {reason}. {advice}{keepWork}");
    }
}
