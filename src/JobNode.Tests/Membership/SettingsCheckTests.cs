using Google.Protobuf;
using JobNode.Membership.Reports;
using JobNode.Protocol;

namespace JobNode.Tests.Membership;

/// <summary>
/// A cluster is written as the values of its nodes a, b, c and so on, of which the first three vote. "-" is an old node, and
/// "down" an unreachable one. A value with + is a list of tokens.
/// </summary>
public sealed class SettingsCheckTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Soon = SettingsCheck.Grace + Second;
    private static readonly TimeSpan Step = SettingsCheck.RollingGrace - Soon;

    private SettingsCheck _check = new(Second);
    private Report? _last;

    [Fact]
    public void A_cluster_that_starts_with_a_difference_soon_has_a_finding_until_it_is_mended()
    {
        Assert.Empty(Run("30d 30d 2s", SettingsCheck.Grace));
        Assert.Equal(
            "--retention differs: 30d on a and b; 2s on c. The voter that keeps jobs longest decides. Start all nodes with the "
            + "same value, or store one with 'jobnode config set retention VALUE'.",
            Assert.Single(Run("30d 30d 2s", Second)));
        Assert.Empty(Run("30d 30d 30d", Second));
    }

    [Fact]
    public void Agreement_before_all_voters_have_reported_does_not_make_a_rolling_change()
    {
        var late = new Member { IsVoter = true, IsUnreachable = true };
        _last = new Report { Members = { NodeOf("30d", 0), NodeOf("30d", 1), late } };
        Assert.NotEmpty(Run("30d 30d 2s", Soon));
    }

    [Theory]
    [InlineData("- - -")]
    [InlineData("1d - -")]
    [InlineData("1d 1d - -")]
    [InlineData("1d 1d down")]
    public void Old_and_unreachable_nodes_make_no_difference(string cluster)
    {
        Assert.Empty(Run(cluster, 2 * SettingsCheck.RollingGrace));
        Assert.Empty(_last!.Differences);
    }

    [Fact]
    public void A_slow_rolling_change_with_elections_is_shown_but_is_no_finding()
    {
        Run("1d 1d 1d 1d 1d", Soon);
        string[] steps = ["7d 1d 1d 1d 1d", "7d 7d 1d 1d 1d", "7d 7d 7d 1d 1d", "7d 7d 7d 7d 1d"];
        foreach (string step in steps)
        {
            _check = new SettingsCheck(Second);
            Assert.Empty(Run(step, Step));
            Assert.StartsWith("--retention is being changed: ", Assert.Single(_last!.Differences).Text);
        }

        Assert.Empty(Run("7d 7d 7d 7d 7d", Second));
        Assert.Empty(_last!.Differences);
    }

    [Fact]
    public void A_rolling_change_that_stops_becomes_a_finding_although_workers_come_and_go()
    {
        Run("1d 1d 1d", Soon);
        Assert.Empty(Run("7d 7d 1d", Step / 2));
        Assert.Empty(Run("7d 7d 1d 1d 7d", Step / 2));
        Assert.NotEmpty(Run("7d 7d 1d", 2 * Soon));
    }

    [Fact]
    public void A_finding_outlasts_an_election_and_a_restart_of_its_voter()
    {
        Run("1d 1d 1d 2s", Soon);
        _check = new SettingsCheck(Second);
        Assert.Empty(Run("1d 1d 1d", 2 * Second));
        Assert.NotEmpty(Run("1d 1d 1d 2s", Second));

        Run("1d 1d 2s", Soon);
        Assert.Empty(Run("1d 1d down", Step));
        Assert.NotEmpty(Run("1d 1d 2s", Second));
    }

    [Fact]
    public void A_token_rotation_is_no_finding()
    {
        Run("x+ x+ x+", Soon);
        Assert.Empty(Run("x+y x+ x+", Step));
        Assert.Empty(Run("x+y x+y x+", Step));
        Assert.Empty(Run("x+y x+y x+y", Second));
        Assert.Empty(Run("y+ x+y x+y", SettingsCheck.Grace));
        Assert.Empty(Run("y+ y+ x+y", SettingsCheck.Grace));
        Assert.Empty(Run("y+ y+ y+", Step));
    }

    [Theory]
    [InlineData("x+ x+ x+y", "1 token on a and b; 2 tokens on c")]
    [InlineData("x+z x+z x+y", "2 tokens on a and b; another set of 2 tokens on c")]
    public void A_token_that_some_nodes_have_revoked_is_soon_a_finding(string cluster, string values)
    {
        Run("x+y x+y x+y", Soon);
        Assert.StartsWith($"--api-token-file differs: {values}. Each node accepts", Assert.Single(Run(cluster, Soon)));
    }

    [Fact]
    public void The_finding_of_a_large_cluster_is_short() => Assert.StartsWith(
        "--retention differs: 1d on a, b, c and 2 more; 2d on f; 3d on g; 4d on h; others on 2 nodes. ",
        Assert.Single(Run("1d 1d 1d 1d 1d 2d 3d 4d 5d 6d", Soon)));

    private static Member NodeOf(string value, int index)
    {
        int tokens = value.Split('+', StringSplitOptions.RemoveEmptyEntries).Length;
        var setting = new SettingValue { Flag = "retention", Text = value };
        if (value.Contains('+', StringComparison.Ordinal))
        {
            setting.Flag = "api-token-file";
            setting.Text = tokens == 1 ? "1 token" : $"{tokens} tokens";
            setting.Fingerprint = ByteString.CopyFromUtf8(value);
            setting.Credentials = (uint)tokens;
        }

        return new Member
        {
            ApiAddress = $"{(char)('a' + index)}",
            Version = "1.0",
            IsVoter = index < 3,
            IsUnreachable = value == "down",
            Settings = value == "-" ? ByteString.Empty : new NodeSettings { Values = { setting } }.ToByteString(),
        };
    }

    /// <returns>The findings of all reports in that time.</returns>
    private HashSet<string> Run(string cluster, TimeSpan time)
    {
        HashSet<string> findings = [];
        for (int i = 0; i < time / Second; i++)
        {
            var report = new Report { Members = { cluster.Split(' ').Select(NodeOf) }, Totals = new Totals() };
            report.Differences.Add(_check.Compare(report.Members, _last));
            findings.UnionWith(report.Differences.Where(found => found.IsLasting).Select(found => found.Text));
            _last = report.Summarize();
        }

        return findings;
    }
}
