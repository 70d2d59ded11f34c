using System.CommandLine;
using JobNode.Cli.Chains;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Locks;

/// <summary><c>jobnode unlock</c>: computes a lock's chains sequentially, and saves its progress.</summary>
internal static class UnlockVerb
{
    /// <summary>About 3,000 years, which keeps the ETA below <see cref="DateTime.MaxValue"/>.</summary>
    private const double MaxEtaSeconds = 1e11;

    public static Verb Create()
    {
        var verb = new Verb(
            "unlock",
            "Open a time lock, resuming if it was interrupted.",
            "jobnode unlock lock.json -o unlocked-key.txt");
        Argument<string> file = verb.Define(
            new Argument<string>("FILE") { Description = "A lock from 'jobnode lock'; - is standard input." });
        verb.DefineOutput("Write the secret to this new or empty file, which only you can read (default: standard output).");
        return verb.WithAction((parsed, cancellation) => RunAsync(parsed, parsed.GetPath(file), cancellation));
    }

    private static async Task RunAsync(ParseResult parsed, string path, CancellationToken cancellation)
    {
        var output = OutputFile.Of(parsed, isSecret: true);
        output?.RequireOtherThan(UnlockProgress.UnfinishedPathOf(path));
        var timeLock = TimeLock.Parse(
            await Task.Run(() => TextFile.Read(path, FileLimit.Lock), cancellation).WaitAsync(cancellation));
        var progress = new UnlockProgress(parsed, path, timeLock);
        Array.ForEach(progress.FinishedPaths, finished => output?.RequireOtherThan(finished));

        // An earlier command may have been killed between writing the secret and deleting the progress.
        byte[]? secret = progress.State.FindSecret();
        if (output is not null && secret is not null && output.HoldsSecret(secret) && output.Persist())
        {
            progress.Delete();
            return;
        }

        output?.Check();
        if (output is null)
        {
            parsed.WarnIfShellCorrupts(StandardStream.Output);
        }

        // Finished work needs no further save, and so opens the lock even on a full or read-only disk.
        if (secret is null)
        {
            progress.Current.SaveInitial($"{progress.State}", "Copy the lock to a writable directory, and open it there.");
            secret = await ComputeAsync(parsed, path, timeLock, progress.State, progress.Current, cancellation);
        }

        progress.TrySaveFinished();
        await new SecretOutput(parsed, secret, output, progress).DeliverAsync(cancellation);
    }

    private static async Task<byte[]> ComputeAsync(
        ParseResult parsed,
        string path,
        TimeLock timeLock,
        UnlockState state,
        ProgressFile progressFile,
        CancellationToken cancellation)
    {
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time, TimeLock.ChainFunction);
        double totalIterations = (double)timeLock.Chains * timeLock.Iterations;
        double seconds = Math.Min(MaxEtaSeconds, (1 - state.Progress) * totalIterations / hasher.ChainIterationsPerSecond);
        parsed.WriteNotice(
            $"{path} will be open in about {HumanFormat.Duration(seconds)}, on "
            + $"{DateTime.Now.AddSeconds(seconds):yyyy-MM-dd 'at' HH:mm}. If interrupted, run it again to resume.");
        try
        {
            return await parsed.WithProgressAsync(path, totalIterations, OpenAsync, showEta: false);
        }
        catch (OperationCanceledException)
        {
            throw progressFile.SaveOnInterrupt($"{state}", state.Progress);
        }

        async Task<byte[]> OpenAsync(ProgressTask progress)
        {
            while (true)
            {
                // A chain that has ended in a wrong digest is repeated on every core, in case one core is faulty.
                ChainPiece[] copies = [.. Enumerable.Repeat(state.Remaining, state.IsRetrying ? Environment.ProcessorCount : 1)];
                Digest512[] ends = await hasher.ComputeAsync(
                    copies,
                    () =>
                    {
                        state.Remaining = copies[0];
                        hasher.UpdateProgress(progress, path, state.Progress * progress.MaxValue);
                        progressFile.SaveIfDue(() => $"{state}");
                    },
                    cancellation);
                if (state.CompleteChain(ends) is { } secret)
                {
                    return secret;
                }

                if (state.IsRetrying)
                {
                    parsed.WriteNotice(
                        "a chain ended in the wrong digest; recomputing it on every core. To test whether this "
                        + "machine miscalculates, run 'jobnode burnin'.");
                }
            }
        }
    }
}
