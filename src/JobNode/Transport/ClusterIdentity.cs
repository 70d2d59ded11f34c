using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Transport;

/// <summary>
/// Tells this node's cluster from others that may have taken over its addresses. The cluster ID is the ID of the node that
/// bootstrapped it. A voter persists it in its journal; a worker adopts it from its first leader and keeps it in memory.
/// </summary>
internal sealed class ClusterIdentity
{
    /// <summary>Describes a node of another cluster, for <see cref="PeerAuthFailures"/>.</summary>
    public static string ForeignReason =>
        "a node of another cluster runs there now. Keep the data of both, and see "
        + $"{Manual.Link("docs/recovery.md#two-clusters")}.";

    /// <summary>Ends the ID of a cluster that <c>jobnode restore</c> or <c>jobnode recover</c> has created.</summary>
    public const string RestoredSuffix = "-restored";

    private volatile string _id = "";

    /// <summary>The cluster ID; empty if it is unknown.</summary>
    public string Id => _id;

    /// <summary>Whether an operator has created this cluster to replace another one.</summary>
    public bool IsRestored => IsRestoredId(Id);

    public static bool IsRestoredId(string id) => id.EndsWith(RestoredSuffix, StringComparison.Ordinal);

    /// <summary>
    /// Returns the cluster ID of the node that sent a reply; empty if unknown. A node reports none until its log is open. But one
    /// that took part in the bootstrap lists the IDs of the founding nodes, and the first of those is the cluster ID.
    /// </summary>
    public static string IdOf(GreetReply node) =>
        node.ClusterId.Length > 0 ? node.ClusterId : node.BootstrapIds.FirstOrDefault("");

    public bool IsForeign(string id) => id.Length > 0 && Id is { Length: > 0 } own && id != own;

    public bool IsForeign(GreetReply node) => IsForeign(IdOf(node));

    /// <summary>
    /// Whether a request comes from another cluster. Code that serves peers as the leader must check this even after
    /// <see cref="CheckAsync"/>: a request may pass that while this node has no cluster ID, and be served once it leads a new
    /// cluster.
    /// </summary>
    public bool IsForeign(HttpRequest request) => IsForeign(request.Headers[ClusterHeaders.ClusterId].ToString());

    /// <summary>Sets the ID that the journal holds, if any. It overrides an adopted one.</summary>
    public void SetPersisted(string id)
    {
        if (id.Length > 0)
        {
            _id = id;
        }
    }

    /// <summary>Binds this node to the leader's cluster, unless it already has one.</summary>
    public void Adopt(GreetReply leader) => Interlocked.CompareExchange(ref _id, IdOf(leader), "");

    /// <summary>Cluster port middleware that rejects requests from other clusters. A greeting passes, so that the caller can
    /// find out why.</summary>
    public Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Allowed?.Audience == Audience.NodeOfAnyCluster || !IsForeign(http.Request))
        {
            return next(http);
        }

        // On this status, a forwarding node looks for its leader again.
        http.Response.StatusCode = StatusCodes.Status421MisdirectedRequest;
        return Task.CompletedTask;
    }

    /// <summary>Adds the cluster ID to every request sent through <paramref name="inner"/>.</summary>
    public HttpMessageHandler CreateHandler(HttpMessageHandler inner) => new Handler(this, inner);

    private sealed class Handler(ClusterIdentity identity, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (identity.Id is { Length: > 0 } id && !request.Headers.Contains(ClusterHeaders.ClusterId))
            {
                request.Headers.TryAddWithoutValidation(ClusterHeaders.ClusterId, id);
            }

            return base.SendAsync(request, cancellationToken);
        }
    }
}
