using System.Collections.Frozen;
using System.Text;
using JobNode.Client.Api;
using JobNode.Settings;

namespace JobNode.Api.Parsing;

/// <summary>Where a request may carry a <see cref="JobField"/>.</summary>
[Flags]
internal enum Places
{
    None = 0,

    /// <summary>The query of <c>/enqueue</c>.</summary>
    Query = 1,

    /// <summary>The query of <c>POST /jobs</c>, which applies to each job that does not have the field itself.</summary>
    BulkQuery = 2,

    /// <summary>A multipart or URL-encoded form.</summary>
    Form = 4,

    /// <summary>A line of <c>POST /jobs</c>.</summary>
    Json = 8,

    Anywhere = Query | BulkQuery | Form | Json,
}

/// <summary>A field's type in JSON and OpenAPI. A string is accepted for all of them.</summary>
internal enum FieldType
{
    Text,
    Base64,
    Integer,

    /// <summary>A 64-bit integer that may be abbreviated, such as 5M.</summary>
    Count,
    Boolean,
}

/// <summary>
/// A field of an enqueue. <see cref="All"/> is the only list of them: the query, forms, JSON lines and <c>/openapi.json</c>
/// follow it. <see cref="JobFields"/> parses them, and JobFieldTests names whatever else a new field needs.
/// </summary>
/// <param name="name">The canonical spelling.</param>
/// <param name="type">Its type.</param>
/// <param name="places">Where it is accepted.</param>
/// <param name="description">Its description in <c>/openapi.json</c>.</param>
internal sealed class JobField(string name, FieldType type, Places places, string description)
{
    /// <summary>New fields go last, because generated clients take their arguments in this order.</summary>
    public static readonly JobField[] All =
    [
        new("data", FieldType.Base64, Places.Form | Places.Json, "The data to hash, as base64.") { IsData = true },
        new("file", FieldType.Text, Places.Form, "The data to hash.") { IsData = true },
        new("text", FieldType.Text, Places.Form | Places.Json, "The data to hash, as text in UTF-8.") { IsData = true },
        new("digest", FieldType.Text, Places.Json,
            "In place of the data: its hash in hex, which is the first iteration.") { IsData = true },
        new("iterations", FieldType.Count, Places.Anywhere,
            "How many times to apply the function, such as 1000, 5M or 1e9.") { IsRequired = true },
        new("priority", FieldType.Integer, Places.Anywhere, "0 (the default) to 9; higher runs first."),
        new("name", FieldType.Text, Places.Anywhere, "A name to find the job by."),
        new("batch", FieldType.Text, Places.Anywhere, "The name of a batch."),
        new("idempotencyKey", FieldType.Text, Places.Anywhere,
            "Makes retries safe: send the same key with each attempt.") { Header = ApiHeaders.IdempotencyKey },
        new("proof", FieldType.Boolean, Places.Anywhere, "Keep points along the chain, so that anyone can verify the result."),
        new("hash", FieldType.Text, Places.Anywhere, $"The function: {HashSetting.Choices}."),
        new("source", FieldType.Text, Places.Query | Places.BulkQuery,
            "What is being sent, such as a folder. Its files can safely be sent again."),
        new("path", FieldType.Text, Places.Query | Places.Json, "With a source: identifies the file, together with its content."),
        new("run", FieldType.Text, Places.Query | Places.BulkQuery, "With a batch: the run that POST /senders has begun."),
        new("secret", FieldType.Boolean, Places.BulkQuery, "Show the results only to requests with the batch's key.")
        {
            IsHidden = true,
        },
    ];

    private static readonly FrozenDictionary<string, int> Indexes =
        All.Index().ToFrozenDictionary(entry => entry.Item.Name, entry => entry.Index, StringComparer.Ordinal);

    public static FieldNames FormNames { get; } = new([.. In(Places.Form).Select(known => known.Name)]);

    public static FieldNames JsonNames { get; } = new([.. In(Places.Json).Select(known => known.Name)]);

    public string Name => name;

    public byte[] Utf8Name { get; } = Encoding.UTF8.GetBytes(name);

    public FieldType Type => type;

    public string Description => description;

    /// <summary>Whether the field holds the job's data or its digest.</summary>
    public bool IsData { get; private init; }

    public bool IsRequired { get; private init; }

    /// <summary>Whether <c>/openapi.json</c> omits it.</summary>
    public bool IsHidden { get; private init; }

    /// <summary>The header that takes the place of its query parameter, if any.</summary>
    public string? Header { get; private init; }

    public static IEnumerable<JobField> In(Places place) => All.Where(field => field.IsIn(place));

    /// <summary>Endpoint metadata: the query parameters that an enqueue accepts.</summary>
    public static FieldNames ParametersOf(Places query) =>
        new([.. In(query).Where(field => field.Header is null).Select(field => field.Name)]);

    /// <param name="name">The canonical spelling.</param>
    /// <returns>The position in <see cref="All"/>.</returns>
    public static int IndexOf(string name) => Indexes[name];

    /// <param name="name">The canonical spelling.</param>
    public static JobField Named(string name) => All[IndexOf(name)];

    public bool IsIn(Places place) => (places & place) != Places.None;
}
