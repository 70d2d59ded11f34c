using JobNode.Api.Config;
using JobNode.Api.Endpoints;
using JobNode.Api.Status;
using JobNode.Client.Api;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.OpenApi;

namespace JobNode.Api;

/// <summary>Keeps the type names and the argument order of generated clients, so that such programs still compile.</summary>
internal static class GeneratedClients
{
    /// <summary>An <c>x-position</c> that sorts after the form fields, which NSwag numbers from 100.</summary>
    private const int PositionAfterData = 1000;

    public static void KeepCompatible(OpenApiOptions options)
    {
        options.CreateSchemaReferenceId = json => json.Type switch
        {
            Type type when type == typeof(JobHistoryEntry) => "PastStep",
            Type type when type == typeof(EnrollmentView) => "AdmissionView",
            Type type when type == typeof(EventHistoryView) => "PastDay",
            Type type when type == typeof(ClusterHealth) => null,
            _ => OpenApiOptions.CreateDefaultSchemaReferenceId(json),
        };
        options.AddSchemaTransformer((schema, context, _) =>
        {
            // Generated clients have the health as a string, which an enumeration would not convert to.
            if (context.JsonTypeInfo.Type == typeof(ClusterHealth))
            {
                schema.Type = JsonSchemaType.String;
                schema.Enum = null;
            }

            return Task.CompletedTask;
        });
        options.AddOperationTransformer((operation, context, _) =>
        {
            if (context.Description.RelativePath == "enqueue")
            {
                MoveNewerParametersAfterData(operation);
            }

            return Task.CompletedTask;
        });
    }

    /// <summary>
    /// Orders the parameters that follow the idempotency key after the form's data. Programs written for older generated clients
    /// pass the data as the argument right after that key.
    /// </summary>
    private static void MoveNewerParametersAfterData(OpenApiOperation enqueue)
    {
        IEnumerable<OpenApiParameter> newer = enqueue.Parameters!.Cast<OpenApiParameter>()
            .SkipWhile(parameter => parameter.Name != ApiHeaders.IdempotencyKey)
            .Skip(1);
        foreach ((int index, OpenApiParameter parameter) in newer.Index())
        {
            parameter.Extensions =
                new Dictionary<string, IOpenApiExtension> { ["x-position"] = new JsonNodeExtension(PositionAfterData + index) };
        }
    }
}
