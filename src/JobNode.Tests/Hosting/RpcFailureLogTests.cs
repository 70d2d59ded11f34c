using System.Threading.Channels;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Hosting;
using JobNode.Protocol;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Hosting;

public sealed class RpcFailureLogTests
{
    private static readonly ByteString ShortKey = ByteString.CopyFromUtf8("x");

    [Fact]
    public Task A_bug_in_serving_a_stream_is_logged_once() => AssertLoggedOnceAsync(async leader =>
    {
        using AsyncDuplexStreamingCall<Proposals, Outcomes> call = leader.Propose();
        await call.RequestStream.WriteAsync(new() { Commands = { new Command { Pull = new Pull { Key = ShortKey, Top = 1 } } } });
        await call.ResponseStream.MoveNext();
    });

    [Fact]
    public Task A_bug_in_serving_a_single_call_is_logged_once() =>
        AssertLoggedOnceAsync(async leader => await leader.AwaitResultsAsync(new() { BatchKeys = { ShortKey } }));

    [Theory]
    [InlineData(typeof(InvalidOperationException), false, true)]
    [InlineData(typeof(InvalidOperationException), true, false)]
    [InlineData(typeof(ChannelClosedException), false, false)]
    [InlineData(typeof(IOException), false, false)]
    [InlineData(typeof(KeyNotFoundException), true, true)]
    public void An_error_is_a_bug_unless_the_end_of_its_call_explains_it(Type error, bool isAborted, bool isBug) =>
        Assert.Equal(isBug, RpcFailureLog.IsBug((Exception)Activator.CreateInstance(error)!, new CancellationToken(isAborted)));

    private static async Task AssertLoggedOnceAsync(Func<Nodes.NodesClient, Task> callAsync)
    {
        await using var cluster = new ClusterUnderTest(1);
        cluster.Incidents.Allow(nameof(RpcFailureLog));
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        using var handler = new SocketsHttpHandler { UseProxy = false };
        using var channel =
            GrpcChannel.ForAddress($"http://{cluster.OptionsOf(0).ClusterListen}", new() { HttpHandler = handler });

        await Assert.ThrowsAsync<RpcException>(() => callAsync(new(channel)));
        await Assert.ThrowsAsync<RpcException>(() => callAsync(new(channel)));

        Assert.Single(cluster.Log.Format(), line => line.Contains("Error: This node failed to serve another node"));
    }
}
