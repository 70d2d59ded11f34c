using System.CommandLine;
using System.Text;
using System.Text.Unicode;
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
            "jobnode unlock lock.json -o unlocked-key.txt");
        Argument<string> file = verb.Define(
            new Argument<string>("FILE") { Description = "A lock from 'jobnode lock'; - is standard input." });
        verb.DefineOutput("Write the secret to this new or empty file, which only you can read (default: standard output).");
        return verb.WithAction((parsed, cancellation) => RunAsync(parsed, parsed.GetPath(file), cancellation));
    }

    private static async Task RunAsync(ParseResult parsed, string path, CancellationToken cancellation)
    {
        var progressFile = new ProgressFile($"{path}.place", parsed);
        var output = OutputFile.Of(parsed, isSecret: true);
        output?.RequireOtherThan(progressFile.FilePath);
        var timeLock = TimeLock.Parse(
            await Task.Run(() => TextFile.Read(path, FileLimit.Lock), cancellation).WaitAsync(cancellation));
        var state = new UnlockState(timeLock);
        if (progressFile.Read() is { } saved)
        {
            state = UnlockState.Parse(saved, timeLock) ?? throw new CliException(
                $"{path}.place is corrupt, or belongs to another lock. Move it away to open {path} from the beginning.");
        }

        // An earlier command may have been killed between writing the secret and deleting the progress.
        if (output is not null && state.FindSecret() is { } known && output.HoldsSecret(known))
        {
            output.Persist();
            progressFile.DeleteDurably();
            return;
        }

        output?.Check();
        progressFile.SaveInitial($"{state}", "Copy the lock to a writable directory, and open it there.");
        if (output is null)
        {
            parsed.WarnIfShellCorrupts(StandardStream.Output);
        }

        byte[] secret = await ComputeAsync(parsed, path, timeLock, state, progressFile, cancellation);
        progressFile.Save($"{state}");
        if (output is null)
        {
            Print(parsed, secret, progressFile);
        }
        else
        {
            output.Write(secret);
            progressFile.DeleteDurably();
        }
    }

    private static void Print(ParseResult parsed, byte[] secret, ProgressFile progressFile)
    {
        parsed.WriteDurably(secret);
        if (!Terminal.IsTerminal(parsed.Out) || IsText(secret))
        {
            progressFile.DeleteDurably();
            return;
        }

        parsed.Error.WriteLine();
        parsed.WriteNotice($"the secret is binary, and a terminal cannot show it. The work is kept in {progressFile.FilePath}: "
            + "to save the secret, repeat the command with -o FILE.");
    }

    /// <summary>Whether it can be copied from a terminal. A lone carriage return would hide the text before it.</summary>
    internal static bool IsText(byte[] secret) => Utf8.IsValid(secret)
        && Encoding.UTF8.GetString(secret).Replace("\r\n", "\n", StringComparison.Ordinal)
            .All(c => c is '\n' or '\t' || !char.IsControl(c));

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
