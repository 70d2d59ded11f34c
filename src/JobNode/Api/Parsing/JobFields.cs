using Google.Protobuf;
using JobNode.Api.Legacy;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>Collects the text of each <see cref="JobField"/> from the query, a form or a JSON line, and parses it.</summary>
internal sealed class JobFields
{
    /// <summary>Linux's PATH_MAX, with every byte escaped.</summary>
    private const int MaxPathLength = 3 * 4096;

    private static readonly int IterationsIndex = JobField.IndexOf("iterations");
    private static readonly int PriorityIndex = JobField.IndexOf("priority");
    private static readonly int NameIndex = JobField.IndexOf("name");
    private static readonly int BatchIndex = JobField.IndexOf("batch");
    private static readonly int KeyIndex = JobField.IndexOf("idempotencyKey");
    private static readonly int ProofIndex = JobField.IndexOf("proof");
    private static readonly int HashIndex = JobField.IndexOf("hash");
    private static readonly int SourceIndex = JobField.IndexOf("source");
    private static readonly int PathIndex = JobField.IndexOf("path");
    private static readonly int RunIndex = JobField.IndexOf("run");
    private static readonly int SecretIndex = JobField.IndexOf("secret");

    private readonly string?[] _texts = new string?[JobField.All.Length];

    private string _clientName = "";
    private ByteString _run = ByteString.Empty;
    private bool _mayHaveOldKeys;

    /// <summary>The batch of the request's key, if its jobs are secret.</summary>
    private string? _secretBatch;

    /// <summary>The settings of the previous job, and the texts that they were parsed from. The next job mostly has the same.
    /// </summary>
    private JobSettings? _settings;
    private SettingTexts _settingTexts;

    public string? Iterations => _texts[IterationsIndex];

    public string? Hash => _texts[HashIndex];

    /// <summary>Nonzero if the jobs are files, which are identified by their path and content.</summary>
    public ulong SourceKey { get; private set; }

    public string? this[string field] => _texts[JobField.IndexOf(field)];

    /// <summary>Reads the query and the headers.</summary>
    /// <exception cref="ProblemException">The source, the run or the key of secret jobs is invalid.</exception>
    public static JobFields Of(HttpRequest request, Places query, bool mayHaveOldKeys)
    {
        Caller caller = Caller.Of(request.HttpContext);
        var fields = new JobFields { _clientName = caller.Name, _mayHaveOldKeys = mayHaveOldKeys };
        IQueryCollection parameters = request.Query;
        for (int i = 0; i < JobField.All.Length; i++)
        {
            JobField field = JobField.All[i];
            if (field.IsIn(query))
            {
                fields._texts[i] = field.Header is null ? parameters[field.Name] : request.Headers[field.Header];
            }
        }

        if (fields._texts[SourceIndex] is { } source)
        {
            fields.SourceKey = StoredKeys.OfSource(Query.ParseSource(source));
        }

        if (fields._texts[RunIndex] is { } text)
        {
            var run = RunId.Parse(text, caller);
            fields._run = run.Key.ToBytes();
            fields._clientName = run.Client;
        }

        if (Query.ParseBool(fields._texts[SecretIndex], "secret", Problems.ParameterInvalid))
        {
            fields._secretBatch = SecretKey.Require(request).Batch;
        }

        return fields;
    }

    /// <exception cref="ProblemException">The field is already set to a different value.</exception>
    public void Set(string field, string value)
    {
        int index = JobField.IndexOf(field);
        if (_texts[index] is { } current && current != value)
        {
            throw new ProblemException(Problems.ParameterInvalid(
                $"\"{field}\" appears twice, as '{Query.Excerpt(current)}' and as '{Query.Excerpt(value)}': send it once."));
        }

        _texts[index] = value;
    }

    /// <summary>Validates the fields and builds a job without its digest.</summary>
    /// <param name="maxIterations">This node's limit.</param>
    /// <param name="part">The job's 1-based position if the jobs of the request share one idempotency key; otherwise 0.</param>
    /// <exception cref="ProblemException">A field is invalid.</exception>
    public NewJob ToJob(ulong maxIterations, int part = 0) => Parse(_texts, maxIterations, part);

