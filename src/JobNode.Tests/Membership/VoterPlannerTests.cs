using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Tests.Membership;

/// <summary>Follows the planner from every combination of node states, for up to seven nodes, until no change is left.</summary>
public sealed class VoterPlannerTests
{
    private const int MaxNodes = 7;

    private static readonly TimeSpan ReplaceAfter = TimeSpan.FromMinutes(2);
    private static readonly Kind[] Kinds = Enum.GetValues<Kind>();
    private static readonly Uri[] Names = [.. Enumerable.Range(0, MaxNodes).Select(node => VoterName.Of($"{node}"))];

    /// <summary>The state of a node. Those before <see cref="Spare"/> are voters.</summary>
    private enum Kind
    {
        Live,
        Leaving,
        Unresponsive,
        Crashed,
        Draining,
        Stopped,
        Dead,
        Unwanted,
        Wiped,
        Spare,
        TooOld,

        /// <summary>A worker that is down, such as a removed voter.</summary>
        Away,
    }

    /// <summary>The first node leads. The order of the others does not matter, so each multiset appears once.</summary>
    private static IEnumerable<Kind[]> Clusters =>
        Extend([Kind.Live]).Where(cluster => cluster.Count(IsVoter) <= 5);

    [Fact]
    public void No_change_takes_the_majority_or_lowers_the_fault_tolerance() => Assert.All(Clusters, cluster =>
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

    [Theory]
    [InlineData("Live Live Live Crashed Draining", "Live Live Live Crashed Draining")]
    [InlineData("Live Live Live Stopped Draining", "Live Live Live Away Away")]
    [InlineData("Live Live Live Crashed Spare", "Live Live Live Crashed Live")]
    [InlineData("Live Live Stopped Spare", "Live Live Stopped Spare")]
    [InlineData("Live Live Dead Spare", "Live Live Away Live")]
    [InlineData("Live Live Dead TooOld", "Live Live Dead TooOld")]
    [InlineData("Live Live Leaving Spare", "Live Live Away Live")]
    [InlineData("Live Crashed Leaving Spare", "Live Crashed Leaving Spare")]
    [InlineData("Live Leaving Leaving", "Live Away Away")]
    [InlineData("Live Live Wiped", "Live Live Live")]
    public void The_changes_end_as_an_operator_expects(string start, string end) =>
        Assert.Equal(end, string.Join(' ', Settle([.. start.Split(' ').Select(Enum.Parse<Kind>)])));

    private static IEnumerable<Kind[]> Extend(Kind[] cluster) => Kinds
        .Where(kind => cluster.Length < MaxNodes && kind >= cluster[^1])
        .SelectMany(kind => Extend([.. cluster, kind]))
        .Prepend(cluster);

    private static bool IsVoter(Kind kind) => kind < Kind.Spare;

    private static bool MayReturn(Kind kind) => kind is >= Kind.Unresponsive and <= Kind.Dead;

    private static int ToleranceOf(Kind[] cluster) => cluster.Count(kind => kind == Kind.Live) - (cluster.Count(IsVoter) / 2) - 1;

    /// <summary>A voter that was removed meanwhile returns as a worker.</summary>
    private static Kind[] Revive(Kind[] cluster, int[] nodes)
    {
        Kind[] revived = [.. cluster];
        Array.ForEach(nodes, node => revived[node] = IsVoter(cluster[node]) ? Kind.Live : Kind.Spare);
        return revived;
    }

    private static Kind[] Settle(Kind[] cluster) => Follow(cluster).LastOrDefault(cluster);

    /// <summary>Returns the cluster after each change.</summary>
    private static IEnumerable<Kind[]> Follow(Kind[] cluster)
    {
        for (int changes = 0; Plan(cluster) is { } change; changes++)
        {
            Assert.True(changes < 2 * MaxNodes, "the changes end");
            int node = int.Parse(change.Node.Id);
            Kind[] next = [.. cluster];
            next[node] = (cluster[node], change.RemovalReason) switch
            {
                (Kind.Spare, null) => Kind.Live,
                (Kind.Wiped, not null) => Kind.Spare,
                (Kind.Leaving or Kind.Draining or Kind.Stopped or Kind.Dead or Kind.Unwanted, not null) => Kind.Away,
                var other => throw new InvalidOperationException($"this change is never right: {other}"),
            };
            cluster = next;
            yield return cluster;
        }
    }

    private static VoterChange? Plan(Kind[] cluster)
    {
        string[] NamesOf(Func<Kind, bool> matches) =>
            [.. cluster.Index().Where(node => matches(node.Item)).Select(node => Names[node.Index].Authority)];

        return new VoterPlanner(NamesOf(IsVoter), [.. cluster.Select(Describe)], Names[0].Authority, ReplaceAfter)
        {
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
            IsLeaving = kind == Kind.Leaving,
            Draining = kind is Kind.Leaving or Kind.Draining or Kind.Stopped,
            AwaitsAdmission = kind >= Kind.Wiped,
        };
        return kind switch
        {
            Kind.Dead => new(member, 2 * ReplaceAfter, IsConnected: false),
            Kind.Crashed or Kind.Stopped or Kind.Unwanted or Kind.Away => new(member, ReplaceAfter / 2, IsConnected: false),
            _ => new(member, TimeSpan.Zero),
        };
    }
}
