using JobNode.Client.Platform;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Platform;
using JobNode.Storage;

namespace JobNode.Cli.Chains;

/// <summary>
/// Ties a lock's progress to its secret once the lock has been printed on standard error. The progress stays, so that the command
/// can be repeated. But another secret would be encrypted with the same key, and the two locks would reveal each other.
/// </summary>
/// <remarks>
/// The marker is an empty file beside the progress, because the disk is probably full. Its name identifies the chains, and ends
/// in a hash of the secret. That hash is salted with the last chain's start, so that the name does not help to guess a password.
/// </remarks>
internal sealed class PrintedLockMarker(ProgressFile progressFile, byte[] secret)
{
    private const int NameDigits = 16;

    private readonly string _prefix = $"{Path.GetFullPath(progressFile.FilePath)}.jobnode-printed-";

    private string Folder => Path.GetDirectoryName(_prefix)!;

    /// <exception cref="CliException">The lock of another secret was printed from this progress.</exception>
    public void RequireSameSecret()
    {
        if (ReadName() is var (chains, path) && List(chains).Any(marker => marker != path))
        {
            throw new CliException("the lock of another secret was printed from this progress, and two locks with the same "
                + "chains would reveal each other. If you have not saved that lock, repeat the command with its secret. "
                + $"Otherwise run 'rm {Shell.Quote(progressFile.FilePath)}', and repeat this command.");
        }
    }

    /// <returns>False if the progress has been moved away, or its folder takes no new file.</returns>
    public bool TryCreate()
    {
        try
        {
            if (ReadName() is not var (_, path))
            {
                return false;
            }

            DurableFile.Create(path).Dispose();
            DurableFile.SyncDirectory(Folder);
            return true;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>Also deletes the markers of earlier progress at this path.</summary>
    public void Delete() => Array.ForEach(List(_prefix), File.Delete);

    /// <summary>Returns this secret's marker, and its prefix for any secret; null without intact progress.</summary>
    private (string Chains, string Path)? ReadName()
    {
        string saved = progressFile.Read() ?? "";
        if ((LockBuilder.Parse(saved)?.Starts ?? ClusterLockState.Parse(saved)?.Starts) is not { } starts)
        {
            return null;
        }

        string chains = $"{_prefix}{starts[0].ToString()[..NameDigits]}-";
        return (chains, chains + HashFunction.Sha512.Hash([.. starts[^1].Bytes, .. secret]).ToString()[..NameDigits]);
    }

    private string[] List(string prefix) => UserFiles.MayRead(Folder)
        ? [.. Directory.EnumerateFiles(Folder).Where(file => file.StartsWith(prefix, StringComparison.Ordinal))]
        : [];
}
