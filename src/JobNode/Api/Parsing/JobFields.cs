using JobNode.Hashing;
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
    private static readonly int RunIndex = JobField.IndexOf("run");

    private readonly string?[] _texts = new string?[JobField.All.Length];
    private JobContext _context;

    /// <summary>Of a request: its first valid line, and that line's job.</summary>
    private (string?[] Texts, Job Job)? _firstLine;

    public string? Iterations => _texts[IterationsIndex];

    public string? Name => _texts[NameIndex];

    public string? Key => _texts[KeyIndex];

    public string? Hash => _texts[HashIndex];

    public bool HasRun => _context.Run.Key != UInt128.Zero;

    /// <summary>Nonzero if the jobs are files, which are identified by their path and content.</summary>
    public ulong SourceKey => _context.SourceKey;

    public string? this[string field] => _texts[JobField.IndexOf(field)];

    /// <summary>Reads the query and the headers.</summary>
    /// <exception cref="ProblemException">The source or the run is invalid.</exception>
    public static JobFields Of(HttpRequest request, Places query, bool mayHaveOldKeys)
    {
        var fields = new JobFields();
        IQueryCollection parameters = request.Query;
        for (int i = 0; i < JobField.All.Length; i++)
        {
            if (JobField.All[i] is var field && field.IsIn(query))
            {
                fields._texts[i] = field.Header is null ? parameters[field.Name] : request.Headers[field.Header];
            }
        }

        fields._context = new JobContext
        {
            SourceKey = fields._texts[SourceIndex] is { } source ? StoredKeys.OfSource(Query.ParseSource(source)) : 0,
            Run = fields._texts[RunIndex] is { } run ? RunId.Parse(run, Caller.Of(request.HttpContext)) : default,
            MayHaveOldKeys = mayHaveOldKeys,
        };
        return fields;
    }

    /// <exception cref="ProblemException">The field is already set to a different value.</exception>
    public void Set(string field, string value)
    {
        ref string? current = ref _texts[JobField.IndexOf(field)];
        current = current is null || current == value ? value : throw new ProblemException(Problems.ParameterInvalid(
            $"\"{field}\" appears twice, as '{Query.Excerpt(current)}' and as '{Query.Excerpt(value)}': send it once."));
    }

    /// <summary>Validates the fields and builds a job without its digest.</summary>
    public Job ToJob(ulong maxIterations, int part = 0) =>
        Parse(new Job(), _context with { MaxIterations = maxIterations, Part = part }, parsed: null);

    /// <summary>Completes the job of an upload. It is named after its file unless the request names it.</summary>
    public NewJob ToUpload(Job job, UploadDigest digest, string file) =>
        new(job) { Digest = digest.For(HashFunction.Of(job.Hash)), Name = Name is null ? file : job.Name };

    /// <summary>Builds the job of a line, which takes whatever it does not say from this request.</summary>
    public NewJob ToJob(JobFields line, ulong maxIterations, int part)
    {
        JobContext context = _context with { MaxIterations = maxIterations, Part = line.Key is null ? part : 0 };
        bool isLikeFirst = true;
        for (int i = 0; i < _texts.Length; i++)
        {
            line._texts[i] ??= _texts[i];
            isLikeFirst &= JobField.All[i].IsPerJob || _firstLine is null || _firstLine.Value.Texts[i] == line._texts[i];
        }

        // Lines share most of their fields, so only those that differ from the first line's are parsed.
        (string?[] parsed, Job first) = _firstLine ??= (line._texts, line.Parse(new Job(), context, parsed: null));
        bool sharesSettings = isLikeFirst && SourceKey != 0 && line.Key is null && parsed[KeyIndex] is null;
        return new NewJob(line.Parse(sharesSettings ? first : new Job(first), context, parsed));
    }

    /// <param name="job">Receives the values.</param>
    /// <param name="context">See <see cref="JobField.Parser"/>.</param>
    /// <param name="parsed">The texts whose values the job already has, or null.</param>
    private Job Parse(Job job, JobContext context, string?[]? parsed)
    {
        for (int i = 0; i < _texts.Length; i++)
        {
            if (parsed is null || JobField.All[i].IsPerJob || parsed[i] != _texts[i])
            {
                JobField.All[i].Parse?.Invoke(job, _texts[i], context);
            }
        }

        return job;
    }
}
