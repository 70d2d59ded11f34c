using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Http;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>A node of a <see cref="BareCluster"/>.</summary>
internal sealed class BareNode(BareCluster cluster, IServiceProvider services)
{
    public IRaftHttpCluster Raft { get; } = services.GetRequiredService<IRaftHttpCluster>();

    public IPersistentState Log { get; } = services.GetRequiredService<IPersistentState>();

    public IClusterConfigurationStorage<UriEndPoint> Storage { get; } =
        services.GetRequiredService<IClusterConfigurationStorage<UriEndPoint>>();

    public IReadOnlyCollection<IRaftClusterMember> Members => ((IRaftCluster)Raft).Members;

    /// <summary>Returns the member through which this node sends messages to another.</summary>
    public IRaftClusterMember To(int node) =>
        Members.Single(member => ((UriEndPoint)member.EndPoint).Uri == cluster.AddressOf(node));

    /// <summary>Leaves standby, so that this node stands for election when its timeout expires.</summary>
    public async Task CampaignAsync() => Assert.True(await Raft.RevertToNormalModeAsync());

    /// <returns>A token that is canceled when this node stops leading.</returns>
    public async Task<CancellationToken> LeadAsync()
    {
        await CampaignAsync();
        return await Raft.WaitForLeadershipAsync();
    }

    /// <summary>Sends another node the first entries of a log, as a leader would. Without entries, it is a heartbeat.</summary>
    public Task SendEntriesAsync(int node, IRaftLogEntry[] entries, long term = 1, long commitIndex = 0) =>
        To(node).AppendEntriesAsync<IRaftLogEntry, IRaftLogEntry[]>(
            term, entries, prevLogIndex: 0, prevLogTerm: 0, commitIndex, CancellationToken.None);

    /// <summary>Computes the node's options again, and notifies DotNext of the change.</summary>
    public void ReloadOptions() => ((IConfigurationRoot)services.GetRequiredService<IConfiguration>()).Reload();
}
