using System.Runtime.InteropServices;
using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The fixed-size fields in which a new job differs from others with the same settings.</summary>
/// <remarks>The log stores these 160 bytes as they are in memory, so the two numbers are little-endian.</remarks>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct JobRow
{
    public UInt128 Id { get; init; }

    /// <summary>The idempotency key, or zero for none.</summary>
    public UInt128 Key { get; init; }

    /// <summary>The first iteration.</summary>
    public Digest512 Digest { get; init; }

    /// <summary>The last iteration, if the node that received the job has computed it; otherwise zero.</summary>
    public Digest512 Result { get; init; }

    public bool HasResult => Result != default;

    public static JobRow Of(Job job) => new()
    {
        Id = job.Id.ToUInt128(),
        Key = job.Key.ToUInt128(),
        Digest = Digest512.From(job.Digest.Span),
        Result = job.Result.IsEmpty ? default : Digest512.From(job.Result.Span),
    };

    public static ReadOnlySpan<JobRow> FromBytes(ReadOnlySpan<byte> bytes) => MemoryMarshal.Cast<byte, JobRow>(bytes);

    public static ByteString ToBytes(ReadOnlySpan<JobRow> rows) => ByteString.CopyFrom(MemoryMarshal.AsBytes(rows));

    public void CopyTo(Job job)
    {
        job.Id = Id.ToBytes();
        job.Key = Key.ToBytes();
        job.Digest = Digest.ToBytes();
        if (HasResult)
        {
            job.Result = Result.ToBytes();
        }
        else
        {
            job.Result = ByteString.Empty;
            job.ComputedBy = "";
        }
    }
}

/// <summary>Reads single files of a <see cref="FileJobs"/>.</summary>
internal static class FileJobsExtensions
{
    public static ref readonly JobRow RowAt(this FileJobs files, int index) => ref JobRow.FromBytes(files.Rows.Span)[index];
}
