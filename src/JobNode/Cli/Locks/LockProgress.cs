using JobNode.Cli.Chains;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Platform;

namespace JobNode.Cli.Locks;

/// <summary>
/// The progress of <c>lock</c>, which may serve only one secret. It outlives its lock after a failed write or a crash, and in
/// copies and backups. Another secret would then get the same key stream, and the two locks would reveal each other. So every
/// save begins with a <see cref="SecretTie"/>.
/// </summary>
/// <remarks>
/// Versions up to 0.34 take such a file for corrupt. Their own progress gets its tie when it is resumed. If they have made a lock
/// from it, they have left a marker: an empty file beside it, whose name identifies the chains and ends in a hash of the secret.
/// </remarks>
internal sealed class LockProgress
{
    private const int MarkerDigits = 16;

    private readonly byte[] _secret;
    private readonly SecretTie? _savedTie;

    /// <param name="progressFile">A file that the caller has claimed. From now on, it saves the tie with each state.</param>
    /// <param name="secret">The secret of this command.</param>
    public LockProgress(ProgressFile progressFile, byte[] secret)
    {
        ProgressFile = progressFile;
        _secret = secret;
        _savedTie = SecretTie.Find(progressFile.Read() ?? "");
        SecretTie tie = _savedTie ?? SecretTie.Create(secret, Digest512.From(Crypto.GetRandomBytes(Digest512.SizeBytes)));
        progressFile.Preamble = $"{tie}";
    }

    public ProgressFile ProgressFile { get; }

    /// <summary>Names the saved work, since a command with another output would not find it by default.</summary>
    public string ResumeAdvice =>
        $"To resume from the saved progress, repeat the command with {Shell.Flag("--progress-file", ProgressFile.FilePath)}";

    /// <exception cref="CliException">The progress belongs to another secret.</exception>
    public void RequireSameSecret()
    {
        if (_savedTie?.Matches(_secret) == false || HasMarkerOfAnotherSecret())
        {
            string discard = ClusterLockState.Parse(ProgressFile.Read() ?? "") is { Key: not null }
                ? "run this command with --abandon, and then without"
                : $"run 'rm {Shell.Quote(ProgressFile.FilePath)}', and repeat this command";
            throw new CliException("the saved progress belongs to another secret, and two locks with the same chains would "
                + "reveal each other. To resume, repeat the command with the original secret, byte for byte. To start over "
                + $"with this one, {discard}.");
        }
    }

    /// <summary>Returns the error for saved progress that does not fit the command. It names the flags that do.</summary>
    public CliException Reject()
    {
        const string MoveAway = "Move it away to start over.";
        string saved = ProgressFile.Read() ?? "";
        string resume = $"{ProgressFile.FilePath} was begun with other flags. To resume it, repeat the command with";
        if (LockBuilder.Parse(saved) is { } local)
        {
            string others = local.Copies == 1 ? " --once, and without --cluster" : ", and without --once or --cluster";
            return new($"{resume} {LockDuration.ToFlag(local.Iterations, local.Starts.Length)}{others}. {MoveAway}");
        }

        if (ClusterLockState.Parse(saved) is { } cluster)
        {
            // The key in the file is what erases the jobs.
            string discard = cluster.Key is null ? MoveAway : "To start over, first run it with --cluster --abandon.";
            return new($"{resume} {LockDuration.ToFlag(cluster.Iterations, cluster.Count)} --cluster. {discard}");
        }

        return new($"{ProgressFile.FilePath} is corrupt, or is not the progress of 'jobnode lock'. {MoveAway}");
    }

    /// <summary>Deletes the progress, and only then its marker and those of earlier progress at this path.</summary>
    public void Delete()
    {
        ProgressFile.DeleteDurably();
        Array.ForEach(ListMarkers(""), File.Delete);
    }

    private bool HasMarkerOfAnotherSecret()
    {
        string saved = ProgressFile.Read() ?? "";
        if ((LockBuilder.Parse(saved)?.Starts ?? ClusterLockState.Parse(saved)?.Starts) is not { } starts)
        {
            return false;
        }

        string hash = HashFunction.Sha512.Hash([.. starts[^1].Bytes, .. _secret]).ToString()[..MarkerDigits];
        return ListMarkers($"{starts[0].ToString()[..MarkerDigits]}-")
            .Any(marker => !marker.EndsWith(hash, StringComparison.Ordinal));
    }

    /// <summary>The folder is resolved at each use, because the working directory may be renamed during the work.</summary>
    private string[] ListMarkers(string chains)
    {
        string path = Path.GetFullPath(ProgressFile.FilePath);
        string prefix = $"{Path.GetFileName(path)}.jobnode-printed-{chains}";
        return Array.FindAll(
            Directory.GetFiles(Path.GetDirectoryName(path)!),
            file => Path.GetFileName(file).StartsWith(prefix, StringComparison.Ordinal));
    }
}
