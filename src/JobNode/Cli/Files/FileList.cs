using System.CommandLine;
using System.Text;
using System.Text.Unicode;
using JobNode.Cli.Sums;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Files;

/// <summary>The list of <c>--files-from</c>. Its names are literal, and stay bytes, since they need not be UTF-8.</summary>
/// <param name="Path">The list's file, or "-" for standard input.</param>
/// <param name="IsNullSeparated">Whether a NUL ends each name, rather than a line break.</param>
internal sealed record FileList(string Path, bool IsNullSeparated)
{
    private string Name => Path == "-" ? "standard input" : Path;

    /// <summary>Adds the flags to a command, and returns the function that reads them.</summary>
    public static Func<ParseResult, FileList?> DefineFlags(Verb verb)
    {
        Option<string?> file = verb.Define(Flags.Path(
            "--files-from", "FILE", "Send the paths that this file lists, one per line, as one run; - is standard input."));
        Option<bool> isNullSeparated = verb.Define(
            Flags.Switch("--null", "With --files-from: a NUL byte ends each path, as 'find -print0' writes them."));
        return parsed =>
        {
            if (parsed.GetValue(file) is { } path)
            {
                return new FileList(path, parsed.GetValue(isNullSeparated));
            }

            UsageErrors.RejectFlags(parsed, [isNullSeparated], "needs --files-from");
            return null;
        };
    }

    /// <exception cref="CliException">The list cannot be read, or has other separators.</exception>
    public List<byte[]> ReadPaths()
    {
        ReadOnlySpan<byte> text = ReadUtf8();
        if (FindSeparatorError(text) is { } error)
        {
            throw Refuse($"{Name} {error}.");
        }

        List<byte[]> paths = [];
        foreach (Range range in text.Split(IsNullSeparated ? (byte)0 : (byte)'\n'))
        {
            ReadOnlySpan<byte> name = IsNullSeparated ? text[range] : TrimLine(text[range]);
            if (!name.IsEmpty)
            {
                paths.Add(ToPath(name));
            }
        }

        return paths;
    }

    /// <summary>Explains a listed path that does not exist.</summary>
    public CliException RefuseMissing(byte[] path)
    {
        string hint = path switch
        {
            _ when !Utf8.IsValid(path) => " If the list is in another encoding, save it as UTF-8.",
            [(byte)'"' or (byte)'\'', ..] => " Write the names without quotes or escapes.",
            [(byte)' ' or (byte)'\t', ..] or [.., (byte)' ' or (byte)'\t'] => " The spaces around a name are part of it.",
            [not (byte)'/', ..] => " A relative path starts at the current directory.",
            _ => "",
        };
        return Refuse($"{Name} lists '{StoredName.Escape(path)}', which does not exist.{hint}");
    }

    private static CliException Refuse(string reason) => new(ExitCode.Usage, $"{reason} Nothing was sent.");

    private static bool Exists(ReadOnlySpan<byte> path) => FileSystem.Current.Stat(path.ToArray()) != default;

    /// <summary>Removes what editors add to a line, unless a file has that very name, as a Mac's "Icon\r" does.</summary>
    private static ReadOnlySpan<byte> TrimLine(ReadOnlySpan<byte> line)
    {
        // Concatenated lists have a byte order mark each.
        ReadOnlySpan<byte> name = line.StartsWith(Encoding.UTF8.Preamble) ? line[Encoding.UTF8.Preamble.Length..] : line;
        if (name.EndsWith((byte)'\r') && !Exists(name))
        {
            name = name[..^1];
        }

        bool isBlank = !name.ContainsAnyExcept(" \t"u8) && !Exists(name);
        return isBlank ? [] : name;
    }

    private static byte[] ToPath(ReadOnlySpan<byte> name)
    {
        // In a list, a dash is a file like any other.
        byte[] path = name is [(byte)'-'] ? [.. "./-"u8] : name.ToArray();
        path.AsSpan().Replace((byte)System.IO.Path.DirectorySeparatorChar, (byte)'/');
        return WindowsPaths.Find(path);
    }

    private string? FindSeparatorError(ReadOnlySpan<byte> text)
    {
        bool hasLines = text.Contains((byte)'\n');
        if (text.Contains((byte)0))
        {
            return IsNullSeparated ? null : "has NUL bytes. If they end its names, add --null. Otherwise, save it as UTF-8";
        }

        if (IsNullSeparated)
        {
            return hasLines && !Exists(text) ? "has lines, but no NUL bytes: remove --null" : null;
        }

        bool hasCarriageReturns = !hasLines && text.TrimEnd((byte)'\r').Contains((byte)'\r') && !Exists(text);
        return hasCarriageReturns ? "has only carriage returns between its names: save it with line feeds" : null;
    }

    /// <summary>Returns the text without its byte order mark, which is the only sign of another encoding.</summary>
    private ReadOnlySpan<byte> ReadUtf8()
    {
        byte[] bytes;
        try
        {
            bytes = TextFile.ReadBytes(Path, FileLimit.Paths);
        }
        catch (IOException error)
        {
            throw Refuse($"{error.Message.TrimEnd('.')}.");
        }

        if (bytes is [0xff, 0xfe, ..] or [0xfe, 0xff, ..])
        {
            return Encoding.UTF8.GetBytes(TextFile.Decode(bytes));
        }

        return bytes.AsSpan(bytes.StartsWith(Encoding.UTF8.Preamble) ? Encoding.UTF8.Preamble.Length : 0);
    }
}
