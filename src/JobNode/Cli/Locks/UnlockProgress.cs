using System.CommandLine;
using JobNode.Cli.Chains;
using JobNode.Cli.Output;
using JobNode.Client.Platform;
using JobNode.Hashing.Chains;
using JobNode.Platform;

namespace JobNode.Cli.Locks;

/// <summary>
/// The progress of <c>unlock</c>. Unfinished work lies beside the lock, as FILE.place. Finished work opens the lock at once, and
/// the lock's folder may be published, so that goes to the user's data directory.
/// </summary>
/// <remarks>
/// Finished work may stay for good, so its name has the lock's checksum. It is then found even if the lock is renamed, and blocks
/// no other lock with the same file name.
/// </remarks>
internal sealed class UnlockProgress
{
    private readonly ParseResult _parsed;
    private readonly TimeLock _lock;
    private readonly ProgressFile _unfinished;
    private readonly ProgressFile _ofUser;

    /// <summary>For finished work if the data directory cannot be written. Version 0.32 always saved it there.</summary>
    private readonly ProgressFile _besideLock;

    /// <summary>The file that is known to hold the finished work, or null.</summary>
    private ProgressFile? _finished;

    public UnlockProgress(ParseResult parsed, string lockPath, TimeLock timeLock)
    {
        _parsed = parsed;
        _lock = timeLock;
        string name = $"unlocked-{timeLock.Sum[..16]}.place";
        string besideLock = Path.Join(Path.GetDirectoryName(lockPath), name);
        _unfinished = new ProgressFile(UnfinishedPathOf(lockPath), parsed);
        _ofUser = ProgressFile.OfUser(name, parsed);

        // Another user may have opened this lock here, and that must not block this one.
        _besideLock = File.Exists(besideLock) && !UserFiles.MayRead(besideLock) ? _unfinished : new(besideLock, parsed);
        Current = Array.Find([_ofUser, _besideLock], file => UserFiles.MayRead(file.FilePath) && File.Exists(file.FilePath))
            ?? _unfinished;
        State = new UnlockState(timeLock);
        if (Current.Read() is { } saved)
        {
            State = UnlockState.Parse(saved, timeLock) ?? throw new CliException($"{Current.FilePath} is corrupt, or belongs to "
                + $"another lock. Move it away to open {lockPath} from the beginning.");
            Current.AnnounceResume(State.Progress);
            _finished = State.FindSecret() is null ? null : Current;
        }
    }

    public UnlockState State { get; }

    /// <summary>The file with the latest work that is saved.</summary>
    public ProgressFile Current { get; private set; }

    /// <summary>Why the finished work is in no file; null if it is in one.</summary>
    public string? SaveError => _finished is null ? _ofUser.SaveError : null;

    public string[] FinishedPaths => [_ofUser.FilePath, _besideLock.FilePath];

    public static string UnfinishedPathOf(string lockPath) => $"{lockPath}.place";

    /// <summary>Saves the finished work, unless it is in the right place already.</summary>
    public bool TrySaveFinished()
    {
        _finished = Array.Find([_ofUser, _besideLock], file => file == _finished || file.TrySave($"{State}")) ?? _finished;
        Current = _finished ?? Current;
        return _finished is not null;
    }

    /// <summary>Call this once the secret is synced in a file.</summary>
    public void Delete()
    {
        DeleteOtherCopies();
        Current.DeleteDurably();
    }

    /// <summary>Says where the work is kept, and how to delete it.</summary>
    public string Describe()
    {
        string path = Current.FilePath;
        string removal = $"Once the secret is safe, delete that file with 'rm {Shell.Quote(path)}'.";
        if (_finished is null)
        {
            return $"the finished work could not be saved, so {path} holds only a part of it. {removal}";
        }

        string warning = Current == _ofUser
            ? ""
            : $" Do not share its folder: it is there because your data directory cannot be written ({_ofUser.SaveError}).";
        return $"the work is kept in {path}, which now opens the lock at once.{warning} {removal}";
    }

    /// <summary>Deletes the work on this lock in every file but <see cref="Current"/>.</summary>
    public void DeleteOtherCopies()
    {
        foreach (ProgressFile file in new[] { _unfinished, _besideLock, _ofUser }.Where(file => file != Current))
        {
            try
            {
                if (UserFiles.MayRead(file.FilePath) && UnlockState.Parse(file.Read() ?? "", _lock) is not null)
                {
                    file.DeleteDurably();
                }
            }
            catch (Exception error) when (error is IOException or CliException)
            {
                _parsed.WriteNotice($"cannot delete {file.FilePath}, which may open the lock. Do not share its folder.");
            }
        }
    }
}
