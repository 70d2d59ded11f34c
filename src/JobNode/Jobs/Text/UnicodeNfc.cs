using System.Globalization;
using System.Runtime.InteropServices;

namespace JobNode.Jobs.Text;

/// <summary>
/// Unicode normalization (UAX #15), needed because macOS sends file names decomposed. .NET's implementation requires ICU, which
/// many machines lack. Hangul is composed algorithmically (Unicode Standard, section 3.12). Characters outside the BMP and
/// compatibility characters are left unchanged.
/// </summary>
internal static partial class UnicodeNfc
{
    private const char FirstCombiningMark = '\u0300';
    private const char HangulLead = '\u1100';
    private const char HangulVowel = '\u1161';
    private const char HangulTail = '\u11a7';
    private const char HangulSyllable = '\uac00';
    private const int LeadCount = 19;
    private const int VowelCount = 21;
    private const int TailCount = 28;

    private static readonly Dictionary<(char, char), char> _compositions = Pairs.Chunk(3).ToDictionary(
        pair => (pair[0], pair[1]), pair => pair[2]);

    private static readonly Dictionary<char, (char, char)> _decompositions = Pairs.Chunk(3).ToDictionary(
        pair => pair[2], pair => (pair[0], pair[1]));

    /// <summary>Maps accented Latin, Greek and Cyrillic letters to their base letters, including those with a stroke.</summary>
    private static readonly Dictionary<char, char> _baseLetters = _decompositions.Keys
        .Where(letter => IsAccent(_decompositions[letter].Item2))
        .Select(letter => (letter, DecomposeToList(letter.ToString())[0]))
        .Concat("øØłŁđĐı".Zip("oOlLdDi"))
        .ToDictionary();

    /// <summary>Removes accents in place, for searching.</summary>
    public static Span<char> RemoveAccents(Span<char> text)
    {
        int length = 0;
        foreach (char c in text)
        {
            if (!IsAccent(c))
            {
                text[length] = char.IsAscii(c) ? c : _baseLetters.GetValueOrDefault(c, c);
                length++;
            }
        }

        return text[..length];
    }

    public static string Compose(string text)
    {
        if (!text.AsSpan().ContainsAnyInRange(FirstCombiningMark, char.MaxValue))
        {
            return text;
        }

        List<char> decomposed = DecomposeToList(text);
        var composed = new List<char>();
        int starter = -1;
        int lastClass = 0;
        foreach (char c in decomposed)
        {
            int currentClass = CombiningClass(c);
            bool reachesStarter = starter >= 0 && (lastClass == 0 || lastClass < currentClass);
            if (reachesStarter && TryCompose(composed[starter], c) is { } composite)
            {
                composed[starter] = composite;
                continue;
            }

            if (currentClass == 0)
            {
                starter = composed.Count;
            }

            lastClass = currentClass;
            composed.Add(c);
        }

        return new string(CollectionsMarshal.AsSpan(composed));
    }

    /// <summary>Normalizes to NFD, the form that macOS uses.</summary>
    public static string Decompose(string text) => new(CollectionsMarshal.AsSpan(DecomposeToList(text)));

    private static bool IsAccent(char c) => c is >= FirstCombiningMark and <= '\u036f';

    private static List<char> DecomposeToList(string text)
    {
        var decomposed = new List<char>();
        foreach (char c in text)
        {
            AppendDecomposed(c, decomposed);
        }

        SortMarks(decomposed);
        return decomposed;
    }

    private static void AppendDecomposed(char c, List<char> decomposed)
    {
        int syllable = c - HangulSyllable;
        if (syllable is >= 0 and < LeadCount * VowelCount * TailCount)
        {
            decomposed.Add((char)(HangulLead + (syllable / (VowelCount * TailCount))));
            decomposed.Add((char)(HangulVowel + (syllable / TailCount % VowelCount)));
            if (syllable % TailCount > 0)
            {
                decomposed.Add((char)(HangulTail + (syllable % TailCount)));
            }
        }
        else if (_decompositions.TryGetValue(c, out (char First, char Second) pair))
        {
            AppendDecomposed(pair.First, decomposed);
            AppendDecomposed(pair.Second, decomposed);
        }
        else
        {
            decomposed.Add(c);
        }
    }

    /// <summary>Canonical ordering: stably sorts each run of combining marks by combining class.</summary>
    private static void SortMarks(List<char> decomposed)
    {
        int start = 0;
        while (start < decomposed.Count)
        {
            int end = start;
            while (end < decomposed.Count && CombiningClass(decomposed[end]) > 0)
            {
                end++;
            }

            if (end - start > 1)
            {
                char[] sorted = [.. decomposed.Slice(start, end - start).OrderBy(CombiningClass)];
                sorted.CopyTo(CollectionsMarshal.AsSpan(decomposed)[start..]);
            }

            start = end + 1;
        }
    }

    private static char? TryCompose(char first, char second)
    {
        int lead = first - HangulLead;
        int vowel = second - HangulVowel;
        if (lead is >= 0 and < LeadCount && vowel is >= 0 and < VowelCount)
        {
            return (char)(HangulSyllable + (((lead * VowelCount) + vowel) * TailCount));
        }

        int syllable = first - HangulSyllable;
        int tail = second - HangulTail;
        bool isSyllableWithoutTail = syllable is >= 0 and < LeadCount * VowelCount * TailCount && syllable % TailCount == 0;
        if (isSyllableWithoutTail && tail is > 0 and < TailCount)
        {
            return (char)(first + tail);
        }

        return _compositions.TryGetValue((first, second), out char composite) ? composite : null;
    }

    private static int CombiningClass(char c)
    {
        if (char.GetUnicodeCategory(c) is UnicodeCategory.NonSpacingMark or UnicodeCategory.SpacingCombiningMark)
        {
            for (int i = 0; i < Classes.Length; i += 3)
            {
                if (c >= Classes[i] && c <= Classes[i + 1])
                {
                    return Classes[i + 2];
                }
            }
        }

        return 0;
    }
}
