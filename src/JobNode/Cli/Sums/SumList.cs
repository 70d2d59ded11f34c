using System.Text;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Cli.Sums;

/// <summary>A line of a <see cref="SumList"/>. The path is bytes, since it need not be UTF-8.</summary>
internal sealed record SumLine(HashFunction Function, Digest512 Digest, byte[] Path)
{
    public bool IsStandardInput => Path is [(byte)'-'];
}

/// <summary>
/// Parses a list of sums as GNU <c>sha512sum --check</c> does: <c>HEX  NAME</c> or <c>SHA512 (NAME) = HEX</c>. It also reads
/// what OpenSSL and Windows programs write.
/// </summary>
internal sealed class SumList
{
    /// <summary>
    /// Whether each name is preceded by sha512sum's mode character: a space for text, or an asterisk for binary. The first line
    /// decides for all, because a name may itself start with one.
    /// </summary>
    private bool? _hasModes;

    /// <param name="text">The list. It is in UTF-8, except perhaps for the names, and has no NUL.</param>
    /// <param name="function">The only function to accept. By default, each digest's length selects one.</param>
    /// <param name="isStandardInput">Whether the list came from standard input, so that no line may name "-" as its file.</param>
    public SumList(ReadOnlySpan<byte> text, HashFunction? function, bool isStandardInput)
    {
        int number = 0;
        foreach (Range range in text.Split((byte)'\n'))
        {
            number++;

            // Concatenated lists have a byte order mark each.
            ReadOnlySpan<byte> line = text[range];
            if (line.StartsWith(Encoding.UTF8.Preamble))
            {
                line = line[Encoding.UTF8.Preamble.Length..];
            }

            if (line.EndsWith((byte)'\r'))
            {
                line = line[..^1];
            }

            if (line is [] or [(byte)'#', ..])
            {
                continue;
            }

            if (Parse(line.TrimStart(Blanks), function) is { } sum && !(isStandardInput && sum.IsStandardInput))
            {
                Lines.Add(sum);
            }
            else
            {
                Malformed.Add(number);
            }
        }
    }

    public List<SumLine> Lines { get; } = [];

    /// <summary>The numbers of the improperly formatted lines.</summary>
    public List<int> Malformed { get; } = [];

    /// <summary>The number of names whose file was found by reading their backslashes as separators.</summary>
    public int NamesWithSeparators { get; private set; }

    private static ReadOnlySpan<byte> Blanks => " \t"u8;

    /// <summary>Returns the function that a line's tag names, such as SHA256. OpenSSL 3 writes that as SHA2-256.</summary>
    private static HashFunction? FindTag(string word) =>
        HashFunction.Find(word.Replace("SHA2-", "SHA", StringComparison.OrdinalIgnoreCase));

    /// <summary>Splits what follows a tag: <c> (NAME) = HEX</c>. The name may have parentheses itself.</summary>
    private static bool TrySplitTagged(ReadOnlySpan<byte> rest, out ReadOnlySpan<byte> name, out string hex)
    {
        name = default;
        hex = "";
        int close = rest.LastIndexOf((byte)')');
        if (close < 0 || rest[(close + 1)..].TrimStart(Blanks) is not [(byte)'=', .. var digits])
        {
            return false;
        }

        name = rest[(rest.IndexOf((byte)'(') + 1)..close];

        // With -c, OpenSSL puts colons between the bytes.
        hex = Encoding.Latin1.GetString(digits.TrimStart(Blanks)).Replace(":", "", StringComparison.Ordinal);
        return true;
    }

    /// <returns>The unescaped name, or null if an escape is unknown.</returns>
    private static byte[]? Unescape(ReadOnlySpan<byte> name)
    {
        List<byte> path = [];
        for (int i = 0; i < name.Length; i++)
        {
            if (name[i] != '\\')
            {
                path.Add(name[i]);
                continue;
            }

            i++;
            int escape = i < name.Length ? @"\nr"u8.IndexOf(name[i]) : -1;
            if (escape < 0)
            {
                return null;
            }

            path.Add("\\\n\r"u8[escape]);
        }

        return [.. path];
    }

    /// <returns>The parsed line, or null if it is improperly formatted.</returns>
    private SumLine? Parse(ReadOnlySpan<byte> line, HashFunction? expected)
    {
        bool isEscaped = line.StartsWith((byte)'\\');
        if (isEscaped)
        {
            line = line[1..];
        }

        // The first word is either a tag or the digest.
        int end = Math.Max(0, line.IndexOfAny(" \t("u8));
        string word = Encoding.Latin1.GetString(line[..end]);
        ReadOnlySpan<byte> rest = line[end..];
        HashFunction? tagged = rest.StartsWith("("u8) || rest.StartsWith(" ("u8) ? FindTag(word) : null;
        ReadOnlySpan<byte> name = default;
        string hex = word;
        if (tagged is not null && !TrySplitTagged(rest, out name, out hex))
        {
            return null;
        }

        HashFunction? function = tagged ?? HashFunction.OfDigest(hex);
        bool isOtherFunction = expected is not null && function != expected;
        if (function is null || isOtherFunction || !function.TryParse(hex, out Digest512 digest))
        {
            return null;
        }

        if (tagged is null && !TrySkipMode(rest, out name))
        {
            return null;
        }

        return ToPath(name, isEscaped) is { } path ? new SumLine(function, digest, path) : null;
    }

    /// <summary>Finds the name in what follows a digest: a blank, perhaps a mode character, and the name.</summary>
    private bool TrySkipMode(ReadOnlySpan<byte> rest, out ReadOnlySpan<byte> name)
    {
        name = default;
        if (rest.Length == 1 || rest.StartsWith("("u8))
        {
            return false;
        }

        bool hasMode = rest is [_, (byte)' ' or (byte)'*', _, ..];
        _hasModes ??= hasMode;
        if (_hasModes.Value && !hasMode)
        {
            return false;
        }

        name = _hasModes.Value ? rest[2..] : rest[1..];
        return true;
    }

    /// <returns>The path, or null if the name is improperly formatted.</returns>
    private byte[]? ToPath(ReadOnlySpan<byte> name, bool isEscaped)
    {
        byte[]? listed = isEscaped ? Unescape(name) : name.ToArray();
        if (listed is null)
        {
            return null;
        }

        byte[] found = WindowsPaths.Find(listed);
        if (listed.Contains((byte)'\\') && !found.Contains((byte)'\\'))
        {
            NamesWithSeparators++;
        }

        return found;
    }
}
