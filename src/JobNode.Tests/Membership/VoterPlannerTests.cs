using System.Collections.Concurrent;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>Follows the planner from every combination of node states, for up to seven nodes, until no change is left.</summary>
public sealed class VoterPlannerTests
{
    private const int MaxNodes = 7;

    private static readonly TimeSpan ReplaceAfter = TimeSpan.FromMinutes(2);
    private static readonly Kind[] Kinds = Enum.GetValues<Kind>();
    private static readonly Uri[] Names = [.. Enumerable.Range(0, MaxNodes).Select(node => VoterName.Of($"{node}"))];

    /// <summary>Several tests follow the same clusters. A key has a digit for the kind of each node.</summary>
    private static readonly ConcurrentDictionary<long, Kind[][]> s_changes = new();

    /// <summary>The state of a node. Those before <see cref="Spare"/> are voters.</summary>
    private enum Kind
    {
        Live,

        /// <summary>A live voter with little memory. The clusters get one only by a promotion.</summary>
        Small,
        Leaving,
        Unresponsive,
        Crashed,
        Draining,
        Stopped,
        Dead,

        /// <summary>It is connected, but has long stored nothing.</summary>
        Useless,
        Unwanted,
        Wiped,
        Spare,
        SmallSpare,

        /// <summary>A worker that looks like a spare, but whose promotion always fails.</summary>
        Failing,
        TooOld,

        /// <summary>A worker that is down, such as a removed voter.</summary>
        Away,
    }

    /// <summary>The first node leads. The order of the others does not matter, so each multiset appears once.</summary>
    private static IEnumerable<Kind[]> Clusters =>
        Extend([Kind.Live]).Where(cluster => cluster.Count(IsVoter) <= 5);

    public static IEnumerable<TheoryDataRow<int>> Sizes => [new(5), new TheoryDataRow<int>(MaxNodes).InSystemSuite()];

    [Theory]
    [MemberData(nameof(Sizes))]
    public void No_change_takes_the_majority_or_lowers_the_fault_tolerance(int maxNodes) => Assert.All(UpTo(maxNodes), cluster =>
    {
        Kind[] before = cluster;
        foreach (Kind[] after in Follow(cluster))
        {
            // A leaving voter still votes while others are removed.
            Assert.True(ToleranceOf(after) + after.Count(kind => kind == Kind.Leaving) >= 0, "a majority is live");
            Assert.True(ToleranceOf(after) >= ToleranceOf(before), "the tolerance does not fall");
            before = after;
        }

        Assert.True(before == cluster || ToleranceOf(before) >= 0, "a majority stays");
    });

    [Fact]
    [SystemTest]
    public void Whichever_voters_return_the_leaders_own_changes_end_no_worse_than_doing_nothing() => Assert.All(
        Clusters.Where(cluster => !cluster.Any(kind => kind is Kind.Leaving or Kind.Unwanted)),
        cluster =>
        {
            int[] down = [.. Enumerable.Range(0, cluster.Length).Where(node => MayReturn(cluster[node]))];
            foreach (Kind[] changed in Follow(cluster))
            {
                for (int subset = 0; subset < 1 << down.Length; subset++)
                {
                    int[] returning = [.. down.Where((_, bit) => (subset & (1 << bit)) != 0)];
                    Assert.True(
                        ToleranceOf(Settle(Revive(changed, returning))) >= ToleranceOf(Revive(cluster, returning)),
                        $"nodes {string.Join(", ", returning)} return to {string.Join(' ', changed)}");
                }
            }
        });

    [Fact]
    [SystemTest]
    public void A_lost_voter_is_replaced_whenever_a_majority_is_live_and_a_spare_can_catch_up() => Assert.All(Clusters, cluster =>
    {
        Kind[] end = Settle(cluster);
        bool canReplace = ToleranceOf(end) >= 0 && end.Any(kind => kind is Kind.Spare or Kind.SmallSpare);
        Assert.False(canReplace && end.Any(IsLost));
    });

