using Google.Protobuf;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Storage.Legacy;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>Versions up to 0.16 could leave a voter with a snapshot but without the membership changes in it.</summary>
public sealed class StaleVoterTests
{
    private const int Stale = 2;

    /// <summary>Node 0 is the only other one running, and the stale voter would win an election of three.</summary>
    [Fact]
    public async Task A_stale_voter_takes_the_committed_list_before_it_can_lead_with_one_other_voter()
    {
        await using ClusterUnderTest cluster = CreateStaleCluster();
        await cluster.StartAsync(0);
        long term = cluster.Get<RaftLog>(0).Term;
        await cluster.Get<RaftNode>(0).EnterStandbyAsync(default);

        await cluster.StartAsync(Stale);

        await Wait.UntilAsync(() => cluster.Get<VoterSet>(Stale).Count == 5, "it knows all five voters");
        await cluster.UntilCampaignedAsync(candidate: Stale, voter: 0, elections: 3);
        Assert.All(cluster.Running, node => Assert.InRange(cluster.Get<RaftLog>(node).Term, 0, term));
    }

    [Fact]
    public async Task A_stale_voter_takes_the_committed_list_from_its_leader_and_keeps_it()
    {
        await using ClusterUnderTest cluster = CreateStaleCluster();
        await Task.WhenAll(((int[])[0, 1, 3, 4]).Select(cluster.StartAsync));
        await cluster.WaitForLeaderAsync();

        await cluster.StartAsync(Stale);

        await Wait.UntilAsync(() => cluster.Get<VoterSet>(Stale).Count == 5, "it knows all five voters");
        await cluster.UntilOneConfigurationAsync(0, 1, 2, 3, 4);
        Assert.Equal(17, (await cluster.PullAsync(Stale, 100)).Count);
        await cluster.CrashAsync(Stale);
        using var directory = new DataDirectory(cluster.OptionsOf(Stale).DataDirectory);
        directory.ReadVoters();
        Assert.Equal(cluster.Get<VoterSet>(0).Names, directory.Voters.Names);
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

        await cluster.UntilRejoinedAsync(Stale, voters: [0, 1, 2]);
        Assert.Single(SetAsideData.List(cluster.OptionsOf(Stale).DataDirectory));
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
        await Wait.UntilAsync(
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

        StateCheck.Compare(voters);

        Assert.Equal([ofLeader, ofFollower, ""], voters.Select(voter => voter.Divergence));
    }

    /// <summary>The data of five voters of 0.16, with 17 results. The stale one has the list of the first three, because a sync
    /// failed while it received a snapshot.</summary>
    private static ClusterUnderTest CreateStaleCluster()
    {
        var cluster = new ClusterUnderTest(5);
        FormatSamples.Unpack("0.16-stale-voter", Path.GetDirectoryName(cluster.OptionsOf(0).DataDirectory)!);
        return cluster;
    }

    private static Member VoterWith(long version, string names, long appliedIndex) => new()
    {
        IsVoter = true,
        AppliedIndex = appliedIndex,
        Configuration = ByteString.CopyFrom(
            new VoterConfiguration(version, names.Select(name => VoterName.Of($"{name}"))).Bytes.Span),
    };
}
