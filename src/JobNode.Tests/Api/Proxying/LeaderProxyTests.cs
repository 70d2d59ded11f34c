using System.IO.Pipelines;
using JobNode.Api.Proxying;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Tests.Api.Proxying;

public sealed class LeaderProxyTests
{
    [Fact]
    public async Task A_response_that_the_leader_breaks_off_is_aborted_and_is_no_failure_of_this_node()
    {
        var client = new StartedResponse();
        var http = new DefaultHttpContext();
        http.Features.Set<IHttpResponseFeature>(client);
        http.Features.Set<IHttpRequestLifetimeFeature>(client);
        var body = new Pipe();
        await body.Writer.CompleteAsync(new IOException("reset"));
        using var response = new HttpResponseMessage { Content = new StreamContent(body.Reader.AsStream()) };

        Assert.NotNull(await LeaderProxy.RelayAsync(http, response, default));
        Assert.True(client.IsAborted);
    }

    private sealed class StartedResponse : HttpResponseFeature, IHttpRequestLifetimeFeature
    {
        public override bool HasStarted => true;

        public CancellationToken RequestAborted { get; set; }

        public bool IsAborted { get; private set; }

        public void Abort() => IsAborted = true;
    }
}
