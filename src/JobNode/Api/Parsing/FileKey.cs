using System.Buffers.Text;
using System.Globalization;
using System.Text;
using System.Text.Unicode;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Hashing.Messages;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>The identity of a file's job. Runs that last for days depend on it, so it must never change.</summary>
/// <remarks>
/// The node derives it, because four clients would each need the rule, and a browser without WebCrypto cannot compute it.
/// </remarks>
internal static class FileKey
{
    /// <summary>The room that the numbers, the digest and the separators need.</summary>
    private const int MaxOtherBytes = 256;
    private const int HashBytes = 16;

    private static ReadOnlySpan<byte> Prefix => "enqueue\0file-"u8;

    /// <summary>
    /// Gives each file the hash of its client, batch, settings, path and content as its key. This is what
    /// <see cref="Query.ParseKey"/> would return for the idempotency key "file-HASH".
    /// </summary>
    public static void Assign(ReadOnlySpan<NewJob> jobs, Span<JobRow> rows, LanePlan<MessageKernel> sha512)
    {
        bool hasFiles = false;
        int maxChars = 0;
        foreach (ref readonly NewJob job in jobs)
        {
            if (job.IsFile)
            {
                hasFiles = true;
                maxChars = Math.Max(maxChars, job.Settings.ClientName.Length + job.Settings.Batch.Length + job.Path.Length);
            }
        }

        if (!hasFiles)
        {
            return;
        }

        Span<Digest512> hashes = stackalloc Digest512[jobs.Length];
        sha512.HashEach(jobs, Encoding.UTF8.GetMaxByteCount(maxChars) + MaxOtherBytes, WriteIdentity, hashes);
        sha512.HashEach<Digest512>(hashes, MaxOtherBytes, WriteKey, hashes);
        for (int i = 0; i < jobs.Length; i++)
        {
            if (jobs[i].IsFile)
            {
                rows[i] = rows[i] with { Key = TextKey.From(hashes[i]) };
            }
        }
    }

    private static int WriteIdentity(NewJob file, Span<byte> text)
    {
        if (!file.IsFile)
        {
            return 0;
        }

        JobSettings job = file.Settings;
        Digest512 digest = file.Digest;
        int proof = job.HasProof ? 1 : 0;
        Utf8.TryWrite(
            text,
            CultureInfo.InvariantCulture,
            $"{job.ClientName}\0{job.Batch}\0{(int)job.Hash} {job.Iterations} {job.Priority} {proof}\0{file.Path}\0",
            out int length);
        Base64.EncodeToUtf8(digest.Bytes, text[length..], out _, out int digestLength);
        return length + digestLength;
    }

    private static int WriteKey(Digest512 hash, Span<byte> text)
    {
        Prefix.CopyTo(text);
        Convert.TryToHexStringLower(hash.Bytes[..HashBytes], text[Prefix.Length..], out int length);
        return Prefix.Length + length;
    }
}
