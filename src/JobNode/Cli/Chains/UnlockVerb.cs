using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary><c>jobnode unlock</c>: computes a lock's chains sequentially, saving its progress to FILE.place.</summary>
internal static class UnlockVerb
{
    /// <summary>About 3,000 years, which keeps the ETA below <see cref="DateTime.MaxValue"/>.</summary>
    private const double MaxEtaSeconds = 1e11;

    public static Verb Create()
    {
        var verb = new Verb(
            "unlock",
            "Open a time lock, resuming if it was interrupted.",
            "jobnode unlock lock.json >key.new && mv key.new unlocked-key.txt");
        Argument<string> file = verb.Define(
            new Argument<string>("FILE") { Description = "A lock from 'jobnode lock'; - is standard input." });
        return verb.WithAction((parsed, cancellation) => RunAsync(parsed, parsed.GetPath(file), cancellation));
    }

    private static async Task RunAsync(ParseResult parsed, string path, CancellationToken cancellation)
    {
        var progressFile = new ProgressFile($"{path}.place", parsed);
        var timeLock = TimeLock.Parse(
            await Task.Run(() => TextFile.Read(path, FileLimit.Lock), cancellation).WaitAsync(cancellation));
        var state = new UnlockState(timeLock);
        if (progressFile.Read() is { } saved)
        {
            state = UnlockState.Parse(saved, timeLock) ?? throw new CliException(
                $"{path}.place is corrupt, or belongs to another lock. Move it away to open {path} from the beginning.");
        }

        progressFile.SaveInitial($"{state}", "Copy the lock to a writable directory, and open it there.");

        parsed.WarnIfShellCorrupts(StandardStream.Output);
        var hasher = new LocalHasher(LocalHasher.CreateKernel(), parsed.Time, TimeLock.ChainFunction);
        double totalIterations = (double)timeLock.Chains * timeLock.Iterations;
        double seconds = Math.Min(MaxEtaSeconds, (1 - state.Progress) * totalIterations / hasher.ChainIterationsPerSecond);
        parsed.WriteNotice(
            $"{path} will be open in about {HumanFormat.Duration(seconds)}, on "
            + $"{DateTime.Now.AddSeconds(seconds):yyyy-MM-dd 'at' HH:mm}. If interrupted, run it again to resume.");
        try
        {
            parsed.WriteOrThrow(await parsed.WithProgressAsync(path, totalIterations, OpenAsync, showEta: false));
        }
        catch (OperationCanceledException)
        {
            throw progressFile.SaveOnInterrupt($"{state}", state.Progress);
        }

        progressFile.Delete();

        async Task<byte[]> OpenAsync(ProgressTask progress)
        {
            while (true)
            {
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
