using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>The unparsed text of each <see cref="JobField"/>, collected from the query, a form or a JSON line.</summary>
internal sealed class JobFields
{
    private static readonly int IterationsIndex = JobField.IndexOf("iterations");
    private static readonly int NameIndex = JobField.IndexOf("name");
    private static readonly int KeyIndex = JobField.IndexOf("idempotencyKey");
    private static readonly int HashIndex = JobField.IndexOf("hash");
    private static readonly int SourceIndex = JobField.IndexOf("source");

    private readonly string?[] _texts = new string?[JobField.All.Length];
    private bool _mayHaveOldKeys;

    public string? Iterations => _texts[IterationsIndex];

    public string? Name => _texts[NameIndex];

    public string? Key => _texts[KeyIndex];

    public string? Hash => _texts[HashIndex];

    /// <summary>Nonzero if the jobs are files, which are identified by their path and content.</summary>
    public ulong SourceKey { get; private set; }

    public string? this[string field] => _texts[JobField.IndexOf(field)];

    /// <summary>Reads the query and the headers.</summary>
    /// <exception cref="ProblemException">The source is invalid.</exception>
    public static JobFields Of(HttpRequest request, Places query, bool mayHaveOldKeys)
    {
        var fields = new JobFields { _mayHaveOldKeys = mayHaveOldKeys };
        IQueryCollection parameters = request.Query;
        for (int i = 0; i < JobField.All.Length; i++)
        {
            if (JobField.All[i] is var field && field.IsIn(query))
            {
                fields._texts[i] = field.Header is null ? parameters[field.Name] : request.Headers[field.Header];
            }
        }

        fields.SourceKey = fields._texts[SourceIndex] is { } source ? Query.SourceKey(Query.ParseSource(source)) : 0;
        return fields;
    }

    /// <exception cref="ProblemException">The field is already set to a different value.</exception>
    public void Set(string field, string value)
    {
        ref string? current = ref _texts[JobField.IndexOf(field)];
        current = current is null || current == value ? value : throw new ProblemException(Problems.ParameterInvalid(
            $"\"{field}\" appears twice, as '{Query.Excerpt(current)}' and as '{Query.Excerpt(value)}': send it once."));
    }

    /// <summary>Takes whatever a line does not say from its request.</summary>
    public void Inherit(JobFields request)
    {
        (SourceKey, _mayHaveOldKeys) = (request.SourceKey, request._mayHaveOldKeys);
        for (int i = 0; i < _texts.Length; i++)
        {
            _texts[i] ??= request._texts[i];
        }
    }

    /// <summary>Validates the fields and builds a job without its digest.</summary>
    public Job ToJob(ulong maxIterations, int part = 0)
    {
        var job = new Job();
        var context = new JobContext(maxIterations, part, SourceKey, _mayHaveOldKeys);
        for (int i = 0; i < _texts.Length; i++)
        {
            JobField.All[i].Parse?.Invoke(job, _texts[i], context);
        }

        return job;
    }
}
