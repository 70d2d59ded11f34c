using System.Globalization;
using System.Text;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Text;

namespace JobNode.Api.Parsing;

/// <summary>The rules for the names of jobs, batches and sources.</summary>
internal static class Names
{
    /// <summary>NFC shrinks text by at most this factor (three Hangul jamo become one syllable).</summary>
    private const int MaxNfcShrinkFactor = 3;

    /// <summary>Trims, normalizes to NFC and validates a name. Returns an empty string for none.</summary>
    public static string Normalize(string? text)
    {
        string name = text?.Trim() ?? "";
        bool mayFit = name.Length <= MaxNfcShrinkFactor * Limits.MaxNameBytes;
        return Validate(mayFit ? UnicodeNfc.Compose(name) : name);
    }

    /// <summary>Validates a job name; empty for none. It may be a file name, so it is not normalized unless too long.</summary>
    public static string ParseJobName(string? text)
    {
        if (string.IsNullOrWhiteSpace(text) || !Fits(text))
        {
            return Normalize(text);
        }

        return Validate(text.Trim('\r', '\n', '\t'));
    }

    /// <summary>Turns an uploaded file's name into a valid job name. It never rejects the upload.</summary>
    public static string SanitizeFileName(string text)
    {
        string name = HasControlChars(text) ? BlankControlChars(text) : text;
        if (string.IsNullOrWhiteSpace(name))
        {
            return "";
        }

        return Fits(name) ? name : Truncate(UnicodeNfc.Compose(name));
    }

    /// <summary>Returns the name as it is.</summary>
    /// <exception cref="ProblemException">It is too long, or has control characters.</exception>
    public static string Validate(string name)
    {
        if (!Fits(name) || HasControlChars(name))
        {
            throw new ProblemException(Problems.NameInvalid(
                $"A name must have at most {Limits.MaxNameBytes} bytes in UTF-8, and no control characters."));
        }

        return name;
    }

    private static bool Fits(string name) => Encoding.UTF8.GetByteCount(name) <= Limits.MaxNameBytes;

    /// <summary>Truncates at a grapheme cluster boundary.</summary>
    private static string Truncate(string name)
    {
        int end = 0;
        int bytes = 0;
        while (end < name.Length)
        {
            int next = StringInfo.GetNextTextElementLength(name.AsSpan(end));
            bytes += Encoding.UTF8.GetByteCount(name.AsSpan(end, next));
            if (bytes > Limits.MaxNameBytes)
            {
                break;
            }

            end += next;
        }

        return name[..end];
    }

    private static string BlankControlChars(string text) => string.Concat(text.Select(c => char.IsControl(c) ? ' ' : c));

    private static bool HasControlChars(string text)
    {
        foreach (char c in text)
        {
            if (char.IsControl(c))
            {
                return true;
            }
        }

        return false;
    }
}
