using System.Buffers;
using System.Buffers.Text;
using System.Globalization;
using System.Text;
using System.Text.Unicode;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>The identity of a file's job. Runs that last for days depend on it, so it must never change.</summary>
/// <remarks>
/// The node derives it, because four clients would each need the rule, and a browser without WebCrypto cannot compute it.
/// </remarks>
internal static class FileKey
{
    /// <summary>For the numbers, the digest and the separators.</summary>
    private const int MaxOtherBytes = 256;
    private const int HashBytes = 16;

    private static ReadOnlySpan<byte> Prefix => "enqueue\0file-"u8;

    /// <summary>
    /// Hashes a job's client, batch, settings, path and content. Returns what <see cref="Query.ParseKey"/> would for the
    /// idempotency key "file-HASH", but without creating strings.
    /// </summary>
    public static UInt128 Of(Job job)
    {
        byte[] text = ArrayPool<byte>.Shared.Rent(
            Encoding.UTF8.GetMaxByteCount(job.ClientName.Length + job.Batch.Length + job.Path.Length) + MaxOtherBytes);
        int proof = job.HasProof ? 1 : 0;
        Utf8.TryWrite(
            text,
            CultureInfo.InvariantCulture,
            $"{job.ClientName}\0{job.Batch}\0{(int)job.Hash} {job.Iterations} {job.Priority} {proof}\0{job.Path}\0",
            out int length);
        Base64.EncodeToUtf8(job.Digest.Span, text.AsSpan(length), out _, out int digestLength);
        Digest512 hash = HashFunction.Sha512.Hash(text.AsSpan(0, length + digestLength));
        Prefix.CopyTo(text);
        Convert.TryToHexStringLower(hash.Bytes[..HashBytes], text.AsSpan(Prefix.Length), out length);
        UInt128 key = TextKey.Of(text.AsSpan(0, Prefix.Length + length));
        ArrayPool<byte>.Shared.Return(text);
        return key;
    }
}
