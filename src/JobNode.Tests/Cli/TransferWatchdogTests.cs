using System.Net;
using JobNode.Cli;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cli;

public sealed class TransferWatchdogTests
{
    private static readonly Uri Livez = new("http://node/livez");

    private readonly FakeTimeProvider _time = new();

    [Fact]
    public async Task A_call_ends_when_its_node_answers_nothing_else_either()
    {
        using var http = new HttpClient(new Node(isAlive: false));
        CancellationToken given = default;
        Task<int> call = TransferWatchdog.RunAsync(
            async end =>
            {
                given = end;
                await Task.Delay(Timeout.InfiniteTimeSpan, end);
                return 1;
            },
            http,
            Livez,
            _time,
            default);
        while (!call.IsCompleted)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            await Task.Delay(1);
        }

        await Assert.ThrowsAsync<TimeoutException>(() => call);
        Assert.True(given.IsCancellationRequested);
    }

    [Fact]
    public async Task A_call_to_a_node_that_is_alive_takes_as_long_as_it_needs()
    {
        var node = new Node(isAlive: true);
        using var http = new HttpClient(node);
        var answer = new TaskCompletionSource<int>();
        Task<int> call = TransferWatchdog.RunAsync(end => answer.Task.WaitAsync(end), http, Livez, _time, default);
        while (node.Calls < 20)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
            await Task.Delay(1);
        }

        answer.SetResult(7);
        Assert.Equal(7, await call);
    }

    private sealed class Node(bool isAlive) : HttpMessageHandler
    {
        public int Calls { get; private set; }

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            Calls++;
            await Task.Delay(isAlive ? TimeSpan.Zero : Timeout.InfiniteTimeSpan, cancellationToken);
            return new HttpResponseMessage(HttpStatusCode.NotFound);
        }
    }
}
