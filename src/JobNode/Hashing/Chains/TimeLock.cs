using System.Buffers.Binary;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;

namespace JobNode.Hashing.Chains;

/// <summary>
/// A time-lock puzzle: a file whose secret can be recovered only by computing a number of iterations sequentially.
/// </summary>
/// <remarks>
/// The iterations are split into chains, and only the first chain's start is public. Each later start is encrypted with the end
/// of the previous chain, and the secret with the end of the last. The creator knows every start and can therefore compute all
/// chains in parallel. All strings except Format and Function are hex-encoded.
/// </remarks>
/// <param name="Format">The file type and version.</param>
/// <param name="Function">The iterated hash function.</param>
/// <param name="Iterations">The length of each chain.</param>
/// <param name="Start">The start of the first chain.</param>
/// <param name="Next">The encrypted starts of the remaining chains.</param>
/// <param name="Check">A check value for the end of each chain.</param>
/// <param name="Sealed">The encrypted secret.</param>
/// <param name="Tag">A MAC that authenticates the encrypted secret.</param>
/// <param name="Sum">A checksum that detects accidental corruption before any work is done.</param>
internal sealed record TimeLock(
    string Format,
    string Function,
    ulong Iterations,
    string Start,
    string[] Next,
    string[] Check,
    string Sealed,
    string Tag,
    string Sum)
{
    public const int MaxSecretBytes = 4096;

    /// <summary>Enough for a thousand cores or a large GPU. Even as UTF-16, the lock is below the 8 MiB that unlock reads.
    /// </summary>
    public const int MaxChains = 20_000;

    /// <summary>A chain's two lines in the file: its start and its check value.</summary>
    public const int BytesPerChain = 176;

    private const string FormatName = "jobnode-lock 1";
    private const int CheckBytes = 16;
    private const int TagBytes = 32;

    /// <summary>The format fixes the function of the chains.</summary>
    public static HashFunction ChainFunction => HashFunction.Sha512;

    [JsonIgnore]
    public int Chains => Check.Length;

    [JsonIgnore]
    public Digest512 FirstStart => Digest512.From(Convert.FromHexString(Start));

    /// <summary>Returns the rest of a lock's chain.</summary>
    public static ChainPiece CreatePiece(Digest512 digest, ulong done, ulong iterations) =>
        new(digest, done, iterations, ChainFunction.Kind);

    /// <param name="secret">The plaintext.</param>
    /// <param name="starts">The random start of each chain. All but the first must stay secret.</param>
    /// <param name="ends">The result of each chain.</param>
    /// <param name="iterations">The length of each chain.</param>
    public static TimeLock Create(ReadOnlySpan<byte> secret, Digest512[] starts, Digest512[] ends, ulong iterations)
    {
        var empty = new TimeLock(
            FormatName,
            ChainFunction.Name,
            iterations,
            starts[0].ToString(),
            [.. starts.Skip(1).Select((start, i) => ToHex(Xor(start.Bytes, Derive(ends[i], "next", i + 1))))],
            [.. ends.Select((end, i) => CheckOf(end, i + 1))],
            "",
            "",
            "");
        byte[] context = empty.HashPublicPart();
        byte[] ciphertext = XorKeystream(secret.ToArray(), ends[^1], context);
        TimeLock full = empty with { Sealed = ToHex(ciphertext), Tag = TagOf(ends[^1], context, ciphertext) };
        return full with { Sum = full.ComputeChecksum() };
    }

    /// <param name="text">A lock, perhaps with other text around it, such as the messages of a command under nohup.</param>
    /// <exception cref="InvalidDataException">The file is corrupt, or does not hold exactly one lock.</exception>
    public static TimeLock Parse(string text)
    {
        TimeLock? parsed = TryDeserialize(text) ?? FindWithin(text);
        if (parsed is null && text.Contains("jobnode-lock", StringComparison.Ordinal))
        {
            throw new InvalidDataException("this is not a lock that can be read: a mail program may have quoted or wrapped its "
                + "lines. Remove each '> ' with its space and join the broken lines, or have it sent as an attachment. Otherwise "
                + "it is truncated, or needs a newer jobnode.");
        }

        if (parsed is not { Format: FormatName } || parsed.Function != ChainFunction.Name)
        {
            throw new InvalidDataException("this is not a lock file, or it is truncated, or it needs a newer jobnode.");
        }

        if (!parsed.IsIntact())
        {
            throw new InvalidDataException("this lock is corrupt: its checksum does not match. Use another copy.");
        }

        return parsed;
    }

    public string ToJson() => JsonSerializer.Serialize(this, LockJson.Default.TimeLock);

    /// <param name="chain">The one-based chain number.</param>
    /// <param name="end">The computed end of that chain.</param>
    public bool IsValidEnd(int chain, Digest512 end) => CheckOf(end, chain) == Check[chain - 1];

    /// <summary>Decrypts the start of the next chain.</summary>
    public Digest512 StartAfter(int chain, Digest512 end) =>
        Digest512.From(Xor(Convert.FromHexString(Next[chain - 1]), Derive(end, "next", chain)));

    /// <param name="end">The end of the last chain.</param>
    /// <exception cref="InvalidDataException">The secret fails authentication.</exception>
    public byte[] Decrypt(Digest512 end)
    {
        byte[] context = HashPublicPart();
        byte[] ciphertext = Convert.FromHexString(Sealed);
        if (TagOf(end, context, ciphertext) != Tag)
        {
            throw new InvalidDataException("the secret in this lock was changed after it was created. Try another copy.");
        }

        return XorKeystream(ciphertext, end, context);
    }

    /// <summary>A lock has no braces but its outer ones.</summary>
    private static TimeLock? FindWithin(string text)
    {
        TimeLock? found = null;
        foreach (Range range in text.AsSpan().Split('}'))
        {
            ReadOnlySpan<char> part = text.AsSpan(range);
            int start = part.LastIndexOf('{');
            bool isObject = start >= 0 && range.End.Value < text.Length;
            if (!isObject || !part.Contains(FormatName, StringComparison.Ordinal)
                || TryDeserialize($"{part[start..]}}}") is not { } next)
            {
                continue;
            }

            // nohup appends to nohup.out, and opening the wrong lock may take weeks.
            if (found is not null && found.Sum != next.Sum)
            {
                throw new InvalidDataException("this file has several locks. Copy one, from { to }, into a file of its own.");
            }

            found = next;
        }

        return found;
    }

    private static TimeLock? TryDeserialize(string json)
    {
        try
        {
            return JsonSerializer.Deserialize(json, LockJson.Default.TimeLock);
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private bool IsIntact()
    {
        try
        {
            return Iterations is >= 1 and <= Limits.MaxIterations
                && Next.Length == Chains - 1
                && Next.Append(Start).All(digest => Digest512.TryParse(digest, out _))
                && ComputeChecksum() == Sum;
        }
        catch (FormatException)
        {
            return false;
        }
    }

    private string ComputeChecksum() =>
        HashFunction.Sha512.Hash([.. HashPublicPart(), .. Convert.FromHexString(Sealed), .. Convert.FromHexString(Tag)])
            .ToString();

    private byte[] HashPublicPart() => HashFunction.Sha512.Hash(
    [
        .. "sha512\0"u8,
        .. ToBytes((ulong)Chains),
        .. ToBytes(Iterations),
        .. Next.Prepend(Start).Concat(Check).SelectMany(Convert.FromHexString),
    ]).Bytes.ToArray();

    private static string CheckOf(Digest512 end, int chain) => ToHex(Derive(end, "check", chain).Bytes[..CheckBytes]);

    private static string TagOf(Digest512 end, byte[] context, byte[] ciphertext) =>
        ToHex(Derive(end, "tag", ciphertext.Length, [.. context, .. ciphertext]).Bytes[..TagBytes]);

    /// <summary>Applies the stream cipher, which both encrypts and decrypts.</summary>
    private static byte[] XorKeystream(byte[] data, Digest512 end, byte[] context) =>
    [
        .. data.Chunk(Digest512.SizeBytes).SelectMany((part, block) => Xor(part, Derive(end, "stream", block, context))),
    ];

    private static byte[] Xor(ReadOnlySpan<byte> data, Digest512 key) =>
        [.. data.ToArray().Zip(key.Bytes.ToArray(), (left, right) => (byte)(left ^ right))];

    /// <summary>HMAC-SHA512 (RFC 2104) keyed with the end of a chain. Implemented here because .NET's requires OpenSSL.</summary>
    private static Digest512 Derive(Digest512 end, string purpose, int number, byte[]? context = null)
    {
        byte[] key = [.. end.Bytes, .. new byte[HashFunction.Sha512.BlockBytes - Digest512.SizeBytes]];
        Digest512 inner = HashFunction.Sha512.Hash(
        [
            .. key.Select(value => (byte)(value ^ 0x36)),
            .. "jobnode-lock 1\0"u8,
            .. Encoding.ASCII.GetBytes(purpose),
            0,
            .. ToBytes((ulong)number),
            .. context ?? [],
        ]);
        return HashFunction.Sha512.Hash([.. key.Select(value => (byte)(value ^ 0x5c)), .. inner.Bytes]);
    }

    private static byte[] ToBytes(ulong number)
    {
        byte[] bytes = new byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, number);
        return bytes;
    }

    private static string ToHex(ReadOnlySpan<byte> bytes) => Convert.ToHexStringLower(bytes);
}

[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web,
    WriteIndented = true,
    RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(TimeLock))]
internal sealed partial class LockJson : JsonSerializerContext;
