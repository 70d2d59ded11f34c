using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using JobNode.Harness;
using JobNode.Membership.Config;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>Adds and removes stored tokens, across elections, and plays a client that still has the last one.</summary>
internal sealed class TokenRemovals(ClusterUnderTest cluster)
{
    private static readonly string[] Requests =
    [
        "PUT /enqueue?iterations=1",
        "POST /jobs?iterations=1 {\"text\":\"x\"}",
        "POST /pullCompleted?top=1",
        $"POST /ack [\"{Guid.CreateVersion7()}\"]",
        $"DELETE /jobs/{Guid.CreateVersion7()}",
        "GET /jobs",
        "POST /tokens/kept?scopes=admin",
    ];

    private volatile string _removed = "";

    /// <summary>Makes the cluster require tokens, and gives its own client one.</summary>
    public async Task CloseClusterAsync() =>
        cluster.Http.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", await AddAsync());

    /// <summary>Returns an admin's token that all running nodes know.</summary>
    public async Task<string> AddAsync()
    {
        string token = Secrets.Create();
        await ChangeAsync(new() { AddToken = new() { Hash = Secrets.Hash(token), Name = "ana", Scopes = { "admin" } } }, -1);
        await UntilAllAgreeAsync(token, isValid: true, absent: -1);
        return token;
    }

    /// <summary>Returns once all nodes but one have heard of the removal.</summary>
    public async Task RemoveAsync(string token, int absent)
    {
        cluster.Log.Note($"removes a token without node {absent}");
        await ChangeAsync(new() { RemoveGrant = Secrets.Hash(token) }, absent);
        await UntilAllAgreeAsync(token, isValid: false, absent);
        _removed = token;
    }

    /// <summary>Sends each kind of request with the removed token, or with none before the first removal.</summary>
    public async Task AssertRefusedAsync(int node, CancellationToken end) =>
        await Task.WhenAll(Requests.Select(line => AssertRefusedAsync(node, line, _removed, end)));

    public async Task KeepTryingAsync(int node, CancellationToken end)
    {
        string token = _removed;
        for (int next = 0; !end.IsCancellationRequested; next++)
        {
            try
            {
                await RealTime.DelayAsync(50, end);
                await AssertRefusedAsync(node, Requests[next % Requests.Length], token, end);
            }
            catch (Exception error) when (error is SocketException or OperationCanceledException)
            {
                // The node has stopped, or the test has ended.
            }
        }
    }

    private async Task AssertRefusedAsync(int node, string line, string token, CancellationToken end)
    {
        string[] words = line.Split(' ');
        using var request = new HttpRequestMessage(new HttpMethod(words[0]), cluster.Api(node, words[1]));
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
        request.Content = new StringContent(words.ElementAtOrDefault(2) ?? "");
        try
        {
            using HttpResponseMessage response = await cluster.Http.SendAsync(request, end);
            string text = await response.Content.ReadAsStringAsync(end);

            // A bulk enqueue reports the lack of a leader in its lines.
            bool isRefused = response.StatusCode == HttpStatusCode.Unauthorized || text.Contains("\"status\":503");
            Assert.True(isRefused, $"node {node} answers {line} without a valid token: {text}");
        }
        catch (HttpRequestException) when (token.Length > 0)
        {
            // The node is down, or has aborted a waiting request because its token is gone.
        }
    }

    private Task UntilAllAgreeAsync(string token, bool isValid, int absent) => Wait.UntilAsync(
        () => !cluster.Inspect(node => node == absent || Accepts(node, token) == isValid).Contains(false),
        "the nodes have the new config");

    private bool Accepts(int node, string token) => cluster.Get<AcceptedTokens>(node).Find(token) is not null;

    private Task ChangeAsync(ConfigChange change, int absent) => Wait.UntilAsync(
        async () =>
        {
            int leader = cluster.Leader();
            if (leader < 0 || leader == absent)
            {
                return false;
            }

            try
            {
                await cluster.Get<LeaderConfig>(leader).ChangeAsync([change], CancellationToken.None);
                return true;
            }
            catch (LeaderLostException)
            {
                return false;
            }
        },
        () => $"a leader changes the config\n{cluster.Describe()}");
}
