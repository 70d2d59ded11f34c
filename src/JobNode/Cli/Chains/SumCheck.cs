using System.Buffers;
using System.CommandLine;
using System.Text;
using System.Text.Json;
using System.Threading.Channels;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings;
using Microsoft.Win32.SafeHandles;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary>The flags of <c>jobnode verify --check</c> that sha512sum has too.</summary>
internal sealed record SumFlags(bool IsQuiet, bool IsStatusOnly, bool IsStrict, bool Warns, bool IgnoresMissing);

/// <summary><c>jobnode verify --check</c>, with the output and the exit codes of GNU <c>sha512sum --check</c>.</summary>
internal sealed class SumCheck(ParseResult parsed, ApiClient client, VerifyOptions options, SumFlags flags, ulong iterations)
{
    /// <summary>The files that are read before their chains are computed. On the cluster, each chunk is a batch.</summary>
    private const int ChunkLines = 1 << 16;

    /// <summary>The error of a file that --ignore-missing skips.</summary>
    private const string Ignored = "ignored";

    private static readonly TimeSpan ReportInterval = TimeSpan.FromMilliseconds(100);

    private readonly ArrayBufferWriter<byte> _output = new();
    private readonly bool _isTerminal = Terminal.IsTerminal(parsed.Out);
    private readonly bool _asJson = parsed.AsJson;

    /// <summary>The first line that names standard input.</summary>
    private SumLine? _piped;
    private (SumLine Line, Digest512 FileDigest)? _firstMismatch;
    private int _total;
    private int _done;
    private int _matched;
    private int _mismatched;
    private int _unreadable;

    private KernelCatalog Kernel => field ??= LocalHasher.CreateKernel(options.Isa);

    private string ListName => Shell.Quote(options.File == "-" ? "standard input" : options.File);

    public async Task<int> RunAsync(CancellationToken cancellation)
    {
        SumList list = await Task.Run(
            () => new SumList(TextFile.ReadUtf8(options.File, FileLimit.Sums), options.Function, options.File == "-"),
            cancellation).WaitAsync(cancellation);
        if (flags.Warns)
        {
            parsed.WriteNotices(list.Malformed.ConvertAll(line => $"{ListName}: {line}: improperly formatted checksum line"));
        }

        _total = list.Lines.Count > 0 ? list.Lines.Count
            : throw new CliException($"{ListName}: no properly formatted checksum lines found");
        _piped = list.Lines.Find(line => line.IsStandardInput);
        try
        {
            foreach (SumLine[] lines in list.Lines.GroupBy(line => line.Function).SelectMany(group => group.Chunk(ChunkLines)))
            {
                _done += await parsed.WithProgressAsync(
                    "Reading", _total * (double)iterations, bar => CheckAsync(lines, bar, cancellation), showEta: false);
            }
        }
        catch (IOException error) when (StandardOutput.IsBrokenPipe(error))
        {
            // Other commands succeed then, but here that would vouch for files that were not checked.
            return ExitCode.Failed;
        }

        if (!flags.IsStatusOnly)
        {
            await SummarizeAsync(list.Malformed.Count, cancellation);
        }

        return _matched > 0 && _mismatched + _unreadable + (flags.IsStrict ? list.Malformed.Count : 0) == 0 ? 0 : ExitCode.Failed;
    }

    /// <summary>Prints each line as soon as it and all earlier ones are decided. All have the same function.</summary>
    /// <returns>The number of lines.</returns>
    private async Task<int> CheckAsync(SumLine[] lines, ProgressTask bar, CancellationToken cancellation)
    {
        HashFunction function = lines[0].Function;
        var files = new HashedFile?[lines.Length];

        // One for each readable file, once all are read.
        ChainPiece[] pieces = [];
        (int printed, int computed, int read) = (0, 0, 0);
        void PrintDecided()
        {
            for (; printed < lines.Length && files[printed] is { } file; printed++)
            {
                bool hasPiece = file.Error is null && iterations > 1;
                if (hasPiece && (pieces.Length == 0 || pieces[computed].Left > 0))
                {
                    break;
                }

                Print(lines[printed], file, hasPiece ? pieces[computed++].Digest : file.Digest);
            }

            Flush();
        }

        var reader = new FileHasher(function, lines.Length, i => Open(lines[i]), mayBlock: i => lines[i].IsStandardInput);
        ChannelReader<HashedFile> hashed = reader.Start(cancellation);
        for (Task next = Task.CompletedTask; read < lines.Length; PrintDecided())
        {
            next = next.IsCompletedSuccessfully ? hashed.WaitToReadAsync(cancellation).AsTask() : next;
            await await Task.WhenAny(next, Task.Delay(ReportInterval, parsed.Time, cancellation));
            for (; hashed.TryRead(out HashedFile file); read++)
            {
                files[file.Index] = file;
            }

            double fraction = (_done + read) / (double)_total;
            bar.Show($"Read {_done + read} of {_total} files, {reader.BytesRead >> 20} MiB", fraction, etaSeconds: null);
        }

        pieces = [.. files.Where(file => iterations > 1 && file!.Value.Error is null)
            .Select(file => new ChainPiece(file!.Value.Digest, 1, iterations, function.Kind))];
        if (pieces.Length > 0 && options.UsesCluster)
        {
            await ClusterHasher.ComputeAsync(parsed, client, pieces, check: null, PrintDecided, bar, cancellation);
        }
        else if (pieces.Length > 0)
        {
            var hasher = new LocalHasher(Kernel, parsed.Time, function);
            void Report()
            {
                PrintDecided();
                double skipped = (_done + lines.Length - pieces.Length) * (double)iterations;
                hasher.UpdateProgress(bar, $"Checked {_done + printed} of {_total} files", skipped + hasher.Iterations);
            }

            await hasher.RunAsync(new PieceScheduler(pieces, hasher.TotalLanes, (_, _) => true), Report, cancellation);
        }

        return lines.Length;
    }

