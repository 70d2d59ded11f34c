using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>
/// Tells this node's cluster from others, which may have got its addresses. A cluster is identified by its history (<see
/// cref="RaftLog.ClusterId"/>). A voter has that on disk. A worker takes it from its first leader, and keeps it while it runs.
/// </summary>
internal sealed class ClusterIdentity(RaftLog log, ReplicatedJobs jobs, AddressBook addresses, ClusterMonitor monitor, DataDirectory directory)
{
    /// <summary>A clause about a node of another cluster, for <see cref="PeerAuthFailures"/>.</summary>
    public const string ForeignReason = "a node of another cluster runs there now. To join that cluster instead, restart this node "
        + "with an empty --data-dir.";

    private const string GreetPath = "/jobnode.Nodes/Greet";

    private volatile string _adopted = "";

    /// <summary>Empty if unknown.</summary>
    public string Id => log.ClusterId is { Length: > 0 } clusterId ? clusterId : _adopted;

    /// <summary>Whether another node can be this one's leader. Not so for the only voter of a cluster, nor for a restored or
    /// recovered node, which is about to be one. While the log is being read, only the address book can tell.</summary>
    public bool MayFollow => !log.IsOpen ? addresses.IsVoter(directory.VoterName!.Authority)
        : log.Voters is [var only] ? only != directory.VoterName!.Authority
        : log.Voters.Count > 0 || jobs.Snapshot is not { Term: 0 };

    /// <summary>Whether this node may still join any cluster that its <c>--peers</c> lead to.</summary>
    public bool IsUnbound => log.IsOpen && Id.Length == 0 && log.Voters.Count == 0 && monitor.Report is null;

    public bool IsForeign(string id) => id.Length > 0 && Id is { Length: > 0 } own && id != own;

    public bool IsForeign(GreetReply node) => IsForeign(IdOf(node));

    /// <summary>Whether a node is known to be of this cluster. Some are neither that nor known to be foreign.</summary>
    public bool IsOwn(GreetReply node) => Id.Length > 0 && IdOf(node).Length > 0
        ? Id == IdOf(node)
        : addresses.IsVoter(VoterName.Of(node.VoterName, node.Address));

    /// <summary>Binds this node to the cluster of its leader, unless it has one.</summary>
    /// <returns>False if it has another one.</returns>
    public bool Adopt(GreetReply leader)
    {
        if (log.IsOpen && Id.Length == 0)
        {
            Interlocked.CompareExchange(ref _adopted, IdOf(leader), "");
        }

        return !IsForeign(leader);
    }

    /// <summary>Middleware of the cluster port, which refuses the calls of other clusters. They may only greet, and so find out.
    /// </summary>
    public Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Request.Path == GreetPath || !IsForeign(http.Request.Headers[ClusterNetwork.ClusterIdHeader].ToString()))
        {
            return next(http);
        }

        // A node that has forwarded a call then looks for its leader again.
        http.Response.StatusCode = StatusCodes.Status421MisdirectedRequest;
        return Task.CompletedTask;
    }

    /// <summary>Names this cluster in every request sent through <paramref name="inner"/>.</summary>
    public HttpMessageHandler CreateHandler(HttpMessageHandler inner) => new Handler(this, inner);

    /// <summary>Up to version 0.9, only the founders of a cluster say which it is.</summary>
    private static string IdOf(GreetReply node) => node.ClusterId.Length > 0 ? node.ClusterId : node.BootstrapIds.FirstOrDefault("");

    private sealed class Handler(ClusterIdentity identity, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (identity.Id is { Length: > 0 } id && !request.Headers.Contains(ClusterNetwork.ClusterIdHeader))
            {
                request.Headers.TryAddWithoutValidation(ClusterNetwork.ClusterIdHeader, id);
            }

            return base.SendAsync(request, cancellationToken);
        }
    }
}
