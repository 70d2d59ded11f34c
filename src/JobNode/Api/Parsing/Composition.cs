using System.Globalization;
using System.Runtime.InteropServices;

namespace JobNode.Api.Parsing;

/// <summary>
/// Composes letters and their accents, which macOS sends separately (UAX 15, normalization form C). In .NET, this needs ICU, a
/// library that many machines lack. Hangul is composed by arithmetic (Unicode 3.12). Rare characters outside the basic plane, and
/// those that only exist for compatibility, stay as they are.
/// </summary>
internal static partial class Composition
{
    private const char FirstMark = '\u0300';
    private const char HangulLead = '\u1100';
    private const char HangulVowel = '\u1161';
    private const char HangulTail = '\u11a7';
    private const char HangulSyllable = '\uac00';
    private const int Leads = 19;
    private const int Vowels = 21;
    private const int Tails = 28;

    private static readonly Dictionary<(char, char), char> _composed = Pairs.Chunk(3).ToDictionary(
        pair => (pair[0], pair[1]), pair => pair[2]);

    private static readonly Dictionary<char, (char, char)> _parts = Pairs.Chunk(3).ToDictionary(
        pair => pair[2], pair => (pair[0], pair[1]));

    public static string Compose(string text)
    {
        if (!text.AsSpan().ContainsAnyInRange(FirstMark, char.MaxValue))
        {
            return text;
        }

        List<char> parts = FindParts(text);
        var composed = new List<char>();
        int starter = -1;
        int lastClass = 0;
        foreach (char letter in parts)
        {
            int own = ClassOf(letter);
            if (starter >= 0 && (lastClass == 0 || lastClass < own) && TryCompose(composed[starter], letter) is { } both)
            {
                composed[starter] = both;
                continue;
            }

            starter = own == 0 ? composed.Count : starter;
            lastClass = own;
            composed.Add(letter);
        }

        return new string(CollectionsMarshal.AsSpan(composed));
    }

    /// <summary>Separates letters and their accents, as macOS does (normalization form D).</summary>
    public static string Decompose(string text) => new(CollectionsMarshal.AsSpan(FindParts(text)));

    private static List<char> FindParts(string text)
    {
        var parts = new List<char>();
        foreach (char letter in text)
        {
            AddParts(letter, parts);
        }

        SortMarks(parts);
        return parts;
    }

    private static void AddParts(char letter, List<char> parts)
    {
        int syllable = letter - HangulSyllable;
        if (syllable is >= 0 and < Leads * Vowels * Tails)
        {
            parts.Add((char)(HangulLead + (syllable / (Vowels * Tails))));
            parts.Add((char)(HangulVowel + (syllable / Tails % Vowels)));
            if (syllable % Tails > 0)
            {
                parts.Add((char)(HangulTail + (syllable % Tails)));
            }
        }
        else if (_parts.TryGetValue(letter, out (char First, char Second) pair))
        {
            AddParts(pair.First, parts);
            AddParts(pair.Second, parts);
        }
        else
        {
            parts.Add(letter);
        }
    }

    /// <summary>Sorts the accents of each letter by class. Those of one class stay in their order.</summary>
    private static void SortMarks(List<char> parts)
    {
        for (int start = 0, end; start < parts.Count; start = end + 1)
        {
            for (end = start; end < parts.Count && ClassOf(parts[end]) > 0;)
            {
                end++;
            }

            if (end - start > 1)
            {
                char[] sorted = [.. parts.Slice(start, end - start).OrderBy(ClassOf)];
                sorted.CopyTo(CollectionsMarshal.AsSpan(parts)[start..]);
            }
        }
    }

    private static char? TryCompose(char first, char second)
    {
        int lead = first - HangulLead;
        int vowel = second - HangulVowel;
        int tail = second - HangulTail;
        int syllable = first - HangulSyllable;
        return lead is >= 0 and < Leads && vowel is >= 0 and < Vowels
            ? (char)(HangulSyllable + (((lead * Vowels) + vowel) * Tails))
            : syllable is >= 0 and < Leads * Vowels * Tails && syllable % Tails == 0 && tail is > 0 and < Tails
            ? (char)(first + tail)
            : _composed.TryGetValue((first, second), out char both) ? both : null;
    }

    private static int ClassOf(char letter)
    {
        if (char.GetUnicodeCategory(letter) is UnicodeCategory.NonSpacingMark or UnicodeCategory.SpacingCombiningMark)
        {
            for (int i = 0; i < Classes.Length; i += 3)
            {
                if (letter >= Classes[i] && letter <= Classes[i + 1])
                {
                    return Classes[i + 2];
                }
            }
        }

        return 0;
    }
}