    private SafeFileHandle Open(SumLine line)
    {
        try
        {
            return !line.IsStandardInput ? FileSystem.Current.OpenRead(line.Path)
                : ReferenceEquals(line, _piped) ? FileSystem.Current.Open(StandardStream.Input)
                : throw new IOException("standard input can be read only once");
        }
        catch (FileNotFoundException missing) when (flags.IgnoresMissing)
        {
            throw new IOException(Ignored, missing);
        }
    }

    private void Print(SumLine line, HashedFile file, Digest512 end)
    {
        bool isEqual = file.Error is null && end == line.Digest;
        if (file.Error == Ignored)
        {
            return;
        }

        if (file.Error is not null)
        {
            _unreadable++;
            Flush();
            parsed.WriteNotice($"{Shell.Quote(StoredName.Escape(line.Path))}: {file.Error}");
        }
        else if (isEqual)
        {
            _matched++;
        }
        else if (_mismatched++ == 0)
        {
            _firstMismatch = (line, file.Digest);
        }

        if (flags.IsStatusOnly || (flags.IsQuiet && isEqual))
        {
            return;
        }

        if (_asJson)
        {
            (HashFunction function, string name) = (line.Function, StoredName.Escape(line.Path));
            string? computed = file.Error is null ? function.Format(end) : null;
            VerifiedFile verified =
                new(name, null, iterations, function.Format(line.Digest), computed, isEqual, function.Name, file.Error);
            _output.Write([.. JsonSerializer.SerializeToUtf8Bytes(verified, CliJson.Default.VerifiedFile), (byte)'\n']);
            return;
        }

        _output.Write(_isTerminal ? Encoding.UTF8.GetBytes(Printable.Of(StoredName.Escape(line.Path))) : Escape(line.Path));
        _output.Write(isEqual ? ": OK\n"u8 : file.Error is null ? ": FAILED\n"u8 : ": FAILED open or read\n"u8);
    }

    /// <summary>Unlike in a list, sha512sum escapes only the names that would span lines. Latin-1 preserves every byte.</summary>
    private static byte[] Escape(byte[] path) => !path.Contains((byte)'\n') ? path : Encoding.Latin1.GetBytes(
        @"\" + new StringBuilder(Encoding.Latin1.GetString(path)).Replace(@"\", @"\\").Replace("\n", @"\n").Replace("\r", @"\r"));

    private void Flush()
    {
        if (_output.WrittenCount > 0)
        {
            parsed.EraseBar();
            parsed.WriteOrThrow(_output.WrittenSpan);
            _output.ResetWrittenCount();
        }
    }

    private async Task SummarizeAsync(int malformed, CancellationToken cancellation)
    {
        (int Count, string One, string Many, string Fault)[] warnings =
        [
            (malformed, "line is", "lines are", "improperly formatted"),
            (_unreadable, "listed file", "listed files", "could not be read"),
            (_mismatched, "computed checksum", "computed checksums", "did NOT match"),
        ];
        parsed.WriteNotices([.. warnings.Where(each => each.Count > 0)
            .Select(each => $"WARNING: {each.Count} {(each.Count == 1 ? each.One : each.Many)} {each.Fault}")]);
        if (_matched == 0 && flags.IgnoresMissing)
        {
            parsed.WriteNotice($"{ListName}: no file was verified");
        }
        else if (_unreadable == _total)
        {
            parsed.WriteNotice("no file could be read. Is this the directory in which the list was made?");
        }

        if (_matched > 0 || _firstMismatch is not var (line, digest))
        {
            return;
        }

        parsed.WriteNotice($"no file matches. Is --iterations {iterations} the count that the list was made with?");
        try
        {
            var piece = new ChainPiece(digest, 1, iterations, line.Function.Kind);
            await new MismatchSearch(parsed, Kernel).RejectOtherChainsAsync(
                piece, line.Digest, 0, $"sum of {StoredName.Escape(line.Path)}", cancellation);
        }
        catch (ProofException cause)
        {
            parsed.WriteNotice($"{cause.Message}. {cause.Advice}");
        }
    }
}
