using System.CommandLine;
using System.Text.Unicode;
using System.Threading.Channels;
using JobNode.Cli.Chains;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings.Text;
using Microsoft.Win32.SafeHandles;
using Spectre.Console;

namespace JobNode.Cli.Sums;

/// <summary>The flags of <c>jobnode verify --check</c> that sha512sum has too.</summary>
internal sealed record SumFlags(bool IsQuiet, bool IsStatusOnly, bool IsStrict, bool Warns, bool IgnoresMissing);

/// <summary>
/// <c>jobnode verify --check</c>: reads the files of a <see cref="SumList"/> a chunk at a time, and computes their chains, or the
/// pieces of their proofs. <see cref="SumReport"/> prints the verdicts.
/// </summary>
internal sealed class SumCheck(
    ParseResult parsed, ApiClient api, VerifyOptions options, SumFlags flags, ProofDirectory? proofs, GpuPool gpus)
{
    /// <summary>A chunk ends once it has this many chains or pieces. On the cluster, each chunk is a batch.</summary>
    private const int ChunkPieces = 1 << 16;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromMilliseconds(100);

    private readonly SumReport _report = new(parsed, flags, options.File);

    /// <summary>The first line whose file is "-". Only this one may read standard input.</summary>
    private SumLine? _standardInputLine;

    /// <summary>The number of lines in the list, and in the chunks that are finished.</summary>
    private int _total;
    private int _done;

    /// <summary>The estimated time that the CPU alone would have taken for the chunks so far.</summary>
    private double _cpuSeconds;

    private bool _hasReportedNoProof;
    private bool _hasNamedGpus;

    private KernelCatalog Kernel => field ??= LocalHasher.CreateKernel(options.Isa);

    public async Task<int> RunAsync(CancellationToken cancellation)
    {
        proofs?.RequireExists();

        // Pipe reads ignore cancellation.
        SumList list = await Task.Run(ReadList, cancellation).WaitAsync(cancellation);
        _report.Begin(list);
        _total = list.Lines.Count;
        _standardInputLine = list.Lines.Find(line => line.IsStandardInput);

        // Reading may take hours. A sum of one iteration is complete once its file is read, and needs no cluster.
        if (options.UsesCluster && options.Iterations != 1)
        {
            await PieceBatch.RequireAccessAsync(parsed, api, cancellation);
        }

        try
        {
            foreach (SumChunk chunk in list.Lines.GroupBy(line => line.Function).SelectMany(ToChunks))
            {
                cancellation.ThrowIfCancellationRequested();
                _done += await parsed.WithProgressAsync(
                    "Reading", _total * chunk.MeanIterations, bar => CheckAsync(chunk, bar, cancellation), showEta: false);
            }
        }
        catch (IOException error) when (StandardOutput.IsBrokenPipe(error))
        {
            // Other commands succeed if their reader exits early, but here that would vouch for files that were not checked.
            return ExitCode.Failed;
        }

        if (!flags.IsStatusOnly)
        {
            _report.Summarize(list, statesCounts: options.Iterations is null);
            await SuggestIterationsAsync(cancellation);
        }

        return _report.HasPassed(list) ? 0 : ExitCode.Failed;
    }

    private SumList ReadList() =>
        new(TextFile.ReadUtf8(options.File, FileLimit.Sums), options.Function, isStandardInput: options.File == "-");

    /// <summary>
    /// Splits the lines into chunks lazily, so that only one chunk's proofs are in memory. A proof may be large.
    /// </summary>
    private IEnumerable<SumChunk> ToChunks(IEnumerable<SumLine> lines)
    {
        List<SumClaim> claims = [];
        int pieces = 0;
        foreach (SumLine line in lines)
        {
            if (pieces >= ChunkPieces)
            {
                yield return new SumChunk([.. claims]);
                claims.Clear();
                pieces = 0;
            }

            claims.Add(ReadClaim(line));
            pieces += claims[^1].Pieces;
        }

        yield return new SumChunk([.. claims]);
    }

    private SumClaim ReadClaim(SumLine line)
    {
        if (proofs is null)
        {
            return new SumClaim(line, options.Iterations!.Value);
        }

        SumClaim claim = proofs.ReadClaim(line, options.Iterations);
        if (claim is { Proof: null, Error: null, Iterations: > 1 } && !_hasReportedNoProof && !flags.IsStatusOnly)
        {
            _hasReportedNoProof = true;
            parsed.WriteNotice($"{StoredName.Escape(line.Path)} has no proof in {proofs.Path}. The chains of such files are "
                + "computed whole, which takes as long as their jobs did.");
        }

        return claim;
    }

    /// <summary>Checks a chunk, and prints each line's verdict as soon as it and all earlier ones are known.</summary>
    /// <returns>The number of lines.</returns>
    private async Task<int> CheckAsync(SumChunk chunk, ProgressTask bar, CancellationToken cancellation)
    {
        await ReadFilesAsync(chunk, bar, cancellation);
        ChainPiece[] pieces = chunk.CreatePieces();
        if (pieces.Length > 0 && options.UsesCluster)
        {
            await ClusterHasher.ComputeAsync(parsed, api, pieces, check: null, () => PrintDecided(chunk), bar, cancellation);
        }
        else if (pieces.Length > 0)
        {
            await ComputeLocallyAsync(chunk, pieces, bar, cancellation);
        }

        return chunk.Lines.Length;
    }

    private async Task ReadFilesAsync(SumChunk chunk, ProgressTask bar, CancellationToken cancellation)
    {
        SumLine[] lines = chunk.Lines;
        var reader = new FileHasher(chunk.Function, lines.Length, i => Open(lines[i]), mayBlock: i => lines[i].IsStandardInput);
        ChannelReader<HashedFile> hashed = reader.Start(cancellation);
        Task nextFile = Task.CompletedTask;
        int read = 0;
        while (read < lines.Length)
        {
            if (nextFile.IsCompletedSuccessfully)
            {
                nextFile = hashed.WaitToReadAsync(cancellation).AsTask();
            }

            // The timer keeps the bar moving during a large file. Awaiting the first task throws if it was cancelled.
            Task first = await Task.WhenAny(nextFile, Task.Delay(ReportInterval, parsed.Time, cancellation));
            await first;
            while (hashed.TryRead(out HashedFile file))
            {
                chunk.Add(file);
                read++;
            }

            double fraction = (_done + read) / (double)_total;
            bar.Show($"Read {_done + read} of {_total} files, {reader.BytesRead >> 20} MiB", fraction, etaSeconds: null);
            PrintDecided(chunk);
        }
    }

    private async Task ComputeLocallyAsync(SumChunk chunk, ChainPiece[] pieces, ProgressTask bar, CancellationToken cancellation)
    {
        var hasher = new LocalHasher(Kernel, parsed.Time, chunk.Function);
        _cpuSeconds += hasher.EstimateSeconds(pieces);
        await hasher.UseGpusAsync(gpus, pieces.Length, _cpuSeconds * _total / (_done + chunk.Lines.Length));
        if (hasher.GpuNames is { } names && !_hasNamedGpus && !flags.IsStatusOnly)
        {
            _hasNamedGpus = true;
            parsed.WriteNotice($"computing the chains on {names}.");
        }

        // The bar counts the lines of earlier chunks and the unreadable files as computed.
        double skipped = ((_done + chunk.Lines.Length) * chunk.MeanIterations) - pieces.Sum(piece => (double)piece.Left);
        Digest512[] ends = chunk.ListExpectedEnds();
        await hasher.RunAsync(PieceWork.Of(pieces) with { IsRightEnd = (i, end) => end == ends[i] }, Report, cancellation);

        void Report()
        {
            PrintDecided(chunk);
            hasher.UpdateProgress(bar, $"Checked {_done + chunk.Taken} of {_total} files", skipped + hasher.Iterations);
        }
    }

    private void PrintDecided(SumChunk chunk)
    {
        while (chunk.TryTakeDecided(out CheckedSum sum))
        {
            _report.Add(sum);
        }

        _report.Flush();
    }

    private SafeFileHandle Open(SumLine line)
    {
        if (line.IsStandardInput && !ReferenceEquals(line, _standardInputLine))
        {
            throw new IOException("standard input can be read only once");
        }

        try
        {
            return line.IsStandardInput ? FileSystem.Current.Open(StandardStream.Input) : FileSystem.Current.OpenRead(line.Path);
        }
        catch (FileNotFoundException missing) when (!Utf8.IsValid(line.Path))
        {
            // The file may well exist, and the list be in a code page, so --ignore-missing must not skip it.
            throw new IOException("no such file, and its name in the list is not UTF-8: save the list as UTF-8", missing);
        }
        catch (FileNotFoundException missing) when (flags.IgnoresMissing)
        {
            throw new IOException(SumReport.Ignored, missing);
        }
    }

    /// <summary>If files were read but none matches, --iterations is probably wrong. Searches for the right count.</summary>
    private async Task SuggestIterationsAsync(CancellationToken cancellation)
    {
        if (_report.HasMatch || _report.FirstMismatch is not { Claim.Proof: null, Computed: { } computed } sum)
        {
            return;
        }

        ulong iterations = sum.Claim.Iterations;
        parsed.WriteNotice($"no file matches. Is --iterations {iterations} the count that the list was made with?");
        try
        {
            var piece = new ChainPiece(sum.File.Digest, 1, iterations, sum.Line.Function.Kind);
            await new MismatchSearch(parsed, Kernel).RejectOtherChainsAsync(
                piece, computed, sum.Line.Digest, 0, $"sum of {StoredName.Escape(sum.Line.Path)}", cancellation);
        }
        catch (ProofException cause)
        {
            parsed.WriteNotice($"{cause.Message}. {cause.Advice}");
        }
    }
}
