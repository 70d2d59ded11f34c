using System.Net;
using System.Text.RegularExpressions;
using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Membership.Joining;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Runtime;

[Collection(OneNode.Metrics)]
public sealed class ConditionTests
{
    private const string Halted = "This node has halted";
    private const string Refused = "New jobs are refused";

    /// <summary>What each kind, in order of rank, makes of an otherwise healthy node.</summary>
    private static readonly Row[] Rows =
    [
        new("files_vanished", "halted", ClusterHealth.Down, Halted, "not-ready"),
        new("revoked", "halted", ClusterHealth.Down, Halted, "not-ready"),
        new("corrupt", "halted", ClusterHealth.Down, Halted, "not-ready"),
        new("forked", "halted", ClusterHealth.Down, Halted, "not-ready"),
        new("draining", "draining", ClusterHealth.Concern, Refused, "node-stopping"),
        new("loading", "starting", ClusterHealth.Concern, "Starting"),
        new("no_address", "starting", ClusterHealth.Down, "Waiting for the network"),
        new("holds_own_jobs", "starting", ClusterHealth.Concern, Refused, "not-ready"),
        new("peers_hold_jobs", "starting", ClusterHealth.Concern, "Starting"),
        new("awaits_peers", "starting", ClusterHealth.Concern, Refused, "not-ready"),
        new("quorum_lost", "noQuorum", ClusterHealth.Down, "Stopped"),
        new("entries_missing", "noQuorum", ClusterHealth.Down, "Stopped"),
        new("cluster_down", "noQuorum", ClusterHealth.Down, "Stopped"),
        new("joining", "starting", ClusterHealth.Concern, "Starting"),
        new("conflict", "conflict", ClusterHealth.Concern, Refused, "not-ready"),
        new("disconnected", "disconnected", ClusterHealth.Concern, "The leader is unreachable"),
        new("no_quorum", "noQuorum", ClusterHealth.Down, "Stopped"),
        new("connecting", "starting", ClusterHealth.Concern, "Starting"),
        new("no_leader", "noQuorum", ClusterHealth.Concern, "Electing a leader"),
        new("stalled", "stalled", ClusterHealth.Down, "Stalled"),
        new("disk_low", "diskLow", ClusterHealth.Concern, "Needs attention", IsReady: true),
        new("snapshot_failed", "diskLow", ClusterHealth.Concern, "Needs attention", IsReady: true),
        new("memory_low", "memoryLow", ClusterHealth.Concern, "Needs attention", IsReady: true),
        new("worker_memory_low", "memoryLow", ClusterHealth.Concern, "Needs attention"),
        new("ready", "ready", ClusterHealth.Well, "All is well", IsReady: true),
    ];

    [Fact]
    public void Every_kind_has_a_row_here_and_in_the_manual()
    {
        Assert.Equal(Rows.Select(row => row.Name), ConditionTable.Kinds.Select(ConditionTable.NameOf));
        string manual = File.ReadAllText(Repository.PathOf("docs/troubleshooting.md"));
        Assert.All(Rows, row => Assert.Matches($@"\n\|[^|]*`{row.Name}`[^|]*\| `{row.State}` \|", manual));
    }

