using System.CommandLine;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary><c>jobnode unlock</c>: computes the chains of a lock one after the other, and saves its place beside the
/// file.</summary>
internal static class UnlockVerb
{
    /// <summary>About 3,000 years. The calendar of .NET ends in the year 9999.</summary>
    private const double SecondsMax = 1e11;

    public static Verb Create() => new Verb(
        "unlock",
        "Open a lock. After a stop, go on where it was.",
        "jobnode unlock lock.json >key.txt")
    {
        new Argument<string>("FILE") { Description = "Made by 'jobnode lock'; - is standard input." },
    }
    .Runs(RunAsync);

    private static async Task RunAsync(ParseResult parsed, CancellationToken cancellation)
    {
        string path = parsed.GetRequiredValue<string>("FILE");
        var place = new PlaceFile($"{path}.place", parsed);
        var locked = TimeLock.Parse(await Task.Run(() => TextFile.Read(path), cancellation).WaitAsync(cancellation));
        LockOpening opening = place.Read() is not { } saved
            ? new LockOpening(locked)
            : LockOpening.Parse(saved, locked) ?? throw new CliFailure(
                $"{path}.place is damaged, or from the work on another lock. Move it away to open {path} from the beginning.");
        place.Begin($"{opening}", "Copy the lock to a directory where you may write, and open it there.");

        var lanes = new OwnLanes(OwnLanes.CreateKernel(), parsed.Time);
        double work = (double)locked.Chains * locked.Iterations;
        double seconds = Math.Min(SecondsMax, (1 - opening.Progress) * work / lanes.ChainIterationsPerSecond);
        await parsed.Error.WriteLineAsync(
            $"jobnode: {path} will be open in about {Figures.Duration(seconds)}, on "
            + $"{DateTime.Now.AddSeconds(seconds):yyyy-MM-dd 'at' HH:mm}. If this is stopped, run it again to go on.");
        try
        {
            parsed.WriteOrFail(await parsed.WithProgressAsync(path, work, OpenAsync, estimates: false));
        }
        catch (OperationCanceledException)
        {
            throw place.Stop($"{opening}", opening.Progress);
        }

        place.Delete();

        async Task<byte[]> OpenAsync(ProgressTask progress)
        {
            while (true)
            {
                ChainPart[] copies = [.. Enumerable.Repeat(opening.Rest, opening.IsRepeating ? Environment.ProcessorCount : 1)];
                Digest512[] ends = await lanes.ComputeAsync(
                    copies,
                    () =>
                    {
                        opening.Rest = copies[0];
                        lanes.ShowProgress(progress, path, opening.Progress * progress.MaxValue);
                        place.Keep(() => $"{opening}");
                    },
                    cancellation);
                if (opening.Accept(ends) is { } secret)
                {
                    return secret;
                }

                if (opening.IsRepeating)
                {
                    await parsed.Error.WriteLineAsync(
                        "jobnode: a chain has a wrong end, so it is computed again, on every core. To find out whether this "
                        + "machine miscalculates, run 'jobnode burnin'.");
                }
            }
        }
    }
}
