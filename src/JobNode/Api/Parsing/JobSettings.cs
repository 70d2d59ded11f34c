using Google.Protobuf;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>The validated fields that the jobs of a request usually share. Files with equal settings share a command.</summary>
internal sealed record JobSettings
{
    public ulong Iterations { get; init; }

    public uint Priority { get; init; }

    public HashKind Hash { get; init; }

    public bool HasProof { get; init; }

    public bool IsSecret { get; init; }

    /// <summary>The name of the batch; empty if there is none.</summary>
    public string Batch { get; init; } = "";

    public ByteString BatchKey { get; init; } = ByteString.Empty;

    /// <summary>The owner of the jobs: the caller, or the client that began the run.</summary>
    public string ClientName { get; init; } = "";

    /// <summary>The key of the request's "source"; zero if it has none.</summary>
    public ulong SourceKey { get; init; }

    /// <summary>The key of the request's "run"; empty if it has none.</summary>
    public ByteString Run { get; init; } = ByteString.Empty;

    /// <summary>Returns a new message with these settings, except for the source, which only the message of a file has.</summary>
    public Job ToMessage() => new()
    {
        Iterations = Iterations,
        Priority = Priority,
        Hash = Hash,
        HasProof = HasProof,
        IsSecret = IsSecret,
        Batch = Batch,
        BatchKey = BatchKey,
        ClientName = ClientName,
        Run = Run,
    };
}
