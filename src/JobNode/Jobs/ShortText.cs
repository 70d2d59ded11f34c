using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text;

namespace JobNode.Jobs;

/// <summary>
/// A name of at most 255 bytes in UTF-8. The first 127 are stored inline, so that records are small and have no references. The
/// rest of a longer name is a <see cref="TextOverflow"/>.
/// </summary>
[InlineArray(1 + InlineBytes)]
internal struct ShortText
{
    public const int MaxBytes = 255;
    public const int InlineBytes = 127;

    private byte _length;

    public readonly bool HasOverflow => _length > InlineBytes;

    [UnscopedRef]
    private readonly ReadOnlySpan<byte> Inline => ((ReadOnlySpan<byte>)this).Slice(1, Math.Min(_length, (byte)InlineBytes));

    public static ShortText From(ReadOnlySpan<byte> utf8)
    {
        Invariant.That(utf8.Length <= MaxBytes, "a name is not too long");
        var result = default(ShortText);
        result._length = (byte)utf8.Length;
        utf8[..Math.Min(utf8.Length, InlineBytes)].CopyTo(((Span<byte>)result)[1..]);
        return result;
    }

    /// <param name="overflow">The rest of a long name.</param>
    public readonly string ToString(TextOverflow overflow)
    {
        if (!HasOverflow)
        {
            return Encoding.UTF8.GetString(Inline);
        }

        Span<byte> buffer = stackalloc byte[MaxBytes];
        Inline.CopyTo(buffer);
        ((ReadOnlySpan<byte>)overflow).CopyTo(buffer[InlineBytes..]);
        return Encoding.UTF8.GetString(buffer[.._length]);
    }

    /// <summary>Whether a name without a rest contains the text, ignoring case.</summary>
    public readonly bool Contains(string text)
    {
        Span<char> name = stackalloc char[InlineBytes];
        ReadOnlySpan<char> used = name[..Encoding.UTF8.GetChars(Inline, name)];
        return used.Contains(text, StringComparison.OrdinalIgnoreCase);
    }
}

/// <summary>What a <see cref="ShortText"/> does not store inline.</summary>
[InlineArray(ShortText.MaxBytes - ShortText.InlineBytes)]
internal struct TextOverflow
{
    private byte _first;

    public static TextOverflow From(ReadOnlySpan<byte> utf8)
    {
        var result = default(TextOverflow);
        utf8[Math.Min(utf8.Length, ShortText.InlineBytes)..].CopyTo(result);
        return result;
    }
}
