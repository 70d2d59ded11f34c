using JobNode.Api.Legacy;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>What a client asks for a job: in the query, in fields of a form, or in a line of JSON.</summary>
internal sealed class JobFields
{
    private static readonly string[] _settings = ["iterations", "priority", "name", "batch", "idempotencyKey", "proof"];

    public static FieldNames InForms { get; } = new(["data", "file", "text", .. _settings]);

    public static FieldNames InLines { get; } = new(["data", "text", .. _settings]);

    public string? Iterations { get; set; }

    public string? Priority { get; set; }

    public string? Name { get; set; }

    public string? Batch { get; set; }

    public string? Key { get; set; }

    public string? Proof { get; set; }

    public static bool IsData(string name) => name is "data" or "file" or "text";

    /// <exception cref="ProblemException">The field already has another value.</exception>
    public void Set(string field, string value)
    {
        _ = field switch
        {
            "iterations" => Iterations = Replace(Iterations),
            "priority" => Priority = Replace(Priority),
            "name" => Name = Replace(Name),
            "batch" => Batch = Replace(Batch),
            "proof" => Proof = Replace(Proof),
            _ => Key = Replace(Key),
        };

        string Replace(string? before) => before is null || before == value ? value
            : throw new ProblemException(Problems.ParameterInvalid(
                $"\"{field}\" is there twice, as '{Query.Quote(before)}' and as '{Query.Quote(value)}': send it once."));
    }

    /// <summary>The job, without its data.</summary>
    /// <param name="iterationsMax">The most that this node allows.</param>
    /// <param name="part">Its number, if it shares the key with other jobs of the same call.</param>
    public Job ToJob(ulong iterationsMax, int part = 0) => new()
    {
        Iterations = Query.Iterations(Iterations, iterationsMax),
        Priority = (uint)Query.Priority(Priority),
        Key = Query.Key(Key, "enqueue", part).ToBytes(),
        OldKeys = { OldSpellings.OfKey(Key, "enqueue", part) },
        Name = Query.JobName(Name),
        Batch = Query.Batch(Batch),
        HasProof = Query.Proof(Proof),
    };
}
