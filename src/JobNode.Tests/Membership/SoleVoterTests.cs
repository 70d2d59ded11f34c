using JobNode.Jobs;
using JobNode.Membership.Joining;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Tests.Membership;

/// <summary>The decision of the sole voter at the address m, and those of several sole voters that greet each other.</summary>
public sealed class SoleVoterTests
{
    private const string Yielded = "holds_own_jobs";

    private static readonly SoleVoter Used = new("m", "own", HasGrown: false, IsUnused: false, IsOldCopy: false);
    private static readonly GreetReply Leader = new() { Address = "z", ClusterId = "other", Leader = "z", Holdings = 1 };
    private static readonly GreetReply Lone = new(Leader) { IsAlone = true, Peers = { "m" } };
    private static readonly GreetReply Leaderless = new() { Address = "y", ClusterId = "other", IsMember = true };

    /// <summary>Each kind of peer: whether an unused last voter joins it, and when any other sole voter yields to it.</summary>
    private static readonly Peer[] Peers =
    [
        new("silent", null, IsJoined: false, Yields.Never),
        new("an alias", new() { Address = "m", ClusterId = "own", Leader = "z" }, IsJoined: false, Yields.Never),
        new("empty", new() { Address = "a" }, IsJoined: false, Yields.Never),
        new("a former partner", new(Leaderless) { ClusterId = "own" }, IsJoined: false, Yields.Never),
        new("a later leader", new(Leader) { ClusterId = "own" }, IsJoined: false, Yields.Always),
        new("a leader", Leader, IsJoined: true, Yields.Always),
        new("a follower", new(Leaderless) { Leader = "z" }, IsJoined: true, Yields.Always),
        new("a leaderless voter", Leaderless, IsJoined: false, Yields.AgainUnlessRestored),
        new("a leaderless worker", new(Leaderless) { IsMember = false }, IsJoined: false, Yields.AgainUnlessRestored),
        new("a leaderless stranger", new(Leaderless) { ClusterId = "third" }, IsJoined: false, Yields.Never),
        new("a last voter", new(Lone) { ConfigurationVersion = 2 }, IsJoined: true, Yields.Always),
        new("alone, lower", new(Lone) { Address = "a", Leader = "a" }, IsJoined: true, Yields.Always),
        new("alone, higher", Lone, IsJoined: true, Yields.Again),
        new("alone, without peers", new(Leader) { IsAlone = true }, IsJoined: true, Yields.Always),
        new("alone, used, starting", new(Lone) { Leader = "" }, IsJoined: true, Yields.Again),
        new("alone, unused, starting", new(Lone) { Leader = "", Holdings = 0 }, IsJoined: false, Yields.Again),
        new("yielded, lower", new(Lone) { Address = "a", Leader = "", Condition = Yielded }, IsJoined: true, Yields.Again),
        new(
            "yielded, higher, with expired jobs",
            new(Lone) { ClusterId = "fourth", Leader = "", Holdings = 0, Condition = Yielded },
            IsJoined: true,
            Yields.Never),
    ];

    private enum Yields
    {
        Never,
        Again,
        AgainUnlessRestored,
        Always,
    }

    [Fact]
    public void Every_combination_of_facts_and_two_peers_follows_the_rules()
    {
        bool[] both = [false, true];
        JoinDecision?[] histories = [null, JoinDecision.Stay, Used.Decide([Leader], previous: null)];
        var combinations =
            from hasGrown in both
            from isUnused in both
            from isOldCopy in both
            from isRestored in both
            from previous in histories
            from first in Peers
            from second in Peers
            let voter = new SoleVoter("m", isRestored ? "own-restored" : "own", hasGrown, isUnused, isOldCopy)
            select (voter, isRestored, previous, peers: new[] { first, second });
        foreach ((SoleVoter voter, bool isRestored, JoinDecision? previous, Peer[] peers) in combinations)
        {
            bool bootstraps = previous is null && !voter.HasGrown && peers.Any(peer => peer.Name != "an alias");
            bool startsOver = voter.IsUnused && (bootstraps || voter.IsOldCopy || peers.Any(peer => peer.IsJoined));
            bool yields = !startsOver && peers.Any(peer => peer.Yields switch
            {
                Yields.Again => previous?.Other is not null,
                Yields.AgainUnlessRestored => previous?.Other is not null && !isRestored,
                _ => peer.Yields == Yields.Always,
            });

            JoinDecision decision = voter.Decide([.. peers.Select(peer => peer.ReplyTo(voter))], previous);

            if ((decision.StartsOver, decision.Other is not null) != (startsOver, yields))
            {
                Assert.Fail($"{voter} decides {decision} after {previous}, beside '{peers[0].Name}' and '{peers[1].Name}'.");
            }
        }
    }

    [Fact]
    public void A_cluster_is_remembered_through_its_silence_and_is_never_offered_a_leader()
    {
        JoinDecision decision = Used.Decide([Leader], previous: null);
        Assert.Equal("z", decision.ChooseLeaderToAnnounce("m", callerClusterId: ""));

        decision = Used.Decide([null], decision);
        Assert.Null(decision.Other);
        Assert.Equal("m", decision.ChooseLeaderToAnnounce("m", callerClusterId: ""));
        Assert.Null(decision.ChooseLeaderToAnnounce("m", callerClusterId: "other"));

        decision = Used.Decide([Leaderless], decision);
        Assert.Same(Leader, decision.Other);
        Assert.Null(decision.ChooseLeaderToAnnounce("m", callerClusterId: ""));
    }

