using System.Buffers;
using System.CommandLine;
using System.Text;
using System.Text.Json;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Sums;

/// <summary>Counts and prints the verdicts of <c>jobnode verify --check</c>, as GNU <c>sha512sum --check</c> does.</summary>
internal sealed class SumReport(ParseResult parsed, SumFlags flags, string listPath)
{
    /// <summary>The error of a file that --ignore-missing skips.</summary>
    public const string Ignored = "ignored";

    private readonly ArrayBufferWriter<byte> _output = new();
    private readonly bool _isTerminal = Terminal.IsTerminal(parsed.Out);
    private readonly bool _asJson = parsed.AsJson;

    private int _matched;
    private int _mismatched;
    private int _unreadable;
    private int _unproved;

    /// <summary>The shortest and the longest chain that has matched.</summary>
    private ulong _minIterations = ulong.MaxValue;
    private ulong _maxIterations;

    /// <summary>The first name that could not be opened, and is an absolute path of Windows.</summary>
    private byte[]? _firstWindowsPath;

    /// <summary>Whether a name that could not be opened seems to include the end of its line.</summary>
    private bool _hasStrayLineEnd;

    public bool HasMatch => _matched > 0;

    public CheckedSum? FirstMismatch { get; private set; }

    private string ListName => Shell.Quote(listPath == "-" ? "standard input" : listPath);

    /// <summary>Prints the notices about the list's format, before any file is checked.</summary>
    /// <exception cref="CliException">It has no line to check.</exception>
    public void Begin(SumList list)
    {
        if (flags.Warns)
        {
            parsed.WriteNotices(list.Malformed.Select(line => $"{ListName}: {line}: improperly formatted checksum line"));
        }

        if (list.Lines.Count == 0)
        {
            throw new CliException($"{ListName}: no properly formatted checksum lines found");
        }

        if (list.NamesWithSeparators > 0 && !flags.IsStatusOnly && !flags.IsQuiet)
        {
            string names = HumanFormat.Count(list.NamesWithSeparators, "name");
            parsed.WriteNotice($"{ListName}: reading the backslashes in {names} as the separators of Windows.");
        }
    }

    /// <summary>Counts a verdict, and buffers its line until <see cref="Flush"/>.</summary>
    public void Add(in CheckedSum sum)
    {
        if (sum.File.Error is not null && _firstWindowsPath is null && WindowsPaths.IsAbsolute(sum.Line.Path))
        {
            _firstWindowsPath = sum.Line.Path;
        }

        _hasStrayLineEnd |= sum.File.Error is not null && HasStrayLineEnd(sum.Line.Path);
        if (sum.File.Error == Ignored)
        {
            return;
        }

        if (sum.File.Error is { } error)
        {
            _unreadable++;
            Explain(sum, error);
        }
        else if (sum.Claim.Error is { } reason)
        {
            _unproved++;
            Explain(sum, $"cannot verify: {reason}");
        }
        else if (sum.IsEqual)
        {
            _matched++;
            _minIterations = Math.Min(_minIterations, sum.Claim.Iterations);
            _maxIterations = Math.Max(_maxIterations, sum.Claim.Iterations);
        }
        else
        {
            _mismatched++;
            FirstMismatch ??= sum;
            if (sum.WrongPoint > 0 && !flags.IsStatusOnly)
            {
                Explain(sum, $"{sum.ProofError}. The result may still be right: to check it alone, omit --proofs.");
            }
        }

        if (flags.IsStatusOnly || (flags.IsQuiet && sum.IsEqual))
        {
            return;
        }

        if (_asJson)
        {
            WriteJson(sum);
        }
        else
        {
            WriteText(sum);
        }
    }

    public void Flush()
    {
        if (_output.WrittenCount > 0)
        {
            parsed.EraseBar();
            parsed.WriteOrThrow(_output.WrittenSpan);
            _output.ResetWrittenCount();
        }
    }

