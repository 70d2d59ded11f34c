using JobNode.Api.Legacy;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>A job's unparsed settings, collected from the query, form fields or a JSON line.</summary>
internal sealed class JobFields
{
    /// <summary>Linux's PATH_MAX, with every byte escaped.</summary>
    private const int MaxPathLength = 3 * 4096;

    private static readonly string[] _settingNames =
        ["iterations", "priority", "name", "batch", "idempotencyKey", "proof", "hash"];

    public static FieldNames FormFields { get; } = new(["data", "file", "text", .. _settingNames]);

    public static FieldNames JsonFields { get; } = new(["data", "text", "digest", .. _settingNames, "path", "legacyKey"]);

    public string? Iterations { get; set; }

    public string? Priority { get; set; }

    public string? Name { get; set; }

    public string? Batch { get; set; }

    public string? Key { get; set; }

    public string? Proof { get; set; }

    public string? Hash { get; set; }

    /// <summary>Set if the jobs are files, which are identified by <see cref="Path"/> and content.</summary>
    public string? Source { get; init; }

    public string? Path { get; set; }

    public string? LegacyKey { get; set; }

    public static bool IsData(string name) => name is "data" or "file" or "text" or "digest";

    /// <exception cref="ProblemException">The field is already set to a different value.</exception>
    public void Set(string field, string value)
    {
        _ = field switch
        {
            "iterations" => Iterations = SetOnce(Iterations),
            "priority" => Priority = SetOnce(Priority),
            "name" => Name = SetOnce(Name),
            "batch" => Batch = SetOnce(Batch),
            "proof" => Proof = SetOnce(Proof),
            "hash" => Hash = SetOnce(Hash),
            "path" => Path = SetOnce(Path),
            "legacyKey" => LegacyKey = SetOnce(LegacyKey),
            "idempotencyKey" => Key = SetOnce(Key),
            _ => throw new InvariantException($"there is no job field {field}"),
        };

        string SetOnce(string? current) => current is null || current == value ? value
            : throw new ProblemException(Problems.ParameterInvalid(
                $"\"{field}\" appears twice, as '{Query.Excerpt(current)}' and as '{Query.Excerpt(value)}': send it once."));
    }

    /// <summary>Validates the settings and builds a job without its digest.</summary>
    /// <param name="maxIterations">This node's iteration limit.</param>
    /// <param name="part">The job's 1-based position if the jobs of a request share one idempotency key; otherwise 0.</param>
    public Job ToJob(ulong maxIterations, int part = 0) => new()
    {
        Iterations = Query.ParseIterations(Iterations, maxIterations),
        Priority = (uint)Query.ParsePriority(Priority),
        Key = Query.ParseKey(Key, "enqueue", part).ToBytes(),
        OldKeys = { LegacySpellings.KeyVariants(Key, "enqueue", part) },
        Name = Query.ParseJobName(Name),
        Batch = Query.ParseBatch(Batch),
        HasProof = Query.ParseProof(Proof),
        Hash = Query.ParseHash(Hash).Kind,
        Path = ParsePath(Path, "path"),
        LegacyKey = ParsePath(LegacyKey, "legacyKey"),
    };

    private string ParsePath(string? text, string field) => text is null ? ""
        : Source is null ? throw new ProblemException(Problems.NameInvalid(
            $"\"{field}\" identifies a file, which needs the parameter \"source\": add that, or omit \"{field}\"."))
        : text.Length > MaxPathLength ? throw new ProblemException(Problems.NameInvalid(
            $"\"{field}\" must have at most {MaxPathLength} characters."))
        : text;
}