    [Fact]
    [SystemTest]
    public void The_room_falls_only_for_a_voter_that_is_needed_and_for_want_of_a_larger_spare() => Assert.All(Clusters, cluster =>
    {
        Kind[] before = Follow(cluster).Prepend(cluster).Last(step => !step.Contains(Kind.Small));
        if (Settle(cluster).Contains(Kind.Small))
        {
            Assert.True(before.Count(IsVoter) < 3 || before.Any(IsLost), "the voter is needed");
            Assert.DoesNotContain(Kind.Spare, before);
        }
    });

    [Fact]
    public void A_voter_that_recovers_after_its_successor_was_promoted_is_still_removed()
    {
        NodeInfo[] nodes = [.. Enumerable.Repeat(Kind.Live, 4).Select(Describe)];
        string[] names = [.. Names[..4].Select(name => name.Authority)];
        VoterChange? change = new VoterPlanner(names, nodes, names[0], ReplaceAfter) { Superseded = names[2] }.Plan();
        Assert.Equal("2", change?.Node.Id);
    }

    [Fact]
    public void A_voter_whose_log_has_forked_is_left_to_an_operator()
    {
        NodeInfo[] nodes = [.. ((Kind[])[Kind.Live, Kind.Live, Kind.Useless, Kind.Spare]).Select(Describe)];
        nodes[2].Member.Conflict = "Its log has forked.";
        string[] names = [.. Names[..3].Select(name => name.Authority)];
        Assert.Null(new VoterPlanner(names, nodes, names[0], ReplaceAfter).Plan());
    }

    [Theory]
    [InlineData("Live Live Live Crashed Draining", "Live Live Live Crashed Draining")]
    [InlineData("Live Live Live Stopped Draining", "Live Live Live Away Away")]
    [InlineData("Live Live Live Crashed Spare", "Live Live Live Crashed Live")]
    [InlineData("Live Live Stopped Spare", "Live Live Stopped Spare")]
    [InlineData("Live Live Dead Spare", "Live Live Away Live")]
    [InlineData("Live Live Dead TooOld", "Live Live Dead TooOld")]
    [InlineData("Live Live Dead Failing", "Live Live Dead Failing")]
    [InlineData("Live Live Dead Failing Spare", "Live Live Away Failing Live")]
    [InlineData("Live Live Useless", "Live Live Useless")]
    [InlineData("Live Live Useless Spare", "Live Live Away Live")]
    [InlineData("Live Live Live Live Useless Failing", "Live Live Live Live Useless Failing")]
    [InlineData("Live Live Live Live Useless Spare", "Live Live Live Live Away Live")]
    [InlineData("Live Live Live Stopped Failing", "Live Live Live Away Failing")]
    [InlineData("Live Live Live SmallSpare SmallSpare", "Live Live Live SmallSpare SmallSpare")]
    [InlineData("Live Live Live SmallSpare Spare", "Live Live Live SmallSpare Spare")]
    [InlineData("Live Live Dead SmallSpare Spare", "Live Live Away SmallSpare Live")]
    [InlineData("Live Live Dead Failing SmallSpare", "Live Live Away Failing Small")]
    [InlineData("Live Small Small SmallSpare SmallSpare", "Live Small Small Small Small")]
    [InlineData("Live SmallSpare SmallSpare", "Live Small Small")]
    [InlineData("Live Live Leaving Spare", "Live Live Away Live")]
    [InlineData("Live Crashed Leaving Spare", "Live Crashed Leaving Spare")]
    [InlineData("Live Leaving Leaving", "Live Away Away")]
    [InlineData("Live Live Wiped", "Live Live Live")]
    public void The_changes_end_as_an_operator_expects(string start, string end) =>
        Assert.Equal(end, string.Join(' ', Settle([.. start.Split(' ').Select(Enum.Parse<Kind>)])));

    private static IEnumerable<Kind[]> UpTo(int maxNodes) => Clusters.Where(cluster => cluster.Length <= maxNodes);

    private static IEnumerable<Kind[]> Extend(Kind[] cluster) => Kinds
        .Where(kind => cluster.Length < MaxNodes && kind >= cluster[^1] && kind != Kind.Small)
        .SelectMany(kind => Extend([.. cluster, kind]))
        .Prepend(cluster);

