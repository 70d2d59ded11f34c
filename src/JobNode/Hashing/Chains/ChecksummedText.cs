using System.Text;

namespace JobNode.Hashing.Chains;

/// <summary>Saved progress: lines of words, and a last line with their checksum. A corrupt digest would go unnoticed.</summary>
internal static class ChecksummedText
{
    public static string Write(IEnumerable<string> lines)
    {
        string text = string.Concat(lines.Select(line => $"{line}\n"));
        return $"{text}{ChecksumOf(text)}\n";
    }

    /// <summary>Returns the words of each line, or null if the text has another header or the checksum does not match.</summary>
    public static string[][]? Read(string text, string header)
    {
        int end = text.TrimEnd().LastIndexOf('\n') + 1;
        return text.StartsWith(header, StringComparison.Ordinal) && ChecksumOf(text[..end]) == text[end..].TrimEnd()
            ? [.. text[..end].TrimEnd().Split('\n').Select(line => line.Split(' '))]
            : null;
    }

    private static string ChecksumOf(string text) => $"{HashFunction.Sha512.Hash(Encoding.ASCII.GetBytes(text))}";
}