    [Fact]
    public void The_former_partner_of_an_unused_last_voter_does_not_keep_that_one_from_joining()
    {
        JoinDecision decision = Used.Decide([new(Lone) { ConfigurationVersion = 2, Holdings = 0 }, null], previous: null);
        Assert.NotNull(decision.Other);

        Assert.Null(Used.Decide([new() { Address = "z" }, Leaderless], decision).Other);
    }

    [Fact]
    public void A_worker_that_has_once_named_a_stale_leader_does_not_stop_its_own_cluster()
    {
        var worker = new GreetReply { Address = "a", ClusterId = "own" };

        JoinDecision decision = Used.Decide([new(worker) { Leader = "z" }], previous: null);

        Assert.Null(Used.Decide([worker], decision).Other);
    }

    /// <summary>Any of them may have had other voters, or list its peers by aliases. They take their first rounds in a random
    /// order, and the later ones at the same instant, which is the hardest case for a tie-break.</summary>
    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void Of_used_sole_voters_that_list_each_other_exactly_one_goes_on_accepting_jobs(int count)
    {
        for (int seed = 0; seed < 1_000; seed++)
        {
            var random = new Random(seed);
            Node[] nodes = [.. Enumerable.Range(0, count).Select(i => new Node($"{i}", Toss(), usesAliases: Toss()))];
            var accepting = new HashSet<Node>();
            for (int round = 0; round < 16; round++)
            {
                Node[] due = Array.FindAll(nodes, _ => round >= 6 || Toss());
                JoinDecision[] decisions = Array.ConvertAll(due, node => node.Decide(nodes));
                for (int i = 0; i < due.Length; i++)
                {
                    due[i].Decision = decisions[i];
                }

                if (round >= 12)
                {
                    accepting.UnionWith(nodes.Where(node => node.Decision!.Other is null));
                    Assert.True(accepting.Count == 1 && accepting.Single().Decision!.Other is null, $"seed {seed}");
                }
            }

            bool Toss() => random.Next(2) == 0;
        }
    }

    private static PeerSetup WithFlag => new("own:5001", HasFlag: true, Partner: null, Remedies.ForFlags);

    [Theory]
    [InlineData("Tokens", "Settings", "To join it, this node must leave its data behind")]
    [InlineData("Jobs", "Settings", "That one has no jobs, but holds settings, which would be lost. To let each")]
    [InlineData("Jobs", "None", "directory away, and start it with the same --peers. Stop them all first")]
    [InlineData("Jobs", "Jobs", "To join it, first pull this node's results")]
    public void A_node_that_yields_says_what_it_holds_and_which_side_should_give_up(string own, string theirs, string remedy)
    {
        var other = new GreetReply(Leader) { Holdings = (uint)Enum.Parse<Holdings>(theirs), HoldsNothing = theirs == "None" };

        Condition advice = JoinAdvice.DescribePeers(
            Used.Decide([other], previous: null), outranked: [], Enum.Parse<Holdings>(own), isUnused: false, WithFlag)!;

        Assert.Equal(ConditionKind.HoldsOwnJobs, advice.Kind);
        Assert.Contains($"ran alone and holds {own}", advice.Reason, StringComparison.OrdinalIgnoreCase);
        Assert.Contains(remedy, advice.Reason);
    }

    [Theory]
    [InlineData(true, 2, true)]
    [InlineData(true, 0, false)]
    [InlineData(false, 2, false)]
    public void Staying_separate_from_a_possible_partner_begins_with_a_removal(bool isAlone, int version, bool isAdvised)
    {
        var other = new GreetReply(Leader) { IsAlone = isAlone, ConfigurationVersion = version };

        Condition advice = JoinAdvice.DescribePeers(
            Used.Decide([other], previous: null), outranked: [], Holdings.Jobs, isUnused: false, WithFlag)!;

        Assert.Equal(isAdvised, advice.Reason.Contains("run 'jobnode members remove own:5001'", StringComparison.Ordinal));
    }

    [Fact]
    public void Without_a_leader_the_advice_gives_up_neither_cluster_and_names_the_node_that_answers()
    {
        JoinDecision first = Used.Decide([new(Leader) { Holdings = 0, HoldsNothing = true }], previous: null);

        Condition advice = JoinAdvice.DescribePeers(
            Used.Decide([Leaderless], first), outranked: [], Holdings.Jobs, isUnused: false, WithFlag)!;

        Assert.Contains($"last led by z, still answers at {Leaderless.Address}. It has no leader now, so keep", advice.Reason);
        Assert.DoesNotContain("data directory", advice.Reason);
    }

    private sealed record Peer(string Name, GreetReply? Reply, bool IsJoined, Yields Yields)
    {
        public GreetReply? ReplyTo(SoleVoter voter) =>
            Reply?.ClusterId == "own" ? new(Reply) { ClusterId = voter.ClusterId } : Reply;
    }

    /// <summary>A used sole voter, whose name is both its address and its cluster's ID.</summary>
    private sealed class Node(string name, bool hasGrown, bool usesAliases)
    {
        public JoinDecision? Decision { get; set; }

        public JoinDecision Decide(Node[] nodes) => new SoleVoter(name, name, hasGrown, IsUnused: false, IsOldCopy: false)
            .Decide([.. nodes.Select(node => node.ReplyTo(name))], Decision);

        private GreetReply ReplyTo(string caller) => new()
        {
            Address = name,
            ClusterId = name,
            IsAlone = true,
            Holdings = 1,
            ConfigurationVersion = hasGrown ? 2 : 0,
            Peers = { usesAliases ? "alias" : caller },
            Leader = Decision?.ChooseLeaderToAnnounce(name, caller) is { } leader && leader != caller ? leader : "",
            Condition = Decision?.Other is null ? "ready" : Yielded,
        };
    }
}
