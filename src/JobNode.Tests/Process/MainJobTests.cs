using System.Security.Cryptography;
using System.Text.Json;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>What jobnode is for, from end to end: real processes, default settings, and plain curl.</summary>
public sealed class MainJobTests : IDisposable
{
    private const int Nodes = 3;

    private readonly TempPath _file = TempPath.CreateFile();
    private readonly Dictionary<string, string> _expected = [];

    [Fact]
    [BinaryTest]
    public Task Three_nodes_return_every_result_once_although_their_leader_is_killed() => RunAsync(Needs.Binary(), []);

    /// <summary>These nodes spend most of their time compiling code, and the variables make that cheaper.</summary>
    [Fact]
    public Task Three_nodes_of_the_quick_build_return_every_result_once_although_their_leader_is_killed() =>
        RunAsync(Needs.QuickBuild(), new() { ["DOTNET_EnableWriteXorExecute"] = "0", ["DOTNET_TC_CallCounting"] = "0" });

    public void Dispose() => _file.Dispose();

    private async Task RunAsync(string binary, Dictionary<string, string> variables)
    {
        // Neither the nodes nor the CLI may use a proxy. Nothing listens at this one.
        variables["http_proxy"] = $"http://127.0.0.1:{FreePorts.Take(1)[0]}";
        variables["no_proxy"] = "example.invalid";
        using PublishedCluster cluster = await PublishedCluster.StartAsync(Nodes, variables, binary);
        foreach (int iterations in (int[])[1, 3, 1_000, 20_000])
        {
            await EnqueueAtEachAsync(cluster.Urls, iterations);
        }

        // The binary has real timeouts, so leadership may have moved since the start.
        await cluster.WaitUntilReadyAsync();
        cluster.Kill(cluster.Leader);
        Uri[] survivors = [.. cluster.Urls.Where((_, node) => node != cluster.Leader)];
        await EnqueueAtEachAsync(survivors, iterations: 500);

        List<PulledJob> pulled = [];
        await Wait.UntilAsync(
            async () =>
            {
                foreach (Uri node in survivors)
                {
                    string json = await OneNode.CurlAsync("-X", "POST", $"{node}pullCompleted?top=5");
                    pulled.AddRange(JsonSerializer.Deserialize(json, ApiJson.Default.ListPulledJob)!);
                }

                return pulled.Count >= _expected.Count;
            },
            () => $"{_expected.Count} results arrive, not {pulled.Count}");
        Assert.Equal(_expected, pulled.ToDictionary(job => job.Id, job => job.Result));

        Subprocess cli = await Subprocess.TryAsync(
            binary, ["batches", "--node", survivors[0].Authority], variables: variables.Select(pair => (pair.Key, pair.Value)));
        Assert.True(cli.Code == 0, cli.Errors);
    }

    private async Task EnqueueAtEachAsync(IEnumerable<Uri> nodes, int iterations)
    {
        foreach (Uri node in nodes)
        {
            byte[] data = new byte[100_000];
            new Random(_expected.Count).NextBytes(data);
            await File.WriteAllBytesAsync(_file, data);
            string json = await OneNode.CurlAsync($"{node}enqueue?iterations={iterations}", "-F", $"data=@{_file}", "-X", "PUT");
            byte[] digest = Enumerable.Range(0, iterations).Aggregate(data, (previous, _) => SHA512.HashData(previous));
            _expected.Add(JsonSerializer.Deserialize(json, ApiJson.Default.EnqueuedJob)!.Id, Convert.ToHexStringLower(digest));
        }
    }
}
