using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft.Proposing;

/// <summary>Through <see cref="Incidents"/>, any other cluster test fails if an election, a shutdown or a disk failure is
/// logged as a bug.</summary>
public sealed class ProposerTests
{
    [Fact]
    public Task A_bug_in_preparing_an_entry_is_logged_once_and_later_commands_commit() =>
        AssertLoggedOnceAsync([new Command { IsConfined = true, Enqueue = new Job { Key = ByteString.CopyFromUtf8("short") } }]);

    [Fact]
    public Task A_bug_in_enumerating_commands_is_logged_once_and_later_commands_commit() =>
        AssertLoggedOnceAsync(Enumerable.Range(0, 1).Select<int, Command>(_ => throw new InvariantException("a bug")));

    private static async Task AssertLoggedOnceAsync(IEnumerable<Command> commands)
    {
        await using var cluster = new ClusterUnderTest(1);
        cluster.Incidents.Allow(nameof(Proposer));
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        for (int attempt = 0; attempt < 3; attempt++)
        {
            Task proposing = cluster.Get<Proposer>(0).ProposeInBackgroundAsync(commands);
            await Wait.UntilAsync(() => proposing.IsCompleted, "the proposal has failed");
            Assert.False((await Assert.ThrowsAsync<LeaderLostException>(() => proposing)).MayBeLogged);
        }

        string line = Assert.Single(cluster.Log.Format(), text => text.Contains("Error: This node failed to propose"));
        Assert.Contains(nameof(Proposer), line);
        await cluster.EnqueueAsync(0);
    }
}
