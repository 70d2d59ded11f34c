using JobNode.Api.Legacy;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>A job's unparsed settings, collected from the query, form fields or a JSON line.</summary>
internal sealed class JobFields
{
    private static readonly string[] _settingNames =
        ["iterations", "priority", "name", "batch", "idempotencyKey", "proof", "hash"];

    public static FieldNames FormFields { get; } = new(["data", "file", "text", .. _settingNames]);

    public static FieldNames JsonFields { get; } = new(["data", "text", .. _settingNames]);

    public string? Iterations { get; set; }

    public string? Priority { get; set; }

    public string? Name { get; set; }

    public string? Batch { get; set; }

    public string? Key { get; set; }

    public string? Proof { get; set; }

    public string? Hash { get; set; }

    public static bool IsData(string name) => name is "data" or "file" or "text";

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
            _ => Key = SetOnce(Key),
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
    };
}