    /// <summary>Prints the closing warnings and hints.</summary>
    /// <param name="list">The list.</param>
    /// <param name="statesCounts">Whether to print the iteration counts, because they came from the proofs.</param>
    public void Summarize(SumList list, bool statesCounts)
    {
        if (statesCounts && HasMatch)
        {
            string least = _minIterations == _maxIterations ? "" : $"{_minIterations} to ";
            parsed.WriteNotice(
                $"the proofs that match have {least}{_maxIterations} iterations. To require a count, give --iterations.");
        }

        Warn(list.Malformed.Count, "line is", "lines are", "improperly formatted");
        Warn(_unreadable, "listed file", "listed files", "could not be read");
        Warn(_unproved, "listed file has", "listed files have", "no usable proof");
        Warn(_mismatched, "computed checksum", "computed checksums", "did NOT match");
        if (_matched == 0 && flags.IgnoresMissing)
        {
            parsed.WriteNotice($"{ListName}: no file was verified");
        }
        else if (_unreadable == list.Lines.Count && _firstWindowsPath is null && !_hasStrayLineEnd)
        {
            parsed.WriteNotice("no file could be read. Is this the directory in which the list was made?");
        }

        if (_hasStrayLineEnd)
        {
            parsed.WriteNotice("a name that was not found ends in a blank, or has a carriage return. If an editor has added "
                + "those, remove the trailing blanks, and save the list with LF or CRLF line ends.");
        }

        if (_firstWindowsPath is not null)
        {
            parsed.WriteNotice(
                $"the list has absolute Windows paths that were not found, such as {StoredName.Escape(_firstWindowsPath)}. "
                + "If the files have moved, remove the start of each path, so that the rest leads to the file from here.");
        }
    }

    public bool HasPassed(SumList list)
    {
        bool failsOnFormat = flags.IsStrict && list.Malformed.Count > 0;
        return _matched > 0 && _mismatched == 0 && _unreadable == 0 && _unproved == 0 && !failsOnFormat;
    }

    private static bool HasStrayLineEnd(byte[] path) => path is [.., (byte)' ' or (byte)'\t'] || path.Contains((byte)'\r');

    /// <summary>Escapes a name for a verdict as sha512sum does: only if it contains a line feed.</summary>
    private static byte[] Escape(byte[] path)
    {
        if (!path.Contains((byte)'\n'))
        {
            return path;
        }

        // Latin-1 preserves every byte.
        var name = new StringBuilder(Encoding.Latin1.GetString(path));
        name.Replace(@"\", @"\\").Replace("\n", @"\n").Replace("\r", @"\r");
        return Encoding.Latin1.GetBytes($@"\{name}");
    }

    private void Explain(in CheckedSum sum, string reason)
    {
        Flush();
        parsed.WriteNotice($"{Shell.Quote(StoredName.Escape(sum.Line.Path))}: {reason}");
    }

    private void WriteText(in CheckedSum sum)
    {
        byte[] path = sum.Line.Path;
        _output.Write(_isTerminal ? Encoding.UTF8.GetBytes(Printable.Of(StoredName.Escape(path))) : Escape(path));
        if (sum.File.Error is not null)
        {
            _output.Write(": FAILED open or read\n"u8);
        }
        else if (sum.Claim.Error is not null)
        {
            _output.Write(": FAILED no usable proof\n"u8);
        }
        else
        {
            _output.Write(sum.IsEqual ? ": OK\n"u8 : ": FAILED\n"u8);
        }
    }

    private void WriteJson(in CheckedSum sum)
    {
        HashFunction function = sum.Line.Function;
        var verified = new VerifiedFile(
            StoredName.Escape(sum.Line.Path),
            Id: null,
            sum.Claim.Iterations,
            function.Format(sum.Line.Digest),
            Computed: sum.Computed is { } computed ? function.Format(computed) : null,
            sum.IsEqual,
            function.Name,
            sum.File.Error ?? sum.ProofError);
        _output.Write(JsonSerializer.SerializeToUtf8Bytes(verified, CliJson.Default.VerifiedFile));
        _output.Write("\n"u8);
    }

    private void Warn(int count, string singular, string plural, string fault)
    {
        if (count > 0)
        {
            parsed.WriteNotice($"WARNING: {HumanFormat.Count(count, singular, plural)} {fault}");
        }
    }
}
