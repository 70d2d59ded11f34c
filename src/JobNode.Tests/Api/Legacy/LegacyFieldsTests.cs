using JobNode.Api.Enqueuing;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Storage.Legacy;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Api.Legacy;

[SystemTest]
public sealed class LegacyFieldsTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    [Fact]
    public async Task No_node_of_a_new_cluster_computes_old_keys()
    {
        await using var cluster = new ClusterUnderTest(4);
        await cluster.StartAsync();
        foreach (int node in cluster.Running)
        {
            LegacyFields legacy = cluster.Get<LegacyFields>(node);
            await Wait.UntilAsync(() => Task.FromResult(!legacy.MayHaveOldKeys), () => "old keys are ruled out");

            Assert.Empty((await ParseKeyedEnqueueAsync(cluster, node)).Key!.OldForms);
        }
    }

    [Fact]
    public async Task A_cluster_restored_from_version_0_1_finds_its_keys()
    {
        await OfflineData.RestoreAsync(FormatSamples.PathOf("0.1.backup"), _root);
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { DataDirectory = _root });
        await cluster.StartAsync();
        await Wait.UntilAsync(
            () => Task.FromResult(cluster.Get<ClusterView>(0).Report?.Totals.HasNamedClients == true),
            () => "the leader has reported the migration");

        Assert.Equal(4, (await ParseKeyedEnqueueAsync(cluster, 0)).Key!.OldForms.Length);
        Assert.Contains("\"id\"", await cluster.Http.GetStringAsync(cluster.Api(0, "/jobs/key:put-0")));
    }

    [Theory]
    [InlineData(false, false, true)]
    [InlineData(true, true, true)]
    [InlineData(false, true, false)]
    public void Old_keys_are_ruled_out_once_clients_are_named_and_no_key_is_left(bool hasKey, bool isNamed, bool mayHaveOldKeys)
    {
        var machine = new JobStateMachine();
        Enqueue(1, hasKey);
        if (isNamed)
        {
            machine.Apply(RandomCommands.NameClients(), 1);
        }

        Enqueue(2, withKey: true);
        Enqueue(3, withKey: true);
        using var snapshot = new JobSnapshot(machine.Tables);
        using var bytes = new MemoryStream();
        snapshot.Write(bytes);

        Assert.Equal(mayHaveOldKeys, machine.Tables.LegacyRules.MayHaveOldKeys);
        Assert.Equal(mayHaveOldKeys, JobSnapshot.Read(new MemoryStream(bytes.ToArray())).LegacyRules.MayHaveOldKeys);

        void Enqueue(UInt128 id, bool withKey)
        {
            var job = new Job { Id = id.ToBytes(), Key = (withKey ? id : 0).ToBytes(), Iterations = 3 };
            job.Digest = default(Digest512).ToBytes();
            Assert.Equal(Code.Ok, machine.Apply(new Command { Enqueue = job }, 1).Code);
        }
    }

    public void Dispose() => _root.Dispose();

    private static async Task<NewJob> ParseKeyedEnqueueAsync(ClusterUnderTest cluster, int node)
    {
        var http = new DefaultHttpContext();
        (http.Request.QueryString, http.Request.Headers[ApiHeaders.IdempotencyKey]) = (new QueryString("?iterations=3"), "put-0");
        return (await cluster.Get<Enqueuer>(node).ReadFieldsAsync(http, Places.Query)).ToJob(maxIterations: 3);
    }
}
