using JobNode.Api.Endpoints;
using JobNode.Settings;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.OpenApi;

namespace JobNode.Api;

/// <summary>Adds to <c>/openapi.json</c> what generated clients need but the endpoint signatures do not express.</summary>
internal static class ApiDescription
{
    /// <summary>Lets clients send JSON or NDJSON with any Content-Type.</summary>
    public const string AnyMediaType = "*/*";

    private const string SecuritySchemeId = "token";

    /// <summary>An <c>x-position</c> that sorts after the form fields, which NSwag numbers from 100.</summary>
    private const int PositionAfterData = 1000;

    private static readonly int[] _errorStatuses = [400, 401, 403, 404, 409, 413, 415, 422, 429, 500, 501, 503, 507];

    /// <summary>Parameter types and descriptions. A leading exclamation mark means required.</summary>
    private static readonly Dictionary<string, (JsonSchemaType Type, string Text)> _parameters = new()
    {
        ["iterations"] = (JsonSchemaType.String, "! How many times to apply the function, such as 1000, 5M or 1e9."),
        ["hash"] = (JsonSchemaType.String, $"The function: {HashSetting.Choices}."),
        ["priority"] = (JsonSchemaType.Integer, "0 (the default) to 9; higher runs first."),
        ["name"] = (JsonSchemaType.String, "A name to find the job by."),
        ["batch"] = (JsonSchemaType.String, "The name of a batch."),
        ["source"] = (JsonSchemaType.String, "What is being sent, such as a folder. Its files can safely be sent again."),
        ["path"] = (JsonSchemaType.String, "With a source: identifies the file, together with its content."),
        ["files"] = (JsonSchemaType.Integer, "How many jobs the sender has for the batch."),
        ["top"] = (JsonSchemaType.Integer, "! Maximum number of results, from 1 to 4096."),
        ["order"] = (JsonSchemaType.String, "oldest (the default) or newest. Job lists also accept last-sent and first-sent."),
        ["state"] = (JsonSchemaType.String, "pending, running, paused, completed, pulled or cancelled; all by default."),
        ["client"] = (JsonSchemaType.String, "A client's token name or address."),
        ["dryRun"] = (JsonSchemaType.Boolean, "Count the matching jobs without changing them."),
        ["dryRunId"] = (JsonSchemaType.String, "From the response to a dry run: change only the jobs that it counted."),
        ["allClients"] = (JsonSchemaType.Boolean, "Include the jobs of other clients."),
        ["id"] = (JsonSchemaType.String, "Up to 100 job IDs, separated by commas."),
        ["search"] = (JsonSchemaType.String, "A substring of the job's name."),
        ["limit"] = (JsonSchemaType.Integer, "Page size: for jobs up to 1000 (default 100), for results 4096 (default 1000)."),
        ["cursor"] = (JsonSchemaType.String, "The nextCursor of the previous page."),
        ["wait"] = (JsonSchemaType.String, "How long to wait for a result (long polling), such as 30s; up to five minutes."),
        ["lease"] = (JsonSchemaType.String, "How long before results are redelivered, or a sender counts as stopped: 1s to 12h."),
        ["proof"] = (JsonSchemaType.Boolean, "Keep checkpoints, so that anyone can verify the result."),
        ["leave"] = (JsonSchemaType.Boolean, "Also remove the node from the voters."),
        ["to"] = (JsonSchemaType.String, "ID or address of the new leader."),
        [JobEndpoints.KeyHeader] = (JsonSchemaType.String, "Makes retries safe: send the same key with each attempt."),
    };

    /// <summary>Declares the problem responses that any endpoint may return.</summary>
    public static void ProducesProblems(this IEndpointConventionBuilder endpoints) => endpoints.WithMetadata([.. _errorStatuses
        .Select(status => new ProducesResponseTypeMetadata(status, typeof(ProblemView), ["application/problem+json"]))]);

    public static void Configure(OpenApiOptions options)
    {
        // Client generators support 3.0 more widely than 3.1.
        options.OpenApiVersion = OpenApiSpecVersion.OpenApi3_0;
        options.AddOperationTransformer((operation, context, _) =>
        {
            TransformOperation(operation, context.Description.RelativePath ?? "", context.Description.HttpMethod ?? "");
            return Task.CompletedTask;
        });
        options.AddDocumentTransformer((document, _, _) =>
        {
            document.Info.Title = "jobnode";
            document.Components ??= new OpenApiComponents();
            document.Components.SecuritySchemes = new Dictionary<string, IOpenApiSecurityScheme>
            {
                [SecuritySchemeId] = new OpenApiSecurityScheme
                {
                    Type = SecuritySchemeType.Http,
                    Scheme = "bearer",
                    Description = "Required only if the node runs with --api-token-file.",
                },
            };
            document.Security = [new() { [new OpenApiSecuritySchemeReference(SecuritySchemeId, document)] = [] }, []];
            return Task.CompletedTask;
        });
    }

    private static void TransformOperation(OpenApiOperation operation, string path, string method)
    {
        // Operation IDs must be unique, because generators derive method names from them.
        operation.OperationId += path == "enqueue" && method == "POST" ? "WithPost" : "";
        foreach (OpenApiParameter parameter in operation.Parameters?.OfType<OpenApiParameter>() ?? [])
        {
            if (_parameters.TryGetValue(parameter.Name!, out (JsonSchemaType Type, string Text) known)
                && parameter.In != ParameterLocation.Path)
            {
                parameter.Required = known.Text[0] == '!' && path != "jobs";
                parameter.Description = known.Text.TrimStart('!', ' ');
                parameter.Schema = new OpenApiSchema { Type = known.Type };
            }
        }

        var binary = new OpenApiSchema { Type = JsonSchemaType.String, Format = "binary" };
        if (path == "enqueue")
        {
            // NSwag clients generated from older versions take the data as their last argument, so newer parameters must follow
            // it.
            foreach ((int index, string name) in ((string[])["proof", "hash", "source", "path"]).Index())
            {
                var position = new JsonNodeExtension(PositionAfterData + index);
                ((OpenApiParameter)operation.Parameters!.First(parameter => parameter.Name == name)).Extensions =
                    new Dictionary<string, IOpenApiExtension> { ["x-position"] = position };
            }

            operation.RequestBody = new OpenApiRequestBody
            {
                Description = "The data to hash, as the raw body or as a file in a form.",
                Required = true,
                Content = new Dictionary<string, OpenApiMediaType>
                {
                    ["application/octet-stream"] = new() { Schema = binary },
                    ["multipart/form-data"] = new()
                    {
                        Schema = new OpenApiSchema
                        {
                            Type = JsonSchemaType.Object,
                            Properties = new Dictionary<string, IOpenApiSchema> { ["data"] = binary },
                        },
                    },
                },
            };
        }
        else if (path == "ack")
        {
            operation.RequestBody!.Content!.Remove(AnyMediaType);
        }
        else if (path == "jobs" && method == "POST")
        {
            operation.RequestBody!.Content!.Remove(AnyMediaType);
            operation.RequestBody.Content["multipart/form-data"] = new()
            {
                Schema = new OpenApiSchema { Type = JsonSchemaType.Object, AdditionalProperties = binary },
            };
        }
    }
}
