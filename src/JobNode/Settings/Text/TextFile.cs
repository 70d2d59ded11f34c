using System.Text;

namespace JobNode.Settings.Text;

/// <summary>
/// Reads every file that a user names and that is needed whole. Text is UTF-8, unless a byte order mark names another encoding.
/// </summary>
internal static class TextFile
{
    /// <summary>The digits of a SHA-256, less the first and the last, which may share a code unit with their neighbors.</summary>
    private const int MinGarbledDigits = 62;

    /// <param name="path">The file path, or "-" for standard input.</param>
    /// <param name="limit">The kind of file that is expected.</param>
    /// <exception cref="IOException">The file cannot be read, or is not of that kind. The message names the remedy.</exception>
    public static string Read(string path, FileLimit limit)
    {
        byte[] bytes = ReadBytes(path, limit);
        RequireText(bytes, path, limit);
        return Decode(bytes);
    }

    /// <summary>Like <see cref="Read"/>, but leaves invalid UTF-8 as it is, since file names need not be UTF-8.</summary>
    public static byte[] ReadUtf8(string path, FileLimit limit)
    {
        byte[] bytes = ReadBytes(path, limit);
        Encoding encoding = RequireText(bytes, path, limit);
        return encoding is UTF8Encoding ? bytes : Encoding.Convert(encoding, Encoding.UTF8, bytes);
    }

    /// <inheritdoc cref="Read"/>
    public static byte[] ReadBytes(string path, FileLimit limit)
    {
        using FileStream file = UserFile.OpenRead(path);
        long length = file.CanSeek ? Math.Max(0, file.Length - file.Position) : 0;
        if (length > limit.MaxBytes)
        {
            throw FileContentException.TooLarge(path, limit);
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
                throw FileContentException.TooLarge(path, limit);
            }

            content.Write(buffer[..count]);
        }
    }

    /// <summary>Accepts any bytes. What is invalid becomes U+FFFD.</summary>
    public static string Decode(byte[] bytes)
    {
        using var reader = new StreamReader(new MemoryStream(bytes));
        return reader.ReadToEnd();
    }

    /// <summary>
    /// Refuses a text whose lines are not all in one encoding, as after <c>&gt;&gt;</c> in another shell. A parser would skip the
    /// garbled lines as prose, and then vouch for a list of which it has read only a part.
    /// </summary>
    /// <returns>The text's encoding.</returns>
    /// <exception cref="FileContentException">The text has a NUL, or is UTF-16 with a garbled digest.</exception>
    public static Encoding RequireText(byte[] bytes, string path, FileLimit limit)
    {
        using var reader = new StreamReader(new MemoryStream(bytes));
        int line = 1;
        int garbledDigits = 0;
        for (int unit = reader.Read(); unit >= 0; unit = reader.Read())
        {
            if (unit == 0)
            {
                throw FileContentException.NotText(
                    path, limit, $"line {line} has a NUL byte. If it is the right file, save it as UTF-8, without NULs");
            }

            int digits = reader.CurrentEncoding is UTF8Encoding ? 0 : CountGarbledDigits((char)unit);
            garbledDigits = digits == 0 ? 0 : garbledDigits + digits;
            if (garbledDigits >= MinGarbledDigits)
            {
                throw FileContentException.NotText(
                    path,
                    limit,
                    $"line {line} was appended in another encoding. Delete the garbled text, save it as UTF-8, and append again");
            }

            line += unit == '\n' ? 1 : 0;
        }

        return reader.CurrentEncoding;
    }

    /// <summary>
    /// Counts the hex digits that were misread as this UTF-16 code unit: two of UTF-8, or one of UTF-16 in the other byte order.
    /// </summary>
    private static int CountGarbledDigits(char unit)
    {
        // OpenSSL may put colons between the bytes.
        static bool IsDigit(int value) => char.IsAsciiHexDigit((char)value) || value == ':';

        int low = unit & 0xff;
        if (!IsDigit(unit >> 8))
        {
            return 0;
        }

        if (low == 0)
        {
            return 1;
        }

        return IsDigit(low) ? 2 : 0;
    }
}