    private static bool IsVoter(Kind kind) => kind < Kind.Spare;

    private static bool MayReturn(Kind kind) => kind is >= Kind.Unresponsive and <= Kind.Useless;

    private static bool IsLost(Kind kind) => kind is Kind.Dead or Kind.Useless;

    private static int ToleranceOf(Kind[] cluster) =>
        cluster.Count(kind => kind <= Kind.Small) - (cluster.Count(IsVoter) / 2) - 1;

    /// <summary>A voter that was removed meanwhile returns as a worker.</summary>
    private static Kind[] Revive(Kind[] cluster, int[] nodes)
    {
        Kind[] revived = [.. cluster];
        Array.ForEach(nodes, node => revived[node] = IsVoter(cluster[node]) ? Kind.Live : Kind.Spare);
        return revived;
    }

    private static Kind[] Settle(Kind[] cluster) => Follow(cluster).LastOrDefault(cluster);

    /// <summary>Returns the cluster after each change.</summary>
    private static Kind[][] Follow(Kind[] cluster) => s_changes.GetOrAdd(
        cluster.Aggregate(1L, (key, kind) => (key * Kinds.Length) + (int)kind),
        static (_, first) => [.. Simulate(first)],
        cluster);

    private static IEnumerable<Kind[]> Simulate(Kind[] cluster)
    {
        var failures = new Dictionary<string, FailedPromotion>();
        for (int changes = 0; Plan(cluster, failures) is { } change; changes++)
        {
            Assert.True(changes < 3 * MaxNodes, "the changes end");
            int node = int.Parse(change.Node.Id);
            if (cluster[node] == Kind.Failing)
            {
                // A node gets a second turn only if no other is left to try.
                if (!failures.TryAdd(change.Node.Id, new(VoterPlanner.AttemptsPerTurn, "")))
                {
                    yield break;
                }

                continue;
            }

            Kind[] next = [.. cluster];
            next[node] = (cluster[node], change.RemovalReason) switch
            {
                (Kind.Spare, null) => Kind.Live,
                (Kind.SmallSpare, null) => Kind.Small,
                (Kind.Wiped, not null) => Kind.Spare,
                (Kind.Leaving or (>= Kind.Draining and <= Kind.Unwanted), not null) => Kind.Away,
                var other => throw new InvalidOperationException($"this change is never right: {other}"),
            };
            cluster = next;
            yield return cluster;
        }
    }

    private static VoterChange? Plan(Kind[] cluster, Dictionary<string, FailedPromotion> failures)
    {
        string[] NamesOf(Func<Kind, bool> matches) =>
            [.. cluster.Index().Where(node => matches(node.Item)).Select(node => Names[node.Index].Authority)];

        return new VoterPlanner(NamesOf(IsVoter), [.. cluster.Select(Describe)], Names[0].Authority, ReplaceAfter)
        {
            Failures = failures,
            Unwanted = NamesOf(kind => kind == Kind.Unwanted),
            Unresponsive = NamesOf(kind => kind == Kind.Unresponsive),
        }.Plan();
    }

    private static NodeInfo Describe(Kind kind, int node)
    {
        var member = new Member
        {
            Id = $"{node}",
            Address = $"{node}",
            VoterName = Names[node].ToString(),
            Protocol = kind == Kind.TooOld ? 8U : 9U,
            QueueRoom = kind is Kind.Small or Kind.SmallSpare ? 100 : 1_000,
            IsLeaving = kind == Kind.Leaving,
            Draining = kind is Kind.Leaving or Kind.Draining or Kind.Stopped,
            AwaitsPreparation = kind >= Kind.Wiped,
        };
        return kind switch
        {
            Kind.Useless => new(member, TimeSpan.Zero) { Stall = 2 * ReplaceAfter },
            Kind.Dead => new(member, 2 * ReplaceAfter, IsConnected: false),
            Kind.Crashed or Kind.Stopped or Kind.Unwanted or Kind.Away => new(member, ReplaceAfter / 2, IsConnected: false),
            _ => new(member, TimeSpan.Zero),
        };
    }
}
