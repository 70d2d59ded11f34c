using Google.Protobuf;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>A job of a request, before it has an ID.</summary>
/// <param name="Settings">The fields that it may share with other jobs.</param>
internal readonly record struct NewJob(JobSettings Settings)
{
    /// <summary>The hash of its data.</summary>
    public Digest512 Digest { get; init; }

    public string Name { get; init; } = "";

    /// <summary>The field "path", or else the name. It identifies a file, and is never logged.</summary>
    public string Path
    {
        get => field.Length > 0 ? field : Name;
        init;
    } = "";

    /// <summary>The idempotency key that the client chose, if any.</summary>
    public OwnKey? Key { get; init; }

    /// <summary>Whether its path and content identify it. A key of the client's own choice takes their place.</summary>
    public bool IsFile => Settings.SourceKey != 0 && Key is null;
}

/// <summary>An idempotency key that a client chose.</summary>
/// <param name="Value">The key under which a new job is stored.</param>
/// <param name="OldForms">The keys under which an old version may have stored the job; empty in a new cluster.</param>
internal sealed record OwnKey(UInt128 Value, ByteString[] OldForms);
