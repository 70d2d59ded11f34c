using System.Text;
using System.Text.Unicode;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Platform;

namespace JobNode.Cli.Chains;

/// <summary>A line of a <see cref="SumList"/>. The path is bytes, since it need not be UTF-8.</summary>
internal sealed record SumLine(HashFunction Function, Digest512 Digest, byte[] Path)
{
    public bool IsStandardInput => Path is [(byte)'-'];
}

/// <summary>Parses a list of sums as GNU <c>sha512sum --check</c> does: <c>HEX  NAME</c> or <c>SHA512 (NAME) = HEX</c>.</summary>
internal sealed class SumList
{
    /// <summary>
    /// Whether names follow a mode character, a space or an asterisk. The first line decides for all, because a name may itself
    /// start with one.
    /// </summary>
    private bool? _hasModes;

    /// <param name="text">In UTF-8, except perhaps for the names.</param>
    /// <param name="function">The only function to accept. By default, each digest's length selects one.</param>
    /// <param name="isStandardInput">Whether the list came from there, so that no line can name it.</param>
    public SumList(ReadOnlySpan<byte> text, HashFunction? function, bool isStandardInput)
    {
        int number = 0;
        foreach (Range range in text.Split((byte)'\n'))
        {
            number++;

            // Concatenated lists have a byte order mark each.
            ReadOnlySpan<byte> line = text[range] is [0xef, 0xbb, 0xbf, .. var unmarked] ? unmarked : text[range];
            line = line.EndsWith((byte)'\r') ? line[..^1] : line;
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

    private static ReadOnlySpan<byte> Blanks => " \t"u8;

    private SumLine? Parse(ReadOnlySpan<byte> line, HashFunction? expected)
    {
        bool isEscaped = line.StartsWith((byte)'\\');
        line = line[(isEscaped ? 1 : 0)..];
        int end = Math.Max(0, line.IndexOfAny(" \t("u8));
        string word = Encoding.Latin1.GetString(line[..end]);
        ReadOnlySpan<byte> name = line[end..];
        HashFunction? tagged = name is [(byte)'(', ..] or [(byte)' ', (byte)'(', ..] ? HashFunction.Find(word) : null;
        if (tagged is not null && name.LastIndexOf((byte)')') is > 0 and int close
            && name[(close + 1)..].TrimStart(Blanks) is [(byte)'=', .. var hex])
        {
            word = Encoding.Latin1.GetString(hex.TrimStart(Blanks));
            name = name[(name.IndexOf((byte)'(') + 1)..close];
        }

        HashFunction? function = tagged ?? HashFunction.OfDigest(word);
        if (function is null || function != (expected ?? function) || !function.TryParse(word, out Digest512 digest))
        {
            return null;
        }

        if (tagged is null)
        {
            bool hasMode = name is [_, (byte)' ' or (byte)'*', _, ..];
            if (name is [_] or [(byte)'(', ..] || ((_hasModes ??= hasMode) && !hasMode))
            {
                return null;
            }

            name = name[(_hasModes == true ? 2 : 1)..];
        }

        // The system would end the path at a NUL, and so check only the first file of a list from 'sha512sum --zero'.
        byte[]? path = name.Contains((byte)0) ? null : isEscaped ? Unescape(name) : name.ToArray();
        return path is null ? null : new SumLine(function, digest, Utf8.IsValid(path) ? path : FindLatin1(path) ?? path);
    }

    /// <summary>Windows may have saved the list in its code page. The name's own bytes take precedence.</summary>
    private static byte[]? FindLatin1(byte[] path) =>
        FileSystem.Current.Stat(path) == default && Encoding.Convert(Encoding.Latin1, Encoding.UTF8, path) is var converted
        && FileSystem.Current.Stat(converted) != default ? converted : null;

    /// <returns>Null if an escape is unknown.</returns>
    private static byte[]? Unescape(ReadOnlySpan<byte> name)
    {
        List<byte> path = [];
        for (int slash; (slash = name.IndexOf((byte)'\\')) >= 0; name = name[(slash + 2)..])
        {
            if (slash + 1 == name.Length || @"\nr"u8.IndexOf(name[slash + 1]) is not (>= 0 and int escape))
            {
                return null;
            }

            path.AddRange([.. name[..slash], "\\\n\r"u8[escape]]);
        }

        return [.. path, .. name];
    }
}
