using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

/// <summary>Tokens and settings in the log, in clusters that have no credentials of their own.</summary>
public sealed class StoredConfigTests
{
    private const long Day = 86_400_000;

    private readonly ConfigStore _config = new();

    [Fact]
    [SystemTest]
    public async Task A_stored_setting_overrules_the_flags_of_all_nodes_until_it_is_unset()
    {
        // If the first voters agreed, the difference would pass for a rolling change for five minutes.
        ulong[] limits = [500, 600, 700, 7];
        await using var cluster = new ClusterUnderTest(4, adapt: (options, node) =>
            options with { MaxIterations = limits[node], GivenSettings = node == 3 ? ["max-iterations"] : [] });
        await cluster.StartAsync();
        await cluster.UntilFindingAsync("--max-iterations");

        Succeed(await RunAsync(cluster, 1, "config set max-iterations 1e2"));

        await UntilLimitAsync(0, 100);
        await UntilLimitAsync(3, 100);
        await cluster.UntilHealthyAsync();
        await cluster.EnqueueAsync(3, iterations: 100);
        await Assert.ThrowsAsync<HttpRequestException>(() => cluster.EnqueueAsync(0, iterations: 101));
        await UntilPrintedAsync(cluster, "config get", $"stored; overrules the flag of {cluster.OptionsOf(3).Listen}");
        await UntilPrintedAsync(cluster, "events", "ignores its --max-iterations 7, because the cluster has stored 100");
        await UntilPrintedAsync(cluster, "events", "set max-iterations to 100");
        Succeed(await RunAsync(cluster, 2, "config unset max-iterations"));
        await UntilLimitAsync(3, 7);

        Task UntilLimitAsync(int node, ulong limit) => Wait.UntilAsync(
            () => cluster.Get<EffectiveSettings>(node).Current.MaxIterations == limit, $"node {node} allows {limit} iterations");
    }

    [Fact]
    public async Task The_first_token_closes_every_node_even_across_a_restart_without_a_leader()
    {
        await using var cluster = new ClusterUnderTest(4);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        Assert.Contains("Give it the scope admin", (await RunAsync(cluster, 1, "tokens add shop --scopes pull")).Errors);

        string token = Succeed(await RunAsync(cluster, 1, "tokens add ana --scopes admin"));

        await Wait.UntilAsync(
            () => cluster.Running.All(node => cluster.Get<AcceptedTokens>(node).AreRequired), "all nodes require tokens");
        Assert.Contains("last token with the scope admin", (await RunAsync(cluster, 2, "tokens remove ana", token)).Errors);
        Assert.Contains("began with 'jobnode init'", (await RunAsync(cluster, 2, "invite node", token)).Errors);
        await Task.WhenAll(cluster.Running.ToArray().Select(cluster.StopAsync));
        await cluster.StartAsync(3);
        Assert.Contains("needs a token", (await RunAsync(cluster, 3, "members")).Errors);
        Succeed(await RunAsync(cluster, 3, "members", token));
    }

    [Theory]
    [InlineData("retention", "720h", "30d")]
    [InlineData("retention", "1y", "365d")]
    [InlineData("retention", "2w", "14d")]
    [InlineData("retention", "30", null)]
    [InlineData("retention", "Never", "36500d")]
    [InlineData("retention-unpulled", "never", "0")]
    [InlineData("drain-target", "never", null)]
    [InlineData("retention-unpulled", "0", "0")]
    [InlineData("replace-after", "4s", null)]
    [InlineData("verify", "0.50%", "0.5%")]
    [InlineData("max-jobs", "0", null)]
    [InlineData("max-jobs-per-client", "10M", "10000000")]
    [InlineData("max-jobs-per-client", "1", "1")]
    [InlineData("max-body", "0", "0")]
    [InlineData("max-body", "2048KiB", "2MiB")]
    public void A_value_is_stored_in_one_spelling_or_refused(string flag, string text, string? stored) =>
        Assert.Equal(stored, ClusterSetting.Find(flag)!.Normalize(text));

    [Fact]
    public void A_stored_retention_wins_over_the_longer_one_of_a_voter()
    {
        var settings = new EffectiveSettings(new NodeOptions { DataDirectory = "" });
        settings.Resolve([new NodeSettings { Values = { new SettingValue { Flag = "retention", Text = "90d" } } }]);

        settings.Store([new SettingValue { Flag = "retention", Text = "30d" }]);
        Assert.Equal(30, settings.Resolved!.Retention.Days);

        settings.Store([]);
        Assert.Equal(90, settings.Resolved!.Retention.Days);
    }

