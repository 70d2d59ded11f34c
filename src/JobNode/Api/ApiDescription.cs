using JobNode.Api.Endpoints;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.OpenApi;

namespace JobNode.Api;

/// <summary>Adds to <c>/openapi.json</c> what the signatures of the endpoints do not say. Generated clients need it.</summary>
internal static class ApiDescription
{
    /// <summary>Clients need not say that they send lines of JSON.</summary>
    public const string AnyMediaType = "*/*";

    private const string SecuritySchemeId = "token";

    /// <summary>NSwag gives the fields of a form places from 100 on.</summary>
    private const int PositionAfterData = 1000;

    private static readonly int[] _errorStatuses = [400, 401, 403, 404, 409, 413, 415, 422, 429, 500, 501, 503, 507];

    /// <summary>What each parameter means. Those with an exclamation mark are required.</summary>
    private static readonly Dictionary<string, (JsonSchemaType Type, string Text)> _parameters = new()
    {
        ["iterations"] = (JsonSchemaType.String, "! How many times to apply SHA-512, such as 1000, 5M or 1e9."),
        ["priority"] = (JsonSchemaType.Integer, "0 (the default) to 9; higher goes first."),
        ["name"] = (JsonSchemaType.String, "A name to find the job by."),
        ["batch"] = (JsonSchemaType.String, "The name of a batch."),
        ["top"] = (JsonSchemaType.Integer, "! The most results to take, from 1 to 4096."),
        ["order"] = (JsonSchemaType.String, "oldest (the default) or newest. Lists of jobs also know last-sent and first-sent."),
        ["state"] = (JsonSchemaType.String, "pending, running, paused, completed, pulled or cancelled; all by default."),
        ["client"] = (JsonSchemaType.String, "The name of a client's token, or its address."),
        ["dryRun"] = (JsonSchemaType.Boolean, "Whether to only count the jobs."),
        ["search"] = (JsonSchemaType.String, "A part of the job's name."),
        ["limit"] = (JsonSchemaType.Integer, "The most jobs on a page, from 1 to 1000; 100 by default."),
        ["cursor"] = (JsonSchemaType.String, "The nextCursor of the previous page."),
        ["wait"] = (JsonSchemaType.String, "How long to wait until there is a result, such as 30s; up to five minutes."),
        ["lease"] = (JsonSchemaType.String, "How long to hold the results until they are acknowledged, from 1s to 12h."),
        ["proof"] = (JsonSchemaType.Boolean, "Whether to keep checkpoints, with which anyone can check the result."),
        ["leave"] = (JsonSchemaType.Boolean, "Whether the node also gives up its vote."),
        ["to"] = (JsonSchemaType.String, "The next leader: its id or address."),
        [JobEndpoints.KeyHeader] = (JsonSchemaType.String, "Makes it safe to repeat the call: send the same key again."),
    };

    /// <summary>Every call may answer with a problem.</summary>
    public static void ProducesProblems(this IEndpointConventionBuilder endpoints) => endpoints.WithMetadata([.. _errorStatuses
        .Select(status => new ProducesResponseTypeMetadata(status, typeof(ProblemView), ["application/problem+json"]))]);

    public static void Configure(OpenApiOptions options)
    {
        // More generators understand it than 3.1.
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
                    Description = "Only needed if the node has an --api-token-file.",
                },
            };
            document.Security = [new() { [new OpenApiSecuritySchemeReference(SecuritySchemeId, document)] = [] }, []];
            return Task.CompletedTask;
        });
    }

    private static void TransformOperation(OpenApiOperation operation, string path, string method)
    {
        // An id must be unique, and generators make the names of methods from it.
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
            // Clients that NSwag generated from earlier versions have the data last. Newer parameters must follow it.
            ((OpenApiParameter)operation.Parameters!.First(parameter => parameter.Name == "proof")).Extensions =
                new Dictionary<string, IOpenApiExtension> { ["x-position"] = new JsonNodeExtension(PositionAfterData) };
            operation.RequestBody = new OpenApiRequestBody
            {
                Description = "The data, as it is or as the file in a form.",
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
