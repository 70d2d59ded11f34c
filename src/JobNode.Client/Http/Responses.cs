using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using JobNode.Client.Api;

namespace JobNode.Client.Http;

/// <summary>Reads the bodies of responses.</summary>
internal static class Responses
{
    /// <summary>
    /// Decodes UTF-8 whatever the response says, since a proxy's error page may name a charset that .NET lacks.
    /// </summary>
    public static async Task<string> ReadTextAsync(this HttpResponseMessage response, CancellationToken cancellation) =>
        Encoding.UTF8.GetString(await response.Content.ReadAsByteArrayAsync(cancellation).ConfigureAwait(false));

    /// <exception cref="JobNodeException">The text is not JSON of this type.</exception>
    public static T Parse<T>(string json, JsonTypeInfo<T> type)
    {
        try
        {
            return JsonSerializer.Deserialize(json, type) ?? throw Failures.OfUnexpectedJson("it is null");
        }
        catch (JsonException error)
        {
            throw Failures.OfUnexpectedJson(error.Message);
        }
    }

    /// <summary>Also rejects the JSON of another program, since <c>/status</c> is a common path.</summary>
    public static StatusResponse ParseStatus(string json)
    {
        StatusResponse status = Parse(json, ClientJson.Default.StatusResponse);
        return status is { Node: not null, Nodes: not null, Queue: not null }
            ? status
            : throw Failures.OfUnexpectedJson("it is not a node's status");
    }
}
