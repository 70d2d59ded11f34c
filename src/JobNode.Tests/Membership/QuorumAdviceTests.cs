using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;

namespace JobNode.Tests.Membership;

public sealed class QuorumAdviceTests
{
    private const string Command = "'jobnode recover --data-dir /data --yes'";

    private static readonly NodeCommands Commands = new(new NodeOptions { DataDirectory = "/data" }.StateFolders, "/data");

    [Theory]
    [InlineData("abc", "", "no_quorum")]
    [InlineData("abc", "b", "no_quorum")]
    [InlineData("abc", "bc", "quorum_lost")]
    [InlineData("abc", "xy", "no_quorum")]
    [InlineData("ab", "b", "quorum_lost")]
    [InlineData("abcde", "bcx", "no_quorum")]
    [InlineData("abcde", "bcd", "quorum_lost")]
    public void Only_empty_nodes_in_the_places_of_voters_mean_that_the_quorum_is_lost(string voters, string empty, string name)
    {
        Condition condition = AdviceOf(Voter("a", 1, 5), voters).Describe([], Empty(empty));

        Assert.Equal(name, condition.Name);
        Assert.Contains(name == "no_quorum" ? "'jobnode recover' on a: see docs/" : Command, condition.Reason);
        Assert.Equal(name == "no_quorum", condition.Reason.Contains("Only if"));
    }

    [Theory]
    [InlineData(2, 5, "a")]
    [InlineData(2, 6, "b")]
    [InlineData(3, 4, "b")]
    [InlineData(1, 9, "a")]
    public void All_survivors_choose_the_one_with_the_newest_log(long termOfB, long indexOfB, string chosen)
    {
        GreetReply[] survivors = [Voter("a", 2, 5), Voter("b", termOfB, indexOfB)];
        foreach (GreetReply self in survivors)
        {
            string reason = AdviceOf(self, "abcde").Describe([.. survivors.Except([self])], Empty("cde")).Reason;
            Assert.Contains($"' on {chosen},", reason);
            Assert.Equal(self.Address == chosen, reason.Contains(Command));
        }
    }

    [Fact]
    public void A_survivor_that_is_behind_a_halted_voter_does_not_offer_its_own_jobs()
    {
        GreetReply halted = new() { Address = "b", IsMember = true, IsHalted = true, CommitIndex = 6 };

        string reason = AdviceOf(Voter("a", 1, 5), "abc").Describe([], [halted, .. Empty("c")]).Reason;

        Assert.Contains("follow 'jobnode status' on b.", reason);
        Assert.DoesNotContain(Command, reason);
    }

    [Fact]
    public void No_remedy_is_for_the_other_kind_of_cluster()
    {
        Assert.DoesNotMatch("jobnode (init|join|invite)", $"{Remedies.ForFlags}");
        Assert.DoesNotMatch("--|jobnode certs|EC2", $"{Remedies.ForInit}");
        var desktop = new NodeOptions { DataDirectory = "data", IsEnrolled = true, ComputeOnly = true };
        Assert.EndsWith("'jobnode invite compute-only'", Remedies.Of(desktop).StartEmpty);
    }

    private static QuorumAdvice AdviceOf(GreetReply self, string voters) =>
        new(self, [.. voters.Select(address => $"{address}")], Commands, Remedies.ForFlags);

    private static GreetReply Voter(string address, long term, long index) =>
        new() { Address = address, IsMember = true, LastTerm = term, LastIndex = index };

    private static GreetReply[] Empty(string addresses) => [.. addresses.Select(name => new GreetReply { Address = $"{name}" })];
}
