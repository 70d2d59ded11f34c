using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Extensions.DependencyInjection;

namespace JobNode.Tests.Membership;

public sealed class LivenessTrackerTests
{
    [Fact]
    public async Task A_new_leader_reports_its_own_protocol_before_it_has_connected_to_itself()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await Wait.UntilAsync(() => cluster.Get<ClusterView>(0).Report is not null, "it has a report");
        var last = new Report(cluster.Get<ClusterView>(0).Report);
        last.Members[0].Protocol = LogProtocol.Oldest;
        using var tracker = ActivatorUtilities.CreateInstance<LivenessTracker>(cluster.Get<IServiceProvider>(0));

        tracker.ExpectVoters(last);

        Assert.Equal(LogProtocol.Current, Assert.Single(tracker.Nodes).Member.Protocol);
    }
}
