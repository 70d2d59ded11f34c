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
}
