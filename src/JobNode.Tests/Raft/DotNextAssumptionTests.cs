using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging;

namespace JobNode.Tests.Raft;

/// <summary>
/// The compiler checks none of DotNext's private fields and strings that we rely on, and most would fail silently after an
/// upgrade. Elsewhere, <see cref="AdaptiveElectionTimeoutTests"/> checks what the timeout fields do, PromiseTests the names of
/// its metrics, and the format fixtures its files.
/// </summary>
public sealed class DotNextAssumptionTests
{
    [Fact]
    public void Every_private_field_that_we_access_exists_with_its_type()
    {
        const BindingFlags Any = BindingFlags.Public | BindingFlags.NonPublic;
        MethodInfo[] accessors =
        [
            .. typeof(RaftNode).Assembly.GetTypes().Where(type => type.Namespace == typeof(RaftNode).Namespace)
                .SelectMany(type => type.GetMethods(Any | BindingFlags.Static))
                .Where(method => method.IsDefined(typeof(UnsafeAccessorAttribute))),
        ];

        Assert.NotEmpty(accessors);
        Assert.All(accessors, accessor =>
        {
            string owner = accessor.GetParameters()[0].GetCustomAttribute<UnsafeAccessorTypeAttribute>()!.TypeName;
            string name = accessor.GetCustomAttribute<UnsafeAccessorAttribute>()!.Name!;
            FieldInfo? field = Type.GetType(owner, throwOnError: true)!.GetField(name, Any | BindingFlags.Instance);
            Assert.Equal((name, accessor.ReturnType.GetElementType()), (field?.Name, field?.FieldType));
        });
    }

    [Fact]
    public async Task Each_message_has_the_path_and_the_headers_that_we_match()
    {
        await using var cluster = new ClusterUnderTest(3);
        var sent = new ConcurrentQueue<(string Path, string? Type, string? Term)>();
        cluster.Network.OnRequest = request => sent.Enqueue(
            (request.RequestUri!.AbsolutePath, Header(request, RaftHeaders.Type), Header(request, RaftHeaders.Term)));
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int node = (await cluster.WaitForLeaderAsync() + 1) % 3;
        IRaftClusterMember member = cluster.Get<IRaftCluster>(node).Members.First(member => member.IsRemote);

        // A calm cluster would hold back the pre-vote.
        cluster.UseRealTimeouts();

        // With an empty log, this candidate gets no vote.
        const long Term = 1_000_000;
        await AssertSendsAsync(RaftHeaders.PreVote, () => member.PreVoteAsync(Term, 0, 0, default));
        await AssertSendsAsync(RaftHeaders.RequestVote, () => member.VoteAsync(Term, 0, 0, default));

        // Only a message that the transport recognizes stays off the network.
        Assert.False(await member.ResignAsync(default));
        Assert.DoesNotContain(sent, message => message.Type is not null && message.Term is null);

        static string? Header(HttpRequestMessage request, string name) =>
            request.Headers.TryGetValues(name, out IEnumerable<string>? values) ? values.Single() : null;

        async Task AssertSendsAsync(string type, Func<Task> send)
        {
            // The reply does not matter, and may time out on a busy machine.
            await send().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
            Assert.Contains(sent, message => message.Path.StartsWith(DotNextSetup.Path, StringComparison.Ordinal)
                && (message.Type, message.Term) == (type, $"{Term}"));
        }
    }

    [Fact]
    public async Task A_replication_process_reveals_its_voter_and_its_term()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        var seen = new ConcurrentDictionary<(string Voter, long Term), bool>();

        await Wait.UntilAsync(
            () =>
            {
                int leader = Math.Max(0, cluster.Leader());
                cluster.Get<RaftNode>(leader).CoordinateWith((voter, term) =>
                {
                    seen[(voter, term)] = true;
                    return null;
                });
                return cluster.Running.Where(node => node != leader)
                    .All(node => seen.ContainsKey((cluster.Get<VoterSet>(node).Self, cluster.Get<RaftLog>(leader).Term)));
            },
            "the leader looks for the stream of each voter in its term");
    }

    [Fact]
    public async Task Its_log_category_is_the_one_that_we_silence()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();

        ILogger logger = cluster.Get<ILoggerFactory>(0).CreateLogger(cluster.Get<IRaftCluster>(0).GetType());

        Assert.False(logger.IsEnabled(LogLevel.Critical));
    }
}
