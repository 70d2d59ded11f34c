using System.Text;

namespace JobNode.Settings;

/// <summary>Reads small text files and detects their encoding.</summary>
internal static class TextFile
{
    private static readonly UTF8Encoding StrictUtf8 = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    /// <param name="path">The file path, or "-" for standard input.</param>
    /// <exception cref="IOException">The file cannot be read. The message names the remedy.</exception>
    public static string Read(string path) => Decode(ReadBytes(path));

    /// <inheritdoc cref="Read"/>
    public static byte[] ReadBytes(string path)
    {
        try
        {
            return File.ReadAllBytes(path == "-" ? "/dev/stdin" : path);
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            throw new IOException($"{path} does not exist: check the path", error);
        }
        catch (UnauthorizedAccessException error)
        {
            throw new IOException(
                Directory.Exists(path)
                    ? $"{path} is a directory: specify a file in it"
                    : $"the user {Environment.UserName} may not read {path}: change its owner or permissions",
                error);
        }
    }

    /// <summary>
    /// Decodes as UTF-16 if the first two bytes are its byte order mark or include one NUL; otherwise as UTF-8, falling back to
    /// Latin-1.
    /// </summary>
    public static string Decode(byte[] bytes)
    {
        Encoding encoding = bytes switch
        {
            [0xff, 0xfe, ..] or [not 0, 0, ..] => Encoding.Unicode,
            [0xfe, 0xff, ..] or [0, not 0, ..] => Encoding.BigEndianUnicode,
            _ => StrictUtf8,
        };
        try
        {
            return encoding.GetString(bytes).TrimStart('\uFEFF');
        }
        catch (DecoderFallbackException)
        {
            return Encoding.Latin1.GetString(bytes);
        }
    }
}
