using JobNode.Api;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace JobNode.Tests.Api;

public sealed class ClientCommandsTests
{
    [Fact]
    public async Task A_node_that_knows_no_cluster_refuses_a_bulk_request_as_a_whole()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync(0);

        HttpResponseMessage response = await cluster.Http.PostAsync(
            cluster.Api(0, "/jobs?iterations=3"), new StringContent("""{"text":"x"}"""));

        Assert.Equal(StatusCodes.Status503ServiceUnavailable, (int)response.StatusCode);
    }

    [Fact]
    public async Task Commands_are_sent_only_if_the_voters_support_them_all()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();

        // The gate gets a view of the voters that no report overwrites.
        var voters = new VoterSet(cluster.Get<DataDirectory>(0));
        await using ServiceProvider services = new ServiceCollection()
            .AddSingleton(ActivatorUtilities.CreateInstance<ProtocolGate>(cluster.Get<IServiceProvider>(0), voters))
            .AddSingleton(cluster.Get<ConfigGate>(0))
            .BuildServiceProvider();
        var http = new DefaultHttpContext { RequestServices = services };
        var old = new Command { Release = "nobody" };
        var newer = new Command { ExpireSparingChains = new ExpireShort { Expire = new Expire { Max = 1 } } };

        // Until the protocol is known, only the commands that depend on it wait.
        Assert.Single(await SendAsync(old));
        Task<IReadOnlyList<Outcome>> waiting = SendAsync(old, newer);
        voters.SetProtocol(LogProtocol.CancelledChains);
        Assert.Equal(2, (await waiting).Count);

        voters.SetProtocol(LogProtocol.CancelledChains - 1);
        ProblemException refusal = await Assert.ThrowsAsync<ProblemException>(() => SendAsync(old, newer, old));
        Assert.Equal(StatusCodes.Status501NotImplemented, refusal.Problem.Status);

        Task<IReadOnlyList<Outcome>> SendAsync(params Command[] commands) =>
            cluster.Get<CommandRouter>(0).SendAsync(commands, http).AsTask();
    }
}