    /// <summary>The mildest come first, because a node that has halted does not lead again.</summary>
    [Fact]
    [SystemTest]
    public async Task Every_reader_shows_every_kind()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        var conditions = cluster.Get<NodeConditions>(0);
        foreach (Row row in Enumerable.Reverse(Rows))
        {
            ConditionKind kind = ConditionTable.Find(row.Name)!.Value;
            conditions.Set(kind, row.Reason);

            ClusterStatus status = await cluster.StatusAsync(0);
            Assert.Equal((row.Name, row.State, row.Reason), (status.Node.Condition, status.Node.State, status.Node.Reason));
            Assert.Equal((row.Health, row.Summary), (status.Verdict.Health, status.Verdict.HeadlineParts!.Summary));
            await AssertReadinessAsync(cluster, row);
            await AssertRefusalsAsync(cluster, row);
            await AssertMetricsAsync(cluster, row);
            GreetReply reply = await cluster.Get<GreetingHandler>(0).HandleAsync(new() { Address = "127.0.0.1:1" });
            Assert.Equal((row.Name, row.IsHalted), (reply.Condition, reply.IsHalted));

            conditions.Set(kind, reason: null);
        }
    }

    [Fact]
    public void A_cause_outranks_its_symptoms_and_hides_their_remedies_but_not_their_refusals()
    {
        var conditions = new NodeConditions();
        foreach (ConditionKind kind in (ConditionKind[])
            [ConditionKind.NoQuorum, ConditionKind.NoAddress, ConditionKind.Conflict, ConditionKind.DiskLow])
        {
            conditions.Set(kind, $"{kind}");
        }

        Assert.Equal(ConditionKind.NoAddress, conditions.Current.Kind);
        Assert.Equal(["NoAddress", "DiskLow"], conditions.Warnings);
        Assert.Equal(ConditionKind.Conflict, conditions.Refusal?.Kind);

        conditions.Set(ConditionKind.NoAddress, reason: null);
        Assert.Equal(["NoQuorum", "DiskLow"], conditions.Warnings);
    }

    [Fact]
    public void Warnings_keep_their_order_whichever_service_declares_first_and_a_halt_hides_them()
    {
        var conditions = new NodeConditions();
        string? conflict = null;
        conditions.AddWarnings(WarningKind.Credentials, () => ["token", "certificate"]);
        conditions.AddWarning(WarningKind.UnreachableVoter, () => "voter");
        conditions.AddWarning(WarningKind.AdvertiseConflict, () => conflict);
        conditions.Set(ConditionKind.DiskLow, "disk");
        Assert.Equal(["voter", "disk", "token", "certificate"], conditions.Warnings);

        conflict = "conflict";
        Assert.Equal(["conflict", "disk", "token", "certificate"], conditions.Warnings);

        conditions.Set(ConditionKind.Corrupt, "corrupt");
        Assert.Equal(["corrupt"], conditions.Warnings);
    }

    [Fact]
    public void A_voter_on_loopback_hides_the_advice_for_a_lost_leader_and_quorum()
    {
        var conditions = new NodeConditions();
        conditions.Set(ConditionKind.Disconnected, "firewall");
        conditions.Set(ConditionKind.NoQuorum, "recover");
        conditions.Set(ConditionKind.DiskLow, "disk");

        conditions.AddWarning(WarningKind.LoopbackVoter, () => "loopback");

        Assert.Equal(["loopback", "disk"], conditions.Warnings);
        Assert.NotNull(conditions.NotReadyReason);
    }

    [Fact]
    public void Its_own_port_on_loopback_hides_the_advice_for_an_absent_quorum_but_not_for_a_lost_one()
    {
        var conditions = new NodeConditions();
        string? loopback = null;
        conditions.AddWarning(WarningKind.LoopbackPort, () => loopback);
        conditions.Set(ConditionKind.NoQuorum, "firewall");
        Assert.Equal(["firewall"], conditions.Warnings);

        loopback = "loopback";
        conditions.Set(ConditionKind.Disconnected, "advertise");
        Assert.Equal(["loopback"], conditions.Warnings);
        Assert.NotNull(conditions.NotReadyReason);

        conditions.Set(ConditionKind.QuorumLost, "recover");
        Assert.Equal(["loopback", "recover"], conditions.Warnings);
    }

    /// <summary>A second owner would have failed the start.</summary>
    [Fact]
    public async Task Every_kind_of_warning_has_an_owner_in_a_running_node()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();

        Assert.All(Enum.GetValues<WarningKind>(), kind =>
            Assert.Throws<InvalidOperationException>(() => cluster.Get<NodeConditions>(0).AddWarning(kind, () => null)));
    }

    [Theory]
    [InlineData(null, "halted", Halted)]
    [InlineData(null, "starting", "Starting")]
    [InlineData(null, "disconnected", "The leader is unreachable")]
    [InlineData(null, "noQuorum", "Electing a leader")]
    [InlineData("from_the_future", "halted", Halted)]
    public void A_node_of_another_version_is_judged_by_its_state(string? condition, string state, string headline)
    {
        ClusterStatus status = TestStatus.StatusOf(TestStatus.Node("a")) with { Leader = null };
        status = status with { Node = status.Node with { State = state, Condition = condition } };
        Assert.Equal(headline, status.Verdict.Headline);
    }

    private static async Task AssertReadinessAsync(ClusterUnderTest cluster, Row row)
    {
        foreach (string path in (string[])["/readyz", "/readyz/voter"])
        {
            HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(0, path));
            Assert.Equal(row.IsReady ? HttpStatusCode.OK : HttpStatusCode.ServiceUnavailable, response.StatusCode);
            Assert.Contains(row.IsReady ? "ready" : row.Reason!, await response.Content.ReadAsStringAsync());
        }
    }

    private static async Task AssertRefusalsAsync(ClusterUnderTest cluster, Row row)
    {
        HttpResponseMessage job = await cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=1"), new StringContent("x"));
        Assert.Equal(row.Refusal is null, job.IsSuccessStatusCode);
        if (row.Refusal is { } type)
        {
            await OneNode.AssertProblemAsync(job, 503, type, type == "not-ready" ? row.Reason! : "shutting down");
        }

        HttpResponseMessage pull = await cluster.Http.PostAsync(cluster.Api(0, "/pullCompleted?top=1"), null);
        Assert.Equal(!row.IsHalted, pull.IsSuccessStatusCode);

        // This is the answer to a request that has waited for a leader in vain.
        var http = new DefaultHttpContext { RequestServices = cluster.Get<IServiceProvider>(0) };
        Problem timeout = ProblemException.NoQuorum(http);
        Assert.EndsWith(row.IsReady || row.Name == "no_leader" ? "lists them)." : row.Reason, timeout.Detail);
    }

    /// <summary>The exporter repeats its last response for a moment.</summary>
    private static Task AssertMetricsAsync(ClusterUnderTest cluster, Row row)
    {
        string[] series =
        [
            $"health.*state=\"{row.Health}\".* 1",
            $"ready\\S* {(row.IsReady ? 1 : 0)}",
            $"condition.*\"halted\".* {(row.IsHalted ? 1 : 0)}",
            row.Reason is null ? "condition.*\"quorum_lost\".* 0" : $"condition.*\"{row.Name}\".* 1",
        ];
        return Wait.UntilAsync(
            async () =>
            {
                string metrics = await cluster.Http.GetStringAsync(cluster.Api(0, "/metrics"));
                return series.All(line => Regex.IsMatch(metrics, $@"\njobnode_{line}\s", RegexOptions.IgnoreCase));
            },
            () => $"the metrics have {string.Join(", ", series)}");
    }

    private sealed record Row(
        string Name, string State, ClusterHealth Health, string Summary, string? Refusal = null, bool IsReady = false)
    {
        public string? Reason => Name == "ready" ? null : $"It has {Name}: mend it.";

        public bool IsHalted => State == "halted";
    }
}
