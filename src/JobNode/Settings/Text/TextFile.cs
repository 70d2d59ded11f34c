using System.Text;

namespace JobNode.Settings.Text;

/// <summary>Reads every file that a user names and that is needed whole, and detects the encoding of text.</summary>
internal static class TextFile
{
    private static readonly UTF8Encoding StrictUtf8 = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    /// <param name="path">The file path, or "-" for standard input.</param>
    /// <param name="limit">The kind of file that is expected.</param>
    /// <exception cref="IOException">The file cannot be read, or is too large. The message names the remedy.</exception>
    public static string Read(string path, FileLimit limit) => Decode(ReadBytes(path, limit));

    /// <summary>Like <see cref="Read"/>, but converts only UTF-16, and leaves invalid UTF-8 as it is.</summary>
    public static byte[] ReadUtf8(string path, FileLimit limit)
    {
        byte[] bytes = ReadBytes(path, limit);
        return FindUtf16(bytes) is { } encoding ? Encoding.Convert(encoding, Encoding.UTF8, bytes) : bytes;
    }

    /// <inheritdoc cref="Read"/>
    public static byte[] ReadBytes(string path, FileLimit limit)
    {
        using FileStream file = UserFile.OpenRead(path);
        long length = file.CanSeek ? Math.Max(0, file.Length - file.Position) : 0;
        if (length > limit.MaxBytes)
        {
            throw new FileTooLargeException(path, limit);
        }

        // Count the bytes too, since pipes and devices have no length, and files in /proc misreport it.
        using var content = new MemoryStream(capacity: (int)length);
        Span<byte> buffer = stackalloc byte[4096];
        while (true)
        {
            int count = file.Read(buffer);
            if (count == 0)
            {
                // If the length was right, the buffer is the result. A copy would double the memory that a large file needs.
                return content.Length == content.Capacity ? content.GetBuffer() : content.ToArray();
            }

            if (content.Length + count > limit.MaxBytes)
            {
                throw new FileTooLargeException(path, limit);
            }

            content.Write(buffer[..count]);
        }
    }

    /// <summary>
    /// Decodes as UTF-16 if the first two bytes are its byte order mark or include one NUL; otherwise as UTF-8, falling back to
    /// Latin-1.
    /// </summary>
    public static string Decode(byte[] bytes)
    {
        try
        {
            return (FindUtf16(bytes) ?? StrictUtf8).GetString(bytes).TrimStart('\uFEFF');
        }
        catch (DecoderFallbackException)
        {
            return Encoding.Latin1.GetString(bytes);
        }
    }

    private static Encoding? FindUtf16(byte[] bytes) => bytes switch
    {
        [0xff, 0xfe, ..] or [not 0, 0, ..] => Encoding.Unicode,
        [0xfe, 0xff, ..] or [0, not 0, ..] => Encoding.BigEndianUnicode,
        _ => null,
    };
}
