using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing;

/// <summary>A function that a chain iterates. Everything that differs between the functions is here, or in its kernels.</summary>
internal sealed class HashFunction
{
    private HashFunction(HashKind kind, string name, string title, ulong iterationsPerUnit) =>
        (Kind, Name, Title, IterationsPerUnit) = (kind, name, title, iterationsPerUnit);

    /// <summary>The default.</summary>
    public static HashFunction Sha512 { get; } = new(HashKind.Sha512, "sha512", "SHA-512", iterationsPerUnit: 1);

    public static HashFunction Sha256 { get; } = new(HashKind.Sha256, "sha256", "SHA-256", iterationsPerUnit: 4);

    /// <summary>In the order of <see cref="Index"/>.</summary>
    public static IReadOnlyList<HashFunction> All { get; } = [Sha512, Sha256];

    public HashKind Kind { get; }

    public int Index => (int)Kind;

    /// <summary>As in the API, on the command line and in proofs.</summary>
    public string Name { get; }

    /// <summary>As in sentences.</summary>
    public string Title { get; }

    public int DigestBytes => Digest512.LengthOf(Kind);

    /// <summary>
    /// The nominal cost: this many iterations are one unit of work, which is one iteration of SHA-512. The real ratio depends on
    /// the CPU, so estimates use measured speeds instead.
    /// </summary>
    public ulong IterationsPerUnit { get; }

    public static HashFunction Of(HashKind kind) => All[(int)kind];

    /// <summary>Accepts spellings such as "SHA-256". Returns null for any other function.</summary>
    public static HashFunction? Find(string name) => All.FirstOrDefault(function =>
        function.Name.Equals(name.Trim(), StringComparison.OrdinalIgnoreCase)
        || function.Title.Equals(name.Trim(), StringComparison.OrdinalIgnoreCase));

    public Digest512 Hash(ReadOnlySpan<byte> bytes)
    {
        var hasher = new BodyHasher(this);
        hasher.Append(bytes);
        return hasher.Finish();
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
