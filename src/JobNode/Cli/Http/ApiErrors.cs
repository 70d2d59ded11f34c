using System.Net;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Legacy;
using JobNode.Settings;

namespace JobNode.Cli.Http;

/// <summary>Gives a failed request its exit code, and a message that says what to do.</summary>
internal static class ApiErrors
{
    public static CliException OfNetwork(Uri node, HttpRequestException error)
    {
        string reason = (error.InnerException ?? error).Message.TrimEnd('.');
        string advice = reason.Contains(nameof(X509ChainStatusFlags.NotTimeValid), StringComparison.Ordinal)
            ? "The node's certificate has expired, or a clock is wrong. Replace its --api-cert; no restart is needed."
            : error.HttpRequestError == HttpRequestError.SecureConnectionError
            ? "The node's certificate must be valid for this host name. If you use your own CA, add --ca FILE."
            : node.Scheme == Uri.UriSchemeHttps
                ? "Choose another node with --node."
                : "Start a node with 'jobnode serve', or choose another with --node (https://HOST:PORT for HTTPS).";
        return new CliException(ExitCode.Unreachable, $"no answer from {NodeAddress.NameOf(node)}: {reason}. {advice}");
    }

    public static CliException OfResponse(Uri node, HttpStatusCode status, string json)
    {
        ProblemView? problem = null;
        try
        {
            problem = JsonSerializer.Deserialize(json, ApiJson.Default.ProblemView);
        }
        catch (JsonException)
        {
            // Not a jobnode response; only the status code can be reported.
        }

        string name = NodeAddress.NameOf(node);
        string message = json.Contains("HTTP/2 only endpoint", StringComparison.Ordinal)
            ? $"{name} is the port for the other nodes of the cluster. --node needs the API port ({HostPort.DefaultApiPort} by "
                + "default)."
            : problem?.Detail is null ? $"{name} returned {(int)status} without details. Is it running jobnode?"
            : LegacyNodes.Explain(problem, name) ?? $"{problem.Title}: {problem.Detail}";
        return new CliException(status == HttpStatusCode.ServiceUnavailable ? ExitCode.NoLeader : ExitCode.Failed, message)
        {
            Problem = problem,
        };
    }
}