    /// <summary>Builds the job of a line, which takes whatever it does not say from this request.</summary>
    /// <exception cref="ProblemException">A field is invalid.</exception>
    public NewJob ToJob(JobFields line, ulong maxIterations, int part)
    {
        bool hasOwnKey = line._texts[KeyIndex] is not null;
        for (int i = 0; i < _texts.Length; i++)
        {
            line._texts[i] ??= _texts[i];
        }

        return Parse(line._texts, maxIterations, hasOwnKey ? 0 : part);
    }

    /// <summary>Completes the job of an upload. It is named after its file unless the request names it.</summary>
    public NewJob ToUpload(in NewJob job, UploadDigest digest, string file) => job with
    {
        Digest = digest.For(HashFunction.Of(job.Settings.Hash)),
        Name = _texts[NameIndex] is null ? file : job.Name,
    };

    private NewJob Parse(string?[] texts, ulong maxIterations, int part) => new(ParseSettings(texts, maxIterations))
    {
        Name = Names.ParseJobName(texts[NameIndex]),
        Key = ParseKey(texts[KeyIndex], part),
        Path = ParsePath(texts[PathIndex]),
    };

    private JobSettings ParseSettings(string?[] texts, ulong maxIterations)
    {
        var given = new SettingTexts(
            texts[IterationsIndex], texts[PriorityIndex], texts[BatchIndex], texts[ProofIndex], texts[HashIndex]);
        if (_settings is not null && given == _settingTexts)
        {
            return _settings;
        }

        ulong iterations = Query.ParseIterations(given.Iterations, maxIterations);
        string batch = Query.ParseBatch(given.Batch);
        var settings = new JobSettings
        {
            Iterations = iterations,
            Priority = (uint)Query.ParsePriority(given.Priority),
            HasProof = Query.ParseProof(given.Proof),
            Hash = Query.ParseHash(given.Hash).Kind,
            Batch = batch,
            BatchKey = KeyOfBatch(batch),
            ClientName = _clientName,
            SourceKey = SourceKey,
            Run = _run,
            IsSecret = _secretBatch is not null,
        };
        if (settings.IsSecret && (batch != _secretBatch || settings is not { HasProof: false, SourceKey: 0, Run.IsEmpty: true }))
        {
            throw new ProblemException(Problems.ParameterInvalid(
                $"A secret job needs its key's batch, {_secretBatch}, and can have no proof, source or run."));
        }

        _settings = settings;
        _settingTexts = given;
        return _settings;
    }

    /// <summary>Lines with different settings mostly share their batch, so its name is not hashed again.</summary>
    private ByteString KeyOfBatch(string batch) =>
        batch == _settings?.Batch ? _settings.BatchKey : StoredKeys.OfBatch(batch).ToBytes();

    private OwnKey? ParseKey(string? text, int part)
    {
        UInt128 key = Query.ParseKey(text, "enqueue", part);
        if (key == UInt128.Zero)
        {
            return null;
        }

        return new OwnKey(key, _mayHaveOldKeys ? LegacySpellings.KeyVariants(text, "enqueue", part) : []);
    }

    private string ParsePath(string? text)
    {
        if (text is null)
        {
            return "";
        }

        if (SourceKey == 0)
        {
            throw new ProblemException(Problems.NameInvalid(
                "\"path\" identifies a file, which needs the parameter \"source\": add that, or omit \"path\"."));
        }

        if (text.Length > MaxPathLength)
        {
            throw new ProblemException(Problems.NameInvalid($"\"path\" must have at most {MaxPathLength} characters."));
        }

        return text;
    }

    /// <summary>The fields of <see cref="JobSettings"/> that may differ within a request.</summary>
    private readonly record struct SettingTexts(string? Iterations, string? Priority, string? Batch, string? Proof, string? Hash);
}
