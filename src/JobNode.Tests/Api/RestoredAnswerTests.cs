using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

public sealed partial class RestoredAnswerTests : IDisposable
{
    /// <summary>Routes that describe the node, the caller or the API rather than the replicated state.</summary>
    private static readonly string[] Unrelated =
        ["/backup", "/ca.pem", "/caller", "/events", "/livez", "/metrics", "/openapi.json", "/readyz", "/readyz/voter"];

    private readonly TempPath _root = TempPath.CreateDirectory();

    [Fact]
    public async Task Every_route_answers_the_same_after_a_restart_from_a_snapshot_and_after_a_restore()
    {
        await using var original = new ClusterUnderTest(1, adapt: (options, _) => options with { EntriesPerSnapshot = 25 });
        await original.StartAsync();
        await original.WaitForLeaderAsync();
        (await original.Http.PutAsync(original.Api(0, "/config/max-jobs?value=5000"), null)).EnsureSuccessStatusCode().Dispose();
        await ApplyRandomLogAsync(original);
        List<string> expected = await ReadAllAsync(original);

        (string backup, string directory) = (Path.Combine(_root, "backup"), Path.Combine(_root, "restored"));
        await File.WriteAllBytesAsync(backup, await original.Http.GetByteArrayAsync(original.Api(0, "/backup")));
        await OfflineData.RestoreAsync(backup, directory);
        await using var restored = new ClusterUnderTest(1, adapt: (options, _) => options with { DataDirectory = directory });
        await original.StopAsync(0);
        await Task.WhenAll(original.StartAsync(), restored.StartAsync());

        Assert.NotNull(original.JobsOf(0).Snapshot);
        foreach (ClusterUnderTest cluster in (ClusterUnderTest[])[original, restored])
        {
            List<string> actual = await ReadAllAsync(cluster);
            Assert.Equal(expected.Count, actual.Count);
            Assert.All(expected.Zip(actual), pair => Assert.Equal(pair.First, pair.Second));
        }

        Assert.Equal(await PullAllAsync(original), await PullAllAsync(restored));
    }

    public void Dispose() => _root.Dispose();

    private static async Task ApplyRandomLogAsync(ClusterUnderTest cluster)
    {
        var random = new RandomCommands(seed: 1) { BatchKeyOf = number => StoredKeys.OfBatch($"batch{number}").ToBytes() };
        for (int entry = 0; entry < 60; entry++)
        {
            Command[] commands = [.. Enumerable.Range(0, 10).Select(_ => random.Next()).Where(command => command.JumpMs == 0)];

            // The node has its own clock: all finished jobs are old enough to expire, and no lease ends during the test.
            foreach (Command command in commands)
            {
                command.Expire?.FinishedBeforeMs = Limits.MaxTimeMs;
                command.Expire?.Max = 2;
                command.Lease?.DurationMs = Limits.MaxLeaseMs;
            }

            await cluster.Get<CommandRouter>(0).SendAsync(commands, default);
        }
    }

    /// <summary>Requests every GET route of the OpenAPI description, for every job, batch and client.</summary>
    private static async Task<List<string>> ReadAllAsync(ClusterUnderTest cluster)
    {
        await cluster.WaitForLeaderAsync();
        await Wait.UntilAsync(
            async () => !(await cluster.StatusAsync(0)).Queue.LastKnown, () => "the leader has made a report");
        JsonNode description = JsonNode.Parse(await cluster.Http.GetStringAsync(cluster.Api(0, "/openapi.json")))!;
        string[] ids = cluster.JobsOf(0).Read(
            tables => QueueFixture.ListAll(tables).Select(job => $"{new JobId(job.Id)}").ToArray());
        string[] batches = ["batch1", "batch2", "batch3"];
        string[] clients = ["", .. Enumerable.Range(0, 5).Select(number => $"client=client{number}")];
        Assert.InRange(ids.Length, 10, 100);

        // The room belongs to the machine, and the history grows older.
        QueueStatus queue = (await cluster.StatusAsync(0)).Queue with { RoomBytes = null, RoomLimit = null, HistorySeconds = 0 };
        var answers = new List<string> { $"{queue}" };
        foreach (string route in description["paths"]!.AsObject().Where(path => path.Value!["get"] is not null)
            .Select(path => path.Key).Except([.. Unrelated, "/status"]))
        {
            IEnumerable<string> paths = route switch
            {
                "/jobs" => clients.SelectMany(client => (string[])[$"/jobs?{client}", $"/jobs?limit=3&batch=batch1&{client}"]),
                "/batches" => clients.Select(client => $"/batches?{client}"),
                "/clients" or "/config" or "/invitations" or "/certificates" or "/tokens" => [route],
                "/config/{name}/preview" => ["/config/retention/preview?value=0"],
                "/batches/{name}" => batches.SelectMany(_ => clients, (batch, client) => $"/batches/{batch}?{client}"),
                "/results" => batches.SelectMany(_ => clients, (batch, client) => $"/results?batch={batch}&{client}"),
                _ when route.StartsWith("/jobs/{id}", StringComparison.Ordinal) =>
                    ids.Select(id => route.Replace("{id}", id, StringComparison.Ordinal)),
                _ => throw new InvalidOperationException($"{route} is new: compare it here, or list it as unrelated"),
            };
            foreach (string path in paths)
            {
                using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(0, path));
                Assert.True((int)response.StatusCode is 200 or 404 or 409, $"{path}: {response.StatusCode}");

                // A problem names the node.
                string answer = response.IsSuccessStatusCode ? await response.Content.ReadAsStringAsync() : "none";
                answers.Add($"{path}: {LeaseExpiry().Replace(answer, "")}");
            }
        }

        return answers;
    }

    private static async Task<string> PullAllAsync(ClusterUnderTest cluster)
    {
        var pulled = new List<string>();
        foreach (string query in (string[])["top=1&client=client1", "top=2&batch=batch2", "top=2&order=newest", "top=99"])
        {
            using HttpResponseMessage response = await cluster.Http.PostAsync(cluster.Api(0, $"/pullCompleted?{query}"), null);
            pulled.Add(await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync());
        }

        return string.Concat(pulled);
    }

    /// <summary>A lease is extended by the time for which the cluster was down.</summary>
    [GeneratedRegex("""[\d.:TZ-]+(?=","\w+":"Returns to the queue)""", RegexOptions.None, matchTimeoutMilliseconds: 10_000)]
    private static partial Regex LeaseExpiry();
}
