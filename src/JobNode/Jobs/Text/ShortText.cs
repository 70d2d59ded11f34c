using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text;

namespace JobNode.Jobs.Text;

/// <summary>
/// A name of up to 255 UTF-8 bytes. The length and the first 127 bytes are stored inline, which keeps records small and free of
/// references. The remainder is stored in a <see cref="TextOverflow"/>.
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

    /// <param name="overflow">The remainder of the name. Ignored unless <see cref="HasOverflow"/> is true.</param>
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

    /// <summary>Decodes the inline part without allocating.</summary>
    public readonly Span<char> ReadInline(Span<char> buffer) => buffer[..Encoding.UTF8.GetChars(Inline, buffer)];
}

/// <summary>The bytes of a <see cref="ShortText"/> that do not fit inline.</summary>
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
