using System.Net;
using JobNode.Client.Http;
using JobNode.Harness;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cli.Http;

public sealed class UploadWatchdogTests
{
    private static readonly Uri Livez = new("http://node/livez");

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public async Task A_transfer_is_aborted_when_its_node_fails_the_probes()
    {
        using var http = new HttpClient(new Node(isAlive: false));
        CancellationToken given = default;
        Task<int> transfer = UploadWatchdog.RunAsync(
            async end =>
            {
                given = end;
                await RealTime.DelayAsync(Timeout.InfiniteTimeSpan, end);
                return 1;
            },
            http,
            Livez,
            _time,
            default);
        await AdvanceUntilAsync(() => transfer.IsCompleted, "the transfer ends");

        await Assert.ThrowsAsync<TimeoutException>(() => transfer);
        Assert.True(given.IsCancellationRequested);
    }

    [Fact]
    public async Task A_transfer_to_a_live_node_has_no_timeout()
    {
        var node = new Node(isAlive: true);
        using var http = new HttpClient(node);
        var response = new TaskCompletionSource<int>();
        Task<int> transfer = UploadWatchdog.RunAsync(end => response.Task.WaitAsync(end), http, Livez, _time, default);
        await AdvanceUntilAsync(() => node.Calls >= 20, "the node is probed again and again");

        response.SetResult(7);
        Assert.Equal(7, await transfer);
    }

    private Task AdvanceUntilAsync(Func<bool> condition, string expectation) => Wait.UntilAsync(
        () =>
        {
            _time.Advance(TimeSpan.FromSeconds(3));
            return condition();
        },
        expectation);

    private sealed class Node(bool isAlive) : HttpMessageHandler
    {
        public int Calls { get; private set; }

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Calls++;
            await (isAlive ? Task.CompletedTask : RealTime.DelayAsync(Timeout.InfiniteTimeSpan, cancellationToken));
            return new HttpResponseMessage(HttpStatusCode.NotFound);
        }
    }
}
