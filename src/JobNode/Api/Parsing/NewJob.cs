using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>A job of a request, before it has an ID.</summary>
/// <param name="Settings">Its other fields. The files of a request may share this object.</param>
internal readonly record struct NewJob(Job Settings)
{
    /// <summary>The hash of its data.</summary>
    public Digest512 Digest { get; init; }

    public string Name { get; init; } = Settings.Name;

    public string Path { get => field.Length > 0 ? field : Name; } = Settings.Path;

    public string LegacyKey { get; } = Settings.LegacyKey;

    /// <summary>Whether its path and content identify it. A key of the client's own choice takes their place.</summary>
    public bool IsFile => Settings.SourceKey != 0 && Settings.Key.IsEmpty;
}
