// Needed for clusters with a node of version 0.13 or older.
using JobNode.Api;
using JobNode.Api.Legacy;
using JobNode.Cli.Http;

namespace JobNode.Cli.Legacy;

/// <summary>Recognizes a node that is too old for a request.</summary>
internal static class LegacyNodes
{
    private const string ParameterInvalid = "/problems/parameter-invalid";

    extension(CliException failure)
    {
        /// <summary>Whether the node does not know the route or one of the parameters.</summary>
        public bool IsUnsupported =>
            failure.Problem?.Type is ParameterInvalid or "/problems/method-not-allowed" or "/problems/path-unknown";

        /// <summary>Whether this node or a voter is too old for the request.</summary>
        public bool NeedsUpgrade => failure.IsUnsupported || failure.Problem?.Type == "/problems/node-outdated";
    }

    /// <summary>Returns null unless the problem is an unknown parameter, which the CLI never sends to a current node.</summary>
    public static string? Explain(ProblemView problem, string node) => problem.Type != ParameterInvalid ? null
        : $"{node} runs an earlier version of jobnode, which does not support this: upgrade it. ({problem.Detail})";

    /// <summary>Before the event history, <c>GET /events</c> was a stream that never ends.</summary>
    public static void RejectEventStream(HttpResponseMessage response, Uri node)
    {
        if (response.Content.Headers.ContentType?.MediaType == LegacyEndpoints.EventStream)
        {
            throw new CliException(
                $"{NodeAddress.NameOf(node)} runs an earlier version of jobnode, which has no event history. Try another node.");
        }
    }

    /// <summary>A node that predates leases ignores the parameter, and hands the result over for good.</summary>
    public static void RequireLease(PulledJob job, string node, string retryHint)
    {
        if (job.Deliveries is null)
        {
            throw new CliException(
                $"{node} runs an earlier version of jobnode, which does not support leases: upgrade it. {retryHint}");
        }
    }
}
