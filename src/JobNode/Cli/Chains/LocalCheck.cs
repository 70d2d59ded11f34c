using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary>
/// Computes the pieces of a chain for <c>jobnode verify</c> on this machine, and saves its progress so that the same command can
/// resume.
/// </summary>
internal static class LocalCheck
{
    /// <summary>A check that is expected to take longer than this prints its estimated duration first.</summary>
    private const double LongCheckSeconds = 60;

    /// <summary>A wrong piece is announced before the verdict if the earlier ones take longer than this.</summary>
    private const double NoticeSeconds = 2;

    /// <summary>Computes all pieces, or those up to the first wrong one.</summary>
    /// <returns>The index of the first wrong piece, if any.</returns>
    public static async Task<int?> RunAsync(
        ParseResult parsed,
        VerifyOptions options,
        KernelCatalog kernel,
        GpuPool gpus,
        ChainCheck check,
        CancellationToken cancellation)
    {
        ProgressFile progressFile;
        try
        {
            progressFile = Resume(parsed, options.ProgressFile, check);
        }
        catch (Exception error) when (error is IOException or CliException)
        {
            // Exit code 1 would mean that the result is wrong.
            throw new CliException(ExitCode.Usage, error.Message);
        }

        var hasher = new LocalHasher(kernel, parsed.Time, check.Proof.Function);
        await hasher.UseGpusAsync(gpus, check.Pieces.Count(piece => piece.Left > 0), hasher.EstimateSeconds(check.Pieces));
        double seconds = hasher.EstimateSeconds(check.Pieces);
        if (seconds > LongCheckSeconds || hasher.GpuNames is not null)
        {
            parsed.WriteNotice($"this check takes {HumanFormat.Estimate(seconds)} on {hasher.GpuNames ?? "this machine"}. If "
                + "interrupted, run it again to resume.");
        }

        double resumed = check.Progress * check.Total;
        bool hasAnnounced = false;
        void Report(ProgressTask bar)
        {
            hasher.UpdateProgress(bar, options.File, resumed + hasher.Iterations);
            progressFile.SaveIfDue(() => $"{check}");
            if (!hasAnnounced && check.WrongPiece is { } wrong && hasher.EstimateSeconds(check.Pieces[..wrong]) > NoticeSeconds)
            {
                parsed.WriteNotice(VerifyReport.OfEarlyPiece(check.Proof, wrong));
                hasAnnounced = true;
            }
        }

        async Task<int?> CheckAsync(ProgressTask bar)
        {
            await hasher.RunAsync(PieceWork.Of(check), () => Report(bar), cancellation);
            return check.WrongPiece;
        }

        try
        {
            int? firstWrong = await parsed.WithProgressAsync(options.File, check.Total, CheckAsync, showEta: false);
            progressFile.Delete();
            return firstWrong;
        }
        catch (OperationCanceledException)
        {
            throw progressFile.SaveOnInterrupt($"{check}", check.Progress);
        }
    }

    private static ProgressFile Resume(ParseResult parsed, string? path, ChainCheck check)
    {
        // By default, progress is not kept beside the proof, whose publisher could supply a file that marks all pieces right.
        ProgressFile progressFile = path is null ? ProgressFile.OfUser($"verify-{check.Id}", parsed) : new(path, parsed);
        if (progressFile.Read() is { } saved)
        {
            if (!check.TryResume(saved))
            {
                throw new CliException(
                    $"{progressFile.FilePath} is corrupt, or belongs to another check. Move it away to start over.");
            }

            progressFile.AnnounceResume(check.Progress);
        }

        if (path is not null)
        {
            progressFile.SaveInitial($"{check}", "Choose another place with --progress-file.");
        }

        return progressFile;
    }
}
