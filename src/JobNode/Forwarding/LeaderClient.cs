using Grpc.Core;
using JobNode.Client.Runtime;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Forwarding;

/// <summary>The one way to reach the leader, which may be this node: finds it, and follows it across elections.</summary>
internal sealed class LeaderClient(
    LeaderDiscovery discovery,
    ClusterNetwork network,
    OwnAddresses self,
    TimeProvider time,
    [FailureClock] TimeProvider failureClock)
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(20);

    /// <summary>The leader's cluster address, or null if unknown.</summary>
    public string? Address => discovery.Current;

    public bool IsSelf => discovery.IsSelf;

    /// <summary>Waits for a leader and runs an attempt against it. If the attempt throws <see cref="LeaderLostException"/>, it is
    /// repeated against the next leader, until the token is canceled.</summary>
    public async ValueTask<T> CallAsync<T>(Func<Leader, CancellationToken, ValueTask<T>> attempt, CancellationToken token)
    {
        while (true)
        {
            string address = await discovery.FindAsync(token);
            try
            {
                return await attempt(new Leader(address, address == self.Cluster, network), token);
            }
            catch (LeaderLostException)
            {
                // Have discovery ignore a remote leader that has failed, and look for another. This node never suspects itself,
                // because its own raft state says whether it still leads.
                if (address != self.Cluster)
                {
                    discovery.Suspect(address);
                }
            }

            await Task.Delay(RetryDelay, time, token);
        }
    }

    /// <summary>Makes a best-effort RPC to a remote leader: no waiting for an election, and no retry.</summary>
    /// <returns>Null if no leader is known, this node leads, or the RPC fails or times out.</returns>
    public async Task<T?> TryCallAsync<T>(
        Func<Nodes.NodesClient, CancellationToken, AsyncUnaryCall<T>> rpc, TimeSpan timeout, CancellationToken token)
        where T : class
    {
        if (Address is not { } address || address == self.Cluster)
        {
            return null;
        }

        using var deadline = new TimeoutTokenSource(timeout, failureClock, token);
        try
        {
            return await rpc(network.ClientOf(address), deadline.Token);
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error) && !token.IsCancellationRequested)
        {
            return null;
        }
    }
}

/// <summary>The target of one attempt of <see cref="LeaderClient.CallAsync"/>.</summary>
internal readonly struct Leader(string address, bool isSelf, ClusterNetwork network)
{
    /// <summary>Its cluster address.</summary>
    public string Address => address;

    public bool IsSelf => isSelf;

    public Nodes.NodesClient Rpc => network.ClientOf(address);

    public HttpClient Http => network.Http;

    public Uri Uri => network.UriOf(address);
}