    [Fact]
    public void The_config_is_in_the_checksum_and_the_snapshot_which_names_its_version()
    {
        var machine = new JobStateMachine();
        machine.Apply(new Entry { Commands = { new Command { ChangeRules = new() { Revoke = "nobody" } } } });
        UInt128 without = machine.Tables.Checksum;
        Assert.Equal(new JobTables().Checksum, without);

        machine.Apply(new Entry { Commands = { new Command { ChangeRules = new() { AddToken = GrantOf("a") } } } });
        using var file = new MemoryStream();
        LogProtocol.ToSnapshot(machine.Tables).Write(file);

        Assert.NotEqual(without, machine.Tables.Checksum);
        Assert.Equal(machine.Tables.Config.Current, JobSnapshot.Read(new MemoryStream(file.ToArray())).Config.Current);
        Assert.Equal("0.30", JobSnapshot.ReadHeader(new MemoryStream(file.ToArray())).NeededVersion);
    }

    [Fact]
    public void An_enrollment_that_a_revocation_has_overtaken_changes_nothing()
    {
        Grant invitation = GrantOf("invitation");
        var node = new EnrolledNode { Identity = "n", ExpiresMs = Day };
        Apply(new() { AddInvitation = invitation });
        Assert.Equal(Code.Ok, Apply(new() { Enroll = node, Invitation = invitation.Hash }));
        Apply(new() { Revoke = "n" });
        Apply(new() { RemoveGrant = invitation.Hash });

        Assert.Equal(Code.Stale, Apply(new() { AddToken = GrantOf("a"), Invitation = invitation.Hash }));
        Assert.Equal(Code.Stale, Apply(new() { Enroll = node }));
        Assert.Empty(_config.Current.Tokens);
        Assert.False(node.IsRevoked);
    }

    [Fact]
    public void Only_the_revocation_of_a_node_with_the_signing_key_outlasts_its_certificate()
    {
        foreach (string name in (string[])["voter", "worker", "gone"])
        {
            Apply(new() { Enroll = new() { Identity = name, IsComputeOnly = name == "worker", ExpiresMs = Day } });
        }

        Apply(new() { Revoke = "voter" });
        Apply(new() { Revoke = "worker" });
        _config.Apply(new() { AddToken = GrantOf("a") }, nowMs: 2 * Day);

        Assert.Equal(["voter"], _config.Current.Nodes.Select(node => node.Identity));
    }

    [Fact]
    public void A_full_list_refuses_a_token_but_makes_room_for_a_node()
    {
        IEnumerable<string> names = Enumerable.Range(0, ConfigStore.MaxOfEachKind).Select(number => $"{number}");
        _config.Restore(new ClusterConfig
        {
            Tokens = { names.Select(GrantOf) },
            Nodes = { names.Select(name => new EnrolledNode { Identity = name, IsRevoked = name == "0" }) },
        });

        Assert.Equal(Code.TooManyRules, Apply(new() { AddToken = GrantOf("one more") }));
        Assert.Equal(Code.Ok, Apply(new() { Enroll = new() { Identity = "new" } }));
        Assert.Equal(["0", "2"], _config.Current.Nodes.Take(2).Select(node => node.Identity));
    }

    [Fact]
    public void Many_removals_share_one_copy_and_end_as_single_ones_do()
    {
        Grant[] tokens = [.. Enumerable.Range(0, 300).Select(number => GrantOf($"{number}"))];
        var config = new ClusterConfig { Tokens = { tokens }, Invitations = { GrantOf("expired") } };
        ConfigChange[] changes =
            [.. tokens[1..].Select(token => new ConfigChange { RemoveGrant = token.Hash }), new() { AddToken = tokens[1] }];
        _config.Restore(config);
        long before = GC.GetAllocatedBytesForCurrentThread();

        // The clock is rewound after the first.
        Array.ForEach(changes, change => _config.Apply(change, nowMs: ReferenceEquals(change, changes[0]) ? 9 * Day : 0));

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 2_000 * tokens.Length);
        Assert.Equal(ConfigStore.ChecksumOf(new() { Tokens = { tokens[..2] }, RequiresTokens = true }), _config.Checksum);
        Assert.Equal(tokens, config.Tokens);
    }

    private static Grant GrantOf(string secret) => new() { Hash = Secrets.Hash(secret), ExpiresMs = Day };

    private static Task<CliRun> RunAsync(ClusterUnderTest cluster, int node, string line, string token = "") =>
        CliRun.OfAsync(line, ("JOBNODE_NODE", $"{cluster.OptionsOf(node).Listen}"), ("JOBNODE_TOKEN", token));

    private static Task UntilPrintedAsync(ClusterUnderTest cluster, string line, string text) => cluster.SkipUntilAsync(
        async () => (await RunAsync(cluster, 0, line)).Output.Contains(text), () => $"'{line}' prints '{text}'");

    private Code Apply(ConfigChange change) => _config.Apply(change, nowMs: 0);
}
