using System.Net;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Queues;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Cli.Http;

/// <summary>Gives a failed request its exit code, and a message that says what to do.</summary>
internal static class ApiErrors
{
    /// <summary>The CLI never sends an invalid parameter to a node of its own version.</summary>
    private const string ParameterInvalid = "/problems/parameter-invalid";

    /// <summary>Whether the node does not know the route or one of the parameters.</summary>
    public static bool IsUnsupported(CliException failure) =>
        failure.Problem?.Type is ParameterInvalid or "/problems/method-not-allowed" or "/problems/path-unknown";

    /// <exception cref="CliException">A running node is too old for this CLI.</exception>
    public static void ThrowIfTooOld(ClusterStatus status)
    {
        foreach ((string address, string version) in status.Nodes.Where(node => node.Alive)
            .Select(node => (node.ApiAddress ?? node.Address, node.Version))
            .Prepend((status.Node.ApiAddress, status.Node.Version)))
        {
            if (Upgrades.IsTooOld(version))
            {
                throw new CliException($"{address} is too old: {Upgrades.DescribeOld(version)}");
            }
        }
    }

    /// <param name="node">The node that did not answer.</param>
    /// <param name="describe">Gets its name.</param>
    public static CliException OfSilence(Uri node, Func<string, string> describe) =>
        new(ExitCode.Unreachable, describe(NodeAddress.NameOf(node))) { Node = NodeAddress.NameOf(node) };

    public static CliException OfNetwork(Uri node, HttpRequestException error)
    {
        string name = NodeAddress.NameOf(node);
        string silence = $"no answer from {name}: {(error.InnerException ?? error).Message.TrimEnd('.')}.";
        return new CliException(ExitCode.Unreachable, (error.HttpRequestError, node.Scheme == Uri.UriSchemeHttps) switch
        {
            _ when error.InnerException is PeerRejectedException rejection => $"cannot trust {name}: {rejection.Message}",
            (HttpRequestError.SecureConnectionError, _) =>
                $"the TLS handshake with {name} failed. If the node has no --api-cert, use --node http://{node.Authority}. "
                + $"Otherwise, check that this is its API port ({HostPort.DefaultApiPort} by default).",
            (HttpRequestError.ConnectionError or HttpRequestError.NameResolutionError, true) =>
                $"{silence} Choose another node with --node.",
            (_, true) => $"{silence} Check that this is the node's API port, or choose another node with --node.",
            (HttpRequestError.ResponseEnded or HttpRequestError.InvalidResponse, _) =>
                $"{name} closed the connection without an answer. If it has an --api-cert, use --node https://{node.Authority}, "
                + "with --ca FILE for your own CA. Otherwise, try again, or choose another node.",
            _ => $"{silence} Start a node with 'jobnode serve', or choose another with --node (https://HOST:PORT for HTTPS).",
        })
        {
            Node = name,
        };
    }

    /// <summary>For the answer of a Mac's AirPlay Receiver, which has the default port. Null for any other.</summary>
    public static CliException? FindAirPlay(Uri node, HttpResponseMessage response) =>
        response.Headers.Server.Any(server => server.Product?.Name == "AirTunes")
            ? OfSilence(node, name => $"{name} is the AirPlay Receiver of macOS. Start a node with 'jobnode serve --listen "
                + "127.0.0.1:5100', and add --node 127.0.0.1:5100 here.")
            : null;

    public static CliException OfResponse(Uri node, HttpStatusCode status, string json, TimeSpan? retryAfter = null)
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
            : problem.Type == "/problems/job-id-invalid" ? $"that is not a job ID. {ShortIds.Advice}"
            : problem.Type == ParameterInvalid
                ? $"{name} runs an earlier version of jobnode, which does not support this: upgrade it. ({problem.Detail})"
            : $"{problem.Title}: {problem.Detail}";
        return new CliException(status == HttpStatusCode.ServiceUnavailable ? ExitCode.NoLeader : ExitCode.Failed, message)
        {
            Problem = problem,
            Status = (int)status,
            Node = name,
            RetryAfter = status is HttpStatusCode.TooManyRequests or HttpStatusCode.ServiceUnavailable ? retryAfter : null,
        };
    }
}
