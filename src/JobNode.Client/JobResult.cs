using JobNode.Client.Api;

namespace JobNode.Client;

/// <summary>The result of a job.</summary>
public sealed record JobResult
{
    /// <summary>The job's UUID.</summary>
    public required string Id { get; init; }

    /// <summary>The last digest, in lowercase hex.</summary>
    public required string Result { get; init; }

    /// <summary>How many times the function was applied.</summary>
    public ulong Iterations { get; init; }

    /// <summary>The function.</summary>
    public HashAlgorithmKind Hash { get; init; }

    /// <summary>The job's name, if it has one.</summary>
    public string? Name { get; init; }

    /// <summary>The job's batch, if it has one.</summary>
    public string? Batch { get; init; }

    /// <summary>
    /// In a handler of <see cref="IJobNodeClient.ProcessAsync"/>: the attempts of all consumers, including this one, and the
    /// pulls of consumers that died. Elsewhere it is 0.
    /// </summary>
    public int Deliveries { get; init; }

    internal static JobResult Of(PulledJob job) => new()
    {
        Id = job.Id,
        Result = job.Result,
        Iterations = job.Iterations,
        Hash = Fields.ToEnum<HashAlgorithmKind>(job.Hash),
        Name = job.Name,
        Batch = job.Batch,
    };

    internal static JobResult OfDelivery(PulledJob job) => Of(job) with { Deliveries = (int)(job.Deliveries ?? 1) };
}
