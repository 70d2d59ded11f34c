using System.Text;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary>Another interpretation of an input file, such as the bytes that its hex text encodes.</summary>
/// <param name="Digest">The first iteration of those bytes.</param>
/// <param name="Reason">Completes "The file is …" in the message that is shown if the chain starts from those bytes.</param>
/// <param name="Command">A shell command that prints them.</param>
internal sealed record InputReading(Digest512 Digest, string Reason, string Command)
{
    public string Advice => $"To verify from those bytes, give - as FILE, and pipe this into the command: {Command}";
}

/// <summary>
/// The FILE of <c>jobnode verify</c>, hashed as it is. A public chain's input (its seed) is usually published as text, so a small
/// file may hold an encoding of the bytes that the chain starts from. <see cref="OtherReadings"/> only explain a mismatch, and
/// never make a chain pass.
/// </summary>
internal sealed class VerifyInput
{
    private const int MaxSeedBytes = 4096;

    /// <summary>A shorter text is more likely a word or a number than an encoded seed.</summary>
    private const int MinEncodedChars = 8;

    private readonly HashFunction _function;

    private VerifyInput(HashFunction function, Digest512 digest, byte[] seed)
    {
        _function = function;
        Digest = digest;
        string text = TextFile.Decode(seed).TrimEnd('\r', '\n');
        string encoded = string.Concat(text.Where(c => !char.IsWhiteSpace(c)));
        AsHex = ReadHex(encoded);
        OtherReadings = [.. new[] { AsHex ?? ReadBase64(encoded), ReadBareText(text) }.OfType<InputReading>()];
    }

    /// <summary>The file's digest, which is the chain's first iteration.</summary>
    public Digest512 Digest { get; }

    /// <summary>The file read as hex. It is null unless the file holds nothing but hex digits.</summary>
    public InputReading? AsHex { get; }

    public InputReading[] OtherReadings { get; }

    /// <exception cref="IOException">The file cannot be read.</exception>
    public static async Task<VerifyInput> ReadAsync(string path, HashFunction function, CancellationToken cancellation)
    {
        await using Stream content = UserFile.OpenRead(path);
        var hasher = new BodyHasher(function);
        byte[] buffer = new byte[64 << 10];
        List<byte> start = [];
        long total = 0;
        while (true)
        {
            // Pipe reads ignore cancellation.
            int length = await content.ReadAsync(buffer, cancellation).AsTask().WaitAsync(cancellation);
            if (length == 0)
            {
                return new VerifyInput(function, hasher.Finish(), total <= MaxSeedBytes ? [.. start] : []);
            }

            hasher.Append(buffer.AsSpan(0, length));
            total += length;
            if (total <= MaxSeedBytes)
            {
                start.AddRange(buffer.AsSpan(0, length));
            }
        }
    }

    /// <summary>Decodes hex in either case, with or without the prefix 0x and colons between the bytes.</summary>
    private InputReading? ReadHex(string text)
    {
        string hex = text.Replace(":", "", StringComparison.Ordinal);
        if (hex.StartsWith("0x", StringComparison.OrdinalIgnoreCase))
        {
            hex = hex[2..];
        }

        if (hex.Length < MinEncodedChars || hex.Length % 2 != 0 || !hex.All(char.IsAsciiHexDigit))
        {
            return null;
        }

        return new InputReading(
            _function.Hash(Convert.FromHexString(hex)),
            "hex text, but the chain starts from the bytes that it encodes",
            $"echo {hex} | xxd -r -p");
    }

    private InputReading? ReadBase64(string text)
    {
        byte[] bytes = new byte[text.Length];
        if (text.Length < MinEncodedChars || !Convert.TryFromBase64String(text, bytes, out int length))
        {
            return null;
        }

        return new InputReading(
            _function.Hash(bytes.AsSpan(0, length)),
            "base64 text, but the chain starts from the bytes that it encodes",
            $"echo {text} | base64 -d");
    }

    /// <summary>
    /// Interprets the file as one line of plain UTF-8. Editors and <c>echo</c> add a line break, and Windows may add a byte order
    /// mark or save UTF-16.
    /// </summary>
    private InputReading? ReadBareText(string text)
    {
        Digest512 digest = _function.Hash(Encoding.UTF8.GetBytes(text));
        if (text.Length == 0 || digest == Digest || text.Any(char.IsControl))
        {
            return null;
        }

        return new InputReading(
            digest,
            "a line of text, but the chain starts from that text in UTF-8, without a line break or a byte order mark",
            $"printf %s {Shell.Quote(text)}");
    }
}
