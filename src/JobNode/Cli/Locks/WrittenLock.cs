using System.CommandLine;
using JobNode.Cli.Chains;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Settings.Text;

namespace JobNode.Cli.Locks;

/// <summary>A lock whose command was killed after it wrote the lock, and before it deleted the progress.</summary>
/// <param name="Lock">The content of <c>--output</c>.</param>
/// <param name="LastStart">The start of the last chain, whose end decrypts the secret.</param>
/// <param name="LastPiece">That chain as it was saved. It is usually complete, but may be behind or miscalculated.</param>
internal sealed record WrittenLock(TimeLock Lock, Digest512 LastStart, ChainPiece LastPiece)
{
    /// <returns>Null unless the output is an intact lock, and was made from this progress.</returns>
    public static WrittenLock? Find(OutputFile output, ProgressFile progressFile)
    {
        if (!output.HasContent || progressFile.Read() is not { } saved || TryRead(output) is not { } written)
        {
            return null;
        }

        if (LockBuilder.Parse(saved) is { } local && local.Starts[0] == written.FirstStart)
        {
            return new(written, local.Starts[^1], local.Pieces[^1]);
        }

        if (ClusterLockState.Parse(saved) is { } cluster && cluster.Starts[0] == written.FirstStart)
        {
            ChainPiece last = TimeLock.CreatePiece(cluster.Ends[^1], done: cluster.Iterations, cluster.Iterations);
            return new(written, cluster.Starts[^1], last);
        }

        return null;
    }

    /// <summary>
    /// Decrypts the lock's secret by finishing the last chain from the progress, or from its start if that gives a wrong end.
    /// This runs locally, since the lock's cluster may have been removed by now.
    /// </summary>
    public async Task<byte[]> ReadSecretAsync(ParseResult parsed, CancellationToken cancellation)
    {
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time, TimeLock.ChainFunction);
        foreach (ChainPiece piece in new[] { LastPiece, TimeLock.CreatePiece(LastStart, 0, Lock.Iterations) })
        {
            Digest512[] ends = await hasher.ComputeAsync([piece], report: () => { }, cancellation);
            if (Lock.IsValidEnd(Lock.Chains, ends[0]))
            {
                return Lock.Decrypt(ends[0]);
            }
        }

        throw new CliException(
            "the lock is already written, but its last chain now has another end. Keep the secret, and run 'jobnode burnin'.");
    }

    private static TimeLock? TryRead(OutputFile output)
    {
        try
        {
            return TimeLock.Parse(TextFile.Read(output.FullPath, FileLimit.Lock));
        }
        catch (Exception error) when (error is InvalidDataException or FileContentException)
        {
            return null;
        }
    }
}
