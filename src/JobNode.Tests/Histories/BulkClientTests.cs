using System.Net;
using JobNode.Chaos;
using JobNode.Chaos.Load;
using JobNode.Tests.Support;

namespace JobNode.Tests.Histories;

/// <summary>Runs the bulk client of <c>make chaos</c> against a node whose responses to cancellations may be false.</summary>
public sealed class BulkClientTests(OneNode node) : IClassFixture<OneNode>
{
    /// <summary>A round for each scope.</summary>
    private const int Steps = 30;

    [Theory]
    [InlineData("none", null)]
    [InlineData("refusal", "was refused with")]
    [InlineData("success", "returned {\"jobs\":1}")]
    public async Task A_false_refusal_or_a_false_success_is_found(string lie, string? finding)
    {
        using var directory = TempPath.CreateDirectory();
        using (var report = new Report(directory, lie))
        {
            using var http = new HttpClient(new Liar(lie) { InnerHandler = new SocketsHttpHandler() });
            var sender = new RequestSender(http, [node.Http.BaseAddress!], new History(report), report, new Random(1));
            var client = new BulkClient(lie, "127.0.0.1", sender, report, new Random(1));
            for (int step = 0; step < Steps; step++)
            {
                await client.StepAsync();
            }

            await client.EndRoundAsync();
        }

        string log = await File.ReadAllTextAsync(Path.Combine(directory, "run.log"));
        Assert.True(finding is null ? log.Length == 0 : log.Contains(finding, StringComparison.Ordinal), log);
        Assert.Equal(0, (await node.Cluster.StatusAsync(0)).Queue.Pending);
    }

    /// <summary>Lies about the first attempt at each cancellation by ID.</summary>
    private sealed class Liar(string lie) : DelegatingHandler
    {
        private readonly HashSet<Uri> _seen = [];

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (lie == "none" || !request.RequestUri!.PathAndQuery.StartsWith("/jobs/cancel?id=", StringComparison.Ordinal)
                || !_seen.Add(request.RequestUri))
            {
                return await base.SendAsync(request, cancellationToken);
            }

            if (lie == "success")
            {
                return new(HttpStatusCode.OK) { Content = new StringContent("{\"jobs\":1}") };
            }

            using HttpResponseMessage applied = await base.SendAsync(request, CancellationToken.None);
            return new(HttpStatusCode.ServiceUnavailable) { Content = new StringContent("{\"type\":\"/problems/no-quorum\"}") };
        }
    }
}
