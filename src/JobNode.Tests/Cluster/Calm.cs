using JobNode.Harness;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Cluster;

/// <summary>
/// On a busy machine, a healthy node can be silent for seconds, and its peers would take it for dead. In a calm cluster, silence
/// is never a failure. The nodes still notice a peer that is stopped, crashed or cut off, because its connections break.
/// </summary>
/// <remarks>
/// Three kinds of timers detect silence. Ours run on the failure clock (<see cref="FailureClockAttribute"/>), which is stopped.
/// Those of HTTP connections are turned off. DotNext's election timer cannot be stopped, but a follower does nothing until its
/// pre-votes are answered, so those are held back for as long as it has a leader.
/// </remarks>
internal sealed class Calm(ClusterUnderTest cluster)
{
    private const int PollMs = 20;

    private readonly StoppedClock _failureClock = new(cluster.Clock);

    public TimeProvider FailureClock => _failureClock;

    public void End() => _failureClock.Start();

    /// <summary>Adds to the hooks of a node's outgoing connections.</summary>
    public NetworkHooks Wrap(int node, NetworkHooks hooks) => hooks with
    {
        Http = inner => new PreVoteGate(this, node, hooks.Http(_failureClock.IsStopped ? RemoveTimeouts(inner) : inner)),
    };

    /// <summary>These timers of a node's HTTP handler run in real time, whichever clock the node has.</summary>
    public static HttpMessageHandler RemoveTimeouts(HttpMessageHandler handler)
    {
        var sockets = (SocketsHttpHandler)handler;
        sockets.ConnectTimeout = Timeout.InfiniteTimeSpan;
        sockets.KeepAlivePingDelay = Timeout.InfiniteTimeSpan;
        return sockets;
    }

    /// <summary>Whether an election that began before this leader won is about to depose it.</summary>
    public bool IsChallenged(int leader) => cluster
        .Inspect(node => Leads(leader, node) && cluster.Get<RaftNode>(node).Term > cluster.Get<RaftNode>(leader).Term)
        .Contains(true);

    private bool MayCampaign(int node) =>
        !_failureClock.IsStopped || !cluster.Inspect(leader => Leads(leader, node)).Contains(true);

    /// <summary>Whether one node sends heartbeats that will reach another, however late.</summary>
    private bool Leads(int leader, int follower) =>
        !cluster.Get<RaftNode>(leader).LeadershipToken.IsCancellationRequested
        && cluster.Get<VoterSet>(leader).Contains(cluster.Get<VoterSet>(follower).Self)
        && !cluster.Network.IsCut(cluster.PortOf(leader), cluster.PortOf(follower));

    private sealed class PreVoteGate(Calm calm, int node, HttpMessageHandler inner) : DelegatingHandler(inner)
    {
        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (!request.Headers.TryGetValues(RaftHeaders.Type, out var types) || !types.Contains(RaftHeaders.PreVote))
            {
                return await base.SendAsync(request, cancellationToken);
            }

            await HoldAsync(cancellationToken);
            HttpResponseMessage response;
            try
            {
                response = await base.SendAsync(request, cancellationToken);
            }
            catch (ObjectDisposedException removed)
            {
                // A real request would have been on its way, and would have lost its connection.
                throw new HttpRequestException("the voter was removed while its pre-vote was held", removed);
            }

            // Another candidate may have won meanwhile.
            await HoldAsync(cancellationToken);
            return response;
        }

        private async Task HoldAsync(CancellationToken token)
        {
            while (!calm.MayCampaign(node))
            {
                await RealTime.DelayAsync(PollMs, token);
            }
        }
    }
}
