using System.Text.Json.Nodes;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hashing;

/// <summary>
/// Test vectors for chains, proofs and locks, computed independently in Python and in Node with its own SHA-512.
/// </summary>
internal static class Vectors
{
    public static readonly KernelCatalog Kernel = KernelCatalog.Create("scalar");

    public static string PathOf(string file) => Repository.PathOf($"src/JobNode.Tests/Hashing/Vectors/{file}");

    public static string Read(string file) => File.ReadAllText(PathOf(file));

    public static JsonNode ReadJson(string file) => JsonNode.Parse(Read(file))!;

    public static IEnumerable<JsonNode> ReadList(string file, string list) =>
        ReadJson(file)[list]!.AsArray().Select(item => item!);

    public static T Get<T>(this JsonNode item, string field) => item[field]!.GetValue<T>();

    public static Digest512 ToDigest(string hex) => Digest512.From(Convert.FromHexString(hex));

    /// <summary>Returns a lane's digest in hex.</summary>
    public static string Format(this ChainLanes lanes, int lane)
    {
        Digest512 digest = default;
        lanes.Store(lane, digest.Bytes);
        return lanes.Function.Format(digest);
    }

    /// <summary>Computes the final digest of a piece.</summary>
    public static Digest512 Compute(ChainPiece piece)
    {
        ChainLanes lanes = Kernel.CreateLanes(HashFunction.Of(piece.Hash));
        Digest512 digest = piece.Digest;
        lanes.Load(0, digest.Bytes);
        lanes.Advance(1, piece.Left);
        lanes.Store(0, digest.Bytes);
        return digest;
    }
}
