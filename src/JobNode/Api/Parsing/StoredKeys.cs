using JobNode.Hashing;

namespace JobNode.Api.Parsing;

/// <summary>
/// Derives the keys under which the state holds what clients name. Logs, snapshots and backups contain these keys, so a
/// derivation must never change. <see cref="FileKey"/> derives the key of a file.
/// </summary>
internal static class StoredKeys
{
    /// <summary>Hashes an idempotency key.</summary>
    /// <param name="text">The key, exactly as it is to be hashed.</param>
    /// <param name="scope">A namespace that separates the keys of different operations.</param>
    /// <param name="part">The job's 1-based position if the jobs of a request share one key; otherwise 0.</param>
    public static UInt128 OfRequest(string text, string scope, int part) =>
        TextKey.Of(part == 0 ? $"{scope}\0{text}" : $"{scope}\0{text}\0{part}");

    /// <summary>Hashes a name that <see cref="Query.ParseBatch"/> returned. The key is zero if there is no batch.</summary>
    public static UInt128 OfBatch(string name) => name.Length == 0 ? UInt128.Zero : TextKey.Of($"batch\0{name}");

    /// <summary>Hashes a source. The key is never zero, which means that there is no source.</summary>
    public static ulong OfSource(string source) => (ulong)TextKey.Of($"source\0{source}") | 1;

    /// <summary>Hashes the ID that a client chose for a run, and the name of its token if it has one.</summary>
    public static UInt128 OfRun(string id, string? tokenName) => TextKey.Of($"run\0{tokenName}\0{id}");
}
