using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft.DotNext;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Support.TestStatus;

namespace JobNode.Tests.Membership;

public sealed class LeadershipTransferTests
{
    [Fact]
    public async Task A_transfer_elects_another_voter_or_the_requested_one()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        for (int round = 0; round < 6; round++)
        {
            await cluster.UntilHealthyAsync();
            int before = await cluster.WaitForLeaderAsync();
            string? target = round < 3 ? null : cluster.OptionsOf((before + 1) % 3).Listen.ToString();
            long term = cluster.Get<RaftNode>(before).Term;

            string detail = (await cluster.Http.PostAsync(
                cluster.Api(round % 3, target is null ? "/transfer" : $"/transfer?to={target}"), null)).Read(ApiJson.Default.Done)
                .Detail;

            int after = await cluster.WaitForLeaderAsync();
            string Announce(int node) => $"{cluster.OptionsOf(node % 3).Listen} is the leader now.";
            string[] allowed = target is null ? [Announce(before + 1), Announce(before + 2)] : [Announce(before + 1)];
            Assert.Contains(detail, allowed);

            // A second candidate may depose the winner, and any voter may win the election that follows.
            bool wasContested = cluster.Get<RaftNode>(after).Term > term + 1;
            Assert.True(wasContested || detail == Announce(after), detail);
        }
    }

    [Theory]
    [InlineData("leader well full", "c")]
    [InlineData("leader slow well", "b")]
    [InlineData("leader slow full", "")]
    [InlineData("full well well", "")]
    [InlineData("leader slow well worker:full unreachable:full", "b")]
    public void A_voter_whose_disk_is_full_or_slow_does_not_lead_next_if_there_is_another(string nodes, string unfit) =>
        Assert.Equal(unfit, string.Join(' ', LeadershipTransfer.FindUnfit(
            nodes.Split(' ').Select((node, number) => new NodeInfo(
                new Member
                {
                    Address = $"{(char)('a' + number)}",
                    IsVoter = !node.StartsWith("worker", StringComparison.Ordinal),
                    DiskLow = node.EndsWith("full", StringComparison.Ordinal),
                    WriteSeconds = node == "slow" ? 0.5 : 0.001,
                },
                TimeSpan.FromSeconds(node.StartsWith("unreachable", StringComparison.Ordinal) ? 9 : 0))),
            leader: "a")));

    [Fact]
    public void A_transfer_that_cannot_succeed_says_why()
    {
        Assert.Equal("This is the only voter, so no other node can lead.", ClusterEndpoints.FindTransferBlocker([]));
        Assert.Null(ClusterEndpoints.FindTransferBlocker([Unreachable("b"), Node("c")]));
        Assert.Equal(
            "No other node can lead: b is unreachable, c is shutting down.",
            ClusterEndpoints.FindTransferBlocker([Unreachable("b"), Node("c") with { Draining = true }]));
        Assert.Equal("No other node can lead: d is not a voter.", ClusterEndpoints.FindTransferBlocker([Node("d", "worker")]));
    }
}
