using System.Net;
using JobNode.Raft;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>A way in which the voters change, as a scenario for <see cref="Interruption"/>.</summary>
internal abstract class MembershipChange(int nodes, int subject, params int[] voters)
{
    public static IReadOnlyDictionary<string, Func<MembershipChange>> All { get; } =
        new Dictionary<string, Func<MembershipChange>>
        {
            ["bootstrap"] = () => new Bootstrap(),
            ["preparation"] = () => new Preparation(),
            ["promotion"] = () => new Promotion(),
            ["removal"] = () => new Removal(),
            ["snapshot"] = () => new SnapshotAcrossGrowth(),
            ["restore"] = () => new Restore(),
            ["recovery"] = () => new Recovery(),
        };

    /// <summary>The node that the change is about.</summary>
    public int Subject => subject;

    /// <summary>The nodes that vote afterwards.</summary>
    public int[] Voters => voters;

    public virtual ClusterUnderTest CreateCluster() => new(nodes, seed: Random.Shared.Next(1, 1_000_000));

    /// <summary>Leads up to the change, without faults.</summary>
    /// <returns>The IDs of the jobs that were acknowledged.</returns>
    public abstract Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster);

    /// <summary>Does what the operator does. By default, that is to start the voters that are not running.</summary>
    public virtual Task BeginAsync(ClusterUnderTest cluster) =>
        Task.WhenAll(voters.Except(cluster.Running).ToArray().Select(cluster.StartAsync));

    private static async Task<IEnumerable<string>> StartThreeAsync(ClusterUnderTest cluster)
    {
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        await cluster.UntilOneConfigurationAsync(0, 1, 2);
        return [await cluster.EnqueueAsync(0, body: "first")];
    }

    private static async Task<IEnumerable<string>> StartAloneAsync(ClusterUnderTest cluster)
    {
        cluster.Change(0, options => options with { Peers = [] });
        await cluster.StartAsync(0);
        return [await cluster.EnqueueAsync(0, body: "first")];
    }

    private sealed class Bootstrap() : MembershipChange(nodes: 3, subject: 0, 0, 1, 2)
    {
        public override Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster) =>
            Task.FromResult<IEnumerable<string>>([]);
    }

    /// <summary>A voter returns without its disk. It is removed, prepared as a new node, and promoted.</summary>
    private sealed class Preparation() : MembershipChange(nodes: 3, subject: 2, 0, 1, 2)
    {
        public override async Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster)
        {
            IEnumerable<string> jobs = await StartThreeAsync(cluster);
            await cluster.StopUntilMissedAsync(Subject);
            cluster.Wipe(Subject);
            return jobs;
        }
    }

    /// <summary>A sole voter gains a second one, and needs it for every quorum from then on.</summary>
    private sealed class Promotion() : MembershipChange(nodes: 2, subject: 1, 0, 1)
    {
        public override Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster) => StartAloneAsync(cluster);
    }

    /// <summary>An operator removes node 2, which is down, and repeats the request until it is answered.</summary>
    private sealed class Removal() : MembershipChange(nodes: 3, subject: 1, 0, 1)
    {
        public override async Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster)
        {
            IEnumerable<string> jobs = await StartThreeAsync(cluster);
            await cluster.StopUntilMissedAsync(2);
            return jobs;
        }

        public override Task BeginAsync(ClusterUnderTest cluster) => Wait.UntilAsync(
            async () =>
            {
                try
                {
                    using HttpResponseMessage response =
                        await cluster.Http.DeleteAsync(cluster.Api(0, $"/members/{cluster.OptionsOf(2).ClusterListen}"));
                    Assert.NotEqual(HttpStatusCode.InternalServerError, response.StatusCode);
                    return response.StatusCode is HttpStatusCode.OK or HttpStatusCode.NotFound;
                }
                catch (HttpRequestException)
                {
                    return false;
                }
            },
            () => $"the voter is removed\n{cluster.Describe()}");
    }

    /// <summary>The cluster grows from three voters to five while the subject is down, and compacts those entries.</summary>
    private sealed class SnapshotAcrossGrowth() : MembershipChange(nodes: 6, subject: 2, 0, 1, 2, 3, 4)
    {
        public override ClusterUnderTest CreateCluster()
        {
            ClusterUnderTest cluster = base.CreateCluster();
            cluster.UseSmallLogs();
            return cluster;
        }

        public override async Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster)
        {
            IEnumerable<string> jobs = await StartThreeAsync(cluster);
            await cluster.StopAsync(Subject);

            // Five voters need five live nodes. The last stays a worker, because the leader prefers another zone.
            cluster.Change(3, options => options with { Zone = "b" });
            cluster.Change(4, options => options with { Zone = "c" });
            await Task.WhenAll(Enumerable.Range(3, 3).Select(cluster.StartAsync));
            await Wait.UntilAsync(
                () => cluster.Running.Take(4).All(node => cluster.Get<VoterSet>(node) is { IsVoter: true, Count: 5 }),
                "there are five voters");
            await cluster.StopAsync(5);
            return [.. jobs, .. await cluster.CompactAsync()];
        }
    }

    /// <summary>A restored node starts, and an empty one joins it. <c>DiskWorkloads</c> interrupts the command itself.</summary>
    private sealed class Restore() : MembershipChange(nodes: 2, subject: 0, 0, 1)
    {
        public override async Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster)
        {
            IEnumerable<string> jobs = await StartAloneAsync(cluster);
            string directory = cluster.OptionsOf(0).DataDirectory;
            await File.WriteAllBytesAsync($"{directory}.backup", await cluster.Http.GetByteArrayAsync(cluster.Api(0, "/backup")));
            await cluster.StopAsync(0);
            cluster.Wipe(0);
            await OfflineData.RestoreAsync($"{directory}.backup", directory);
            cluster.Change(0, options => options with { Peers = cluster.OptionsOf(1).Peers });
            return jobs;
        }
    }

    /// <summary>The survivor of three voters is recovered, and an empty node joins it.</summary>
    private sealed class Recovery() : MembershipChange(nodes: 3, subject: 0, 0, 1)
    {
        public override async Task<IEnumerable<string>> PrepareAsync(ClusterUnderTest cluster)
        {
            IEnumerable<string> jobs = await StartThreeAsync(cluster);
            await cluster.AssertConvergedAsync();
            await cluster.CrashAsync(0, 1, 2);
            cluster.Network.Heal();
            cluster.Wipe(1);
            await OfflineData.RecoverAsync(cluster.OptionsOf(0).DataDirectory, apply: true, default);
            return jobs;
        }
    }
}
