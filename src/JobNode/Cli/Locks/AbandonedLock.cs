using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Chains;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;

namespace JobNode.Cli.Locks;

/// <summary>
/// <c>lock --abandon</c>. Cancelling needs a token and the sender's name, which a laptop may lack. The key in the progress needs
/// neither, nor the secret.
/// </summary>
internal static class AbandonedLock
{
    /// <summary>Erases the jobs of claimed progress, and only then deletes their key with it.</summary>
    public static async Task EraseAsync(ParseResult parsed, ProgressFile progressFile, CancellationToken cancellation)
    {
        progressFile.Preamble = $"{SecretTie.Find(progressFile.Read() ?? "")}";
        if (ClusterLockState.Parse(progressFile.Read() ?? "") is not { Key: { } key } state)
        {
            throw new CliException($"{progressFile.FilePath} names no secret jobs. Repeat the lock's -o or --progress-file.");
        }

        using ApiClient api = await ConnectionFlags.ConnectAsync(parsed);
        await PieceBatch.RequireAccessAsync(parsed, api, cancellation);
        (ClusterStatus status, _) = await Retries.ForWait(parsed).RunAsync(() => api.GetStatusAsync(cancellation), cancellation);
        if (state.ClusterId.Length > 0 && state.ClusterId != status.ClusterId)
        {
            throw new CliException($"the lock's jobs are in another cluster than that of {api.Node}. Specify it with --node. "
                + $"If it no longer exists, delete {progressFile.FilePath}.");
        }

        await new SecretBatch(parsed, api, new SecretKey(key)).CleanUpAsync(cancelsRest: true, cancellation);
        progressFile.DeleteDurably();
        parsed.WriteNotice($"erased the lock's jobs, and deleted its progress, {progressFile.FilePath}.");
    }
}
