using System.Buffers.Binary;
using System.Runtime.InteropServices;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing;

/// <summary>A function that a chain iterates. Everything that differs between the functions is here, or in its kernels.</summary>
internal sealed class HashFunction
{
    /// <summary>Both functions have this many words in a digest. They differ in the size of a word.</summary>
    public const int DigestWords = 8;
    public const int BlockWords = 16;

    private readonly Lazy<MessageKernel> _stream;

    private HashFunction(HashKind kind, string name, string title, ulong iterationsPerUnit, Func<MessageKernel> findStream)
    {
        (Kind, Name, Title, IterationsPerUnit) = (kind, name, title, iterationsPerUnit);
        _stream = new(() => findStream().SelfTestOrFallback());
    }

    /// <summary>The default.</summary>
    public static HashFunction Sha512 { get; } =
        new(HashKind.Sha512, "sha512", "SHA-512", iterationsPerUnit: 1, () => Sha512Paths.Stream)
        {
            InitialState = Hashing.Sha512.InitialState.ToArray(),
            RoundConstants = MemoryMarshal.AsBytes(Hashing.Sha512.RoundConstants).ToArray(),
            Compress = Hashing.Sha512.Compress,
            FindPaths = Sha512Paths.Find,
        };

    public static HashFunction Sha256 { get; } =
        new(HashKind.Sha256, "sha256", "SHA-256", iterationsPerUnit: 4, () => Sha256Paths.Stream)
        {
            InitialState = Hashing.Sha256.InitialState.ToArray(),
            RoundConstants = MemoryMarshal.AsBytes(Hashing.Sha256.RoundConstants).ToArray(),
            Compress = Hashing.Sha256.Compress,
            FindPaths = Sha256Paths.Find,
        };

    /// <summary>In the order of <see cref="Index"/>.</summary>
    public static IReadOnlyList<HashFunction> All { get; } = [Sha512, Sha256];

    /// <summary>The titles of all functions, as alternatives in a sentence.</summary>
    public static string Titles => string.Join(" or ", All.Select(function => function.Title));

    public HashKind Kind { get; }

    public int Index => (int)Kind;

    /// <summary>As in the API, on the command line and in proofs.</summary>
    public string Name { get; }

    /// <summary>As in sentences.</summary>
    public string Title { get; }

    public int DigestBytes => Digest512.LengthOf(Kind);

    public int WordBytes => DigestBytes / DigestWords;

    public int BlockBytes => BlockWords * WordBytes;

    /// <summary>
    /// The nominal cost: this many iterations are one unit of work, which is one iteration of SHA-512. The real ratio depends on
    /// the CPU, so estimates use measured speeds instead.
    /// </summary>
    public ulong IterationsPerUnit { get; }

    public required ReadOnlyMemory<ulong> InitialState { get; init; }

    /// <summary>What follows a digest in its block: a one bit, zeros and the length in bits (FIPS 180-4, section 5.1).</summary>
    public IReadOnlyList<ulong> Padding => [1UL << ((8 * WordBytes) - 1), 0, 0, 0, 0, 0, 0, 8 * (ulong)DigestBytes];

    /// <summary>As the kernels read them: native words of <see cref="WordBytes"/> each.</summary>
    public required ReadOnlyMemory<byte> RoundConstants { get; init; }

    /// <summary>The scalar reference of the compression function, which updates a hash value with a block.</summary>
    public required Action<Span<ulong>, ReadOnlySpan<ulong>> Compress { get; init; }

    /// <summary>Returns the untested kernels that this machine supports. Adds a warning for those that failed to load.</summary>
    public required Func<List<string>, List<KernelPath>> FindPaths { get; init; }

    /// <summary>
    /// The kernel for a single message. It is self-tested on first use, because CLI commands use it without creating a
    /// <see cref="KernelCatalog"/>.
    /// </summary>
    public MessageKernel Stream => _stream.Value;

    public static HashFunction Of(HashKind kind) => All[(int)kind];

    /// <summary>Accepts spellings such as "SHA-256". Returns null for any other function.</summary>
    public static HashFunction? Find(string name) => All.FirstOrDefault(function =>
        function.Name.Equals(name.Trim(), StringComparison.OrdinalIgnoreCase)
        || function.Title.Equals(name.Trim(), StringComparison.OrdinalIgnoreCase));

    /// <summary>Returns the function whose digests look like this, or null.</summary>
    public static HashFunction? OfDigest(string hex) => All.FirstOrDefault(function => function.TryParse(hex, out _));

    public Digest512 Hash(ReadOnlySpan<byte> bytes)
    {
        var hasher = new BodyHasher(this);
        hasher.Append(bytes);
        return hasher.Finish();
    }

    /// <summary>The reference of a chain: repeatedly replaces a digest with its hash, which takes a single block.</summary>
    public void Advance(Span<ulong> chain, int steps)
    {
        Span<ulong> block = [.. chain, .. Padding];
        for (; steps > 0; steps--)
        {
            chain.CopyTo(block);
            InitialState.Span.CopyTo(chain);
            Compress(chain, block);
        }
    }

    /// <summary>Fills <paramref name="words"/> from the big-endian words at the start of <paramref name="bytes"/>.</summary>
    public void ReadWords(ReadOnlySpan<byte> bytes, Span<ulong> words)
    {
        for (int i = 0; i < words.Length; i++)
        {
            words[i] = WordBytes == sizeof(ulong)
                ? BinaryPrimitives.ReadUInt64BigEndian(bytes[(i * sizeof(ulong))..])
                : BinaryPrimitives.ReadUInt32BigEndian(bytes[(i * sizeof(uint))..]);
        }
    }

    /// <summary>The inverse of <see cref="ReadWords"/>. Clears the remaining bytes.</summary>
    public void WriteWords(ReadOnlySpan<ulong> words, Span<byte> bytes)
    {
        bytes[(words.Length * WordBytes)..].Clear();
        for (int i = 0; i < words.Length; i++)
        {
            if (WordBytes == sizeof(ulong))
            {
                BinaryPrimitives.WriteUInt64BigEndian(bytes[(i * sizeof(ulong))..], words[i]);
            }
            else
            {
                BinaryPrimitives.WriteUInt32BigEndian(bytes[(i * sizeof(uint))..], (uint)words[i]);
            }
        }
    }

    /// <summary>Formats a digest as lowercase hex.</summary>
    public string Format(Digest512 digest) => Convert.ToHexStringLower(digest.Bytes[..DigestBytes]);

    /// <summary>Parses a digest from hex digits in either case.</summary>
    public bool TryParse(ReadOnlySpan<char> hex, out Digest512 digest)
    {
        digest = default;
        return hex.Length == 2 * DigestBytes
            && Convert.FromHexString(hex, digest.Bytes, out _, out _) == System.Buffers.OperationStatus.Done;
    }

    public override string ToString() => Name;
}
