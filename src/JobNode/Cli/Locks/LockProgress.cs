using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Platform;
using JobNode.Storage;

namespace JobNode.Cli.Locks;

/// <summary>
/// The progress of <c>lock</c>, which may serve only one secret. After a failed write or a crash, it outlives its lock. Another
/// secret would then get the same key stream, and the two locks would reveal each other. So a marker ties the progress to the
/// secret before the lock is written.
/// </summary>
/// <remarks>
/// The marker is an empty file beside the progress, because the disk may be full. Its name identifies the chains, and ends in a
/// hash of the secret. That hash is salted with the last chain's start, so that the name does not help to guess a password.
/// </remarks>
internal sealed class LockProgress(ProgressFile progressFile, byte[] secret)
{
    private const int NameDigits = 16;

    /// <summary>It says "printed" so that the markers of version 0.32.1 still count.</summary>
    private readonly string _markerPrefix = $"{Path.GetFileName(progressFile.FilePath)}.jobnode-printed-";

    public ProgressFile ProgressFile => progressFile;

    /// <summary>Names the saved work, since a command with another output would not find it by default.</summary>
    public string ResumeAdvice =>
        $"To resume from the saved progress, repeat the command with {Shell.Flag("--progress-file", progressFile.FilePath)}";

    /// <summary>Resolved at each use, because the working directory may be renamed during the work.</summary>
    private string Folder => Path.GetDirectoryName(Path.GetFullPath(progressFile.FilePath))!;

    /// <exception cref="CliException">The lock of another secret was made from this progress.</exception>
    public void RequireSameSecret()
    {
        if (ReadMarkerName() is var (prefix, name) && ListMarkers(prefix).Any(marker => Path.GetFileName(marker) != name))
        {
            throw new CliException("the lock of another secret was made from this progress, and two locks with the same "
                + "chains would reveal each other. If you have not saved that lock, repeat the command with its secret. "
                + $"Otherwise run 'rm {Shell.Quote(progressFile.FilePath)}', and repeat this command.");
        }
    }

    /// <summary>Creates the marker, unless the progress has been moved away or its folder takes no new file.</summary>
    public void MarkAsUsed()
    {
        try
        {
            if (ReadMarkerName() is var (_, name))
            {
                DurableFile.Create(Path.Join(Folder, name)).Dispose();
                DurableFile.SyncDirectory(Folder);
            }
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The lock must still be delivered. If the progress then stays, the command fails, and says to delete it.
        }
    }

    /// <summary>Deletes the progress, and only then its marker and those of earlier progress at this path.</summary>
    public void Delete()
    {
        progressFile.DeleteDurably();
        Array.ForEach(ListMarkers(_markerPrefix), File.Delete);
    }

    /// <summary>Returns the prefix of these chains' markers, and the name of this secret's; null without progress.</summary>
    private (string Prefix, string Name)? ReadMarkerName()
    {
        string saved = progressFile.Read() ?? "";
        if ((LockBuilder.Parse(saved)?.Starts ?? ClusterLockState.Parse(saved)?.Starts) is not { } starts)
        {
            return null;
        }

        string prefix = $"{_markerPrefix}{starts[0].ToString()[..NameDigits]}-";
        return (prefix, prefix + HashFunction.Sha512.Hash([.. starts[^1].Bytes, .. secret]).ToString()[..NameDigits]);
    }

    private string[] ListMarkers(string prefix) =>
        Array.FindAll(Directory.GetFiles(Folder), file => Path.GetFileName(file).StartsWith(prefix, StringComparison.Ordinal));
}
