using Google.Protobuf;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Membership;

/// <summary>Versions up to 0.16 could leave a voter with a snapshot but without the membership changes in it.</summary>
public sealed class StaleVoterTests
{
    private const int Stale = 2;

    [Fact]
    public async Task A_stale_voter_takes_the_committed_list_and_forms_no_quorum_with_one_other_voter()
    {
        MembershipChange growth = MembershipChange.All["snapshot"]();
        await using ClusterUnderTest cluster = growth.CreateCluster();
        await growth.PrepareAsync(cluster);
        string list = Path.Combine(cluster.OptionsOf(Stale).DataDirectory, "voters");
        byte[] three = await File.ReadAllBytesAsync(list);
        await cluster.StartAsync(Stale);
        await cluster.UntilOneConfigurationAsync(growth.Voters);
        await cluster.AssertConvergedAsync();
        VoterConfiguration five = cluster.Get<VoterSet>(0).Configuration;

        // It returns as a follower.
        await cluster.StopAsync(Stale);
        await File.WriteAllBytesAsync(list, three);
        await cluster.StartAsync(Stale);
        await UntilRepairedAsync();

        // It returns with the newest log, and only a voter that it knows is running. It would win an election of three.
        await cluster.AssertConvergedAsync();
        await Task.WhenAll(growth.Voters.Select(cluster.StopAsync));
        await File.WriteAllBytesAsync(list, three);
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(Stale));
        long term = cluster.Running.Max(node => cluster.Get<RaftLog>(node).Term);
        await UntilRepairedAsync();
        await cluster.UntilCampaignedAsync(candidate: Stale, voter: 0, elections: 2);
        Assert.All(cluster.Running, node => Assert.InRange(cluster.Get<RaftLog>(node).Term, 0, term));

        async Task UntilRepairedAsync()
        {
            await ClusterUnderTest.UntilAsync(() => cluster.Get<VoterSet>(Stale).Count == 5, "it knows all five voters");
            Assert.Equal(five.Bytes.ToArray(), (await File.ReadAllBytesAsync(list))[..five.Bytes.Length]);
        }
    }

    [Fact]
    public async Task A_voter_whose_list_is_missing_after_a_snapshot_does_not_fall_back_to_the_bootstrap_members()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.UseSmallLogs();
        await cluster.StartAsync();
        await cluster.UntilOneConfigurationAsync(0, 1, 2);
        await cluster.EnqueueAsync(0);
        await cluster.CompactAsync();
        await cluster.StopAsync(Stale);
        File.Delete(Path.Combine(cluster.OptionsOf(Stale).DataDirectory, "voters"));

        await cluster.StartAsync(Stale);

        await ClusterUnderTest.UntilAsync(() => cluster.Get<NodeLifetime>(Stale).WillArchiveLog, "it restarts as a new node");
        Assert.True(cluster.Get<VoterSet>(Stale).IsEmpty);
    }

    [Fact]
    public async Task A_list_that_differs_and_cannot_be_repaired_is_reported()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int odd = (await cluster.WaitForLeaderAsync() + 1) % 3;
        var directory = cluster.Get<DataDirectory>(odd);
        await cluster.Get<LeadershipTransfer>(odd).StandByAsync();

        directory.WriteVoters(new(directory.Voters.Version, [.. directory.Voters.Uris, VoterName.Of("0123456789abcdef")]));

        string finding = $"The list of voters on {cluster.OptionsOf(odd).Listen} is not the cluster's. On ";
        await ClusterUnderTest.UntilAsync(
            async () => $"{(await cluster.StatusAsync(odd)).Verdict}".Contains(finding, StringComparison.Ordinal),
            () => $"the status reports it\n{cluster.Describe()}");
    }

    [Theory]
    [InlineData(5, "abc", 9, "", "")] // It lags.
    [InlineData(5, "abc", 10, "", "voters")]
    [InlineData(10, "abcd", 30, "", "")]
    [InlineData(10, "abce", 30, "", "voters")]
    [InlineData(20, "abd", 30, "voters", "")]
    [InlineData(31, "abd", 31, "", "")] // The leader's heartbeat is older.
    public void A_voter_differs_if_it_has_applied_a_change_that_its_list_lacks(
        long version, string names, long appliedIndex, string ofLeader, string ofFollower)
    {
        Member leader = VoterWith(10, "abcd", appliedIndex: 30);
        leader.IsLeader = true;
        Member[] voters = [leader, VoterWith(version, names, appliedIndex), new() { IsVoter = true, Version = "0.16.0" }];

        DigestCheck.Compare(voters);

        Assert.Equal([ofLeader, ofFollower, ""], voters.Select(voter => voter.Divergence));
    }

    private static Member VoterWith(long version, string names, long appliedIndex) => new()
    {
        IsVoter = true,
        AppliedIndex = appliedIndex,
        Configuration = ByteString.CopyFrom(
            new VoterConfiguration(version, names.Select(name => VoterName.Of($"{name}"))).Bytes.Span),
    };
}
