using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;

namespace JobNode.Soak;

internal enum JobKind
{
    Plain,

    /// <summary>Plain jobs of many lengths. They finish out of order, and so change records all over the queue.</summary>
    Mixed,

    Named,
    Proved,

    /// <summary>Named jobs, in batches of five.</summary>
    Batched,

    /// <summary>Named jobs in a paused batch, so that none finishes before it is cancelled.</summary>
    ToCancel,
}

/// <summary>A job's number is its data. So no two jobs have the same result, and even one without a name is recognized.</summary>
internal readonly record struct SoakJob(JobKind Kind, long Number)
{
    public const string BatchToCancel = "to-cancel";

    public bool HasKey => Kind is JobKind.Named or JobKind.Batched or JobKind.ToCancel;

    /// <summary>The job in a bulk request.</summary>
    public string Line => $$"""{"text":"{{Number}}","iterations":{{Iterations}}{{OtherFields}}}""";

    /// <summary>Jobs of more than 32 iterations go through the scheduler.</summary>
    private int Iterations => Kind switch
    {
        JobKind.Mixed when Number % 3 == 0 => 33 + (int)(Number * 7919 % 61),
        JobKind.Proved => 40,
        _ => Number % 20 == 0 ? 40 : 2,
    };

    private string OtherFields => Kind switch
    {
        JobKind.Plain or JobKind.Mixed => "",
        JobKind.Proved => ",\"proof\":true",
        JobKind.Named => NameIn($"large-{Number / 10_000}"),
        JobKind.Batched => NameIn($"small-{Number / 5}"),
        JobKind.ToCancel => NameIn(BatchToCancel),
    };

    /// <summary>Folds a result into eight bytes, so that millions fit in memory.</summary>
    public static long FingerprintOf(ReadOnlySpan<byte> result)
    {
        long fingerprint = 0;
        foreach (long word in MemoryMarshal.Cast<byte, long>(result))
        {
            fingerprint ^= word;
        }

        return fingerprint;
    }

    public long ComputeFingerprint(IncrementalHash sha512)
    {
        Span<byte> digest = stackalloc byte[SHA512.HashSizeInBytes];
        sha512.AppendData(Encoding.ASCII.GetBytes($"{Number}"));
        for (int done = 1; done < Iterations; done++)
        {
            sha512.GetHashAndReset(digest);
            sha512.AppendData(digest);
        }

        sha512.GetHashAndReset(digest);
        return FingerprintOf(digest);
    }

    private string NameIn(string batch)
    {
        string name = $"{Number}".PadLeft((int)(Number * 31 % 250), '0');
        return $",\"name\":\"{name}\",\"idempotencyKey\":\"{Number}\",\"batch\":\"{batch}\"";
    }
}

/// <summary>Jobs with consecutive numbers.</summary>
internal readonly record struct JobRange(JobKind Kind, long First, int Count)
{
    public SoakJob this[int index] => new(Kind, First + index);

    public IEnumerable<SoakJob> Jobs()
    {
        for (int index = 0; index < Count; index++)
        {
            yield return this[index];
        }
    }
}
