using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli;

/// <summary>
/// A real node with the clients ana and bob, the operator op, and a consumer that may only pull. It has no hash threads: a job of
/// one iteration completes when it is enqueued, and any other stays pending. Tests share it, so each uses its own batch.
/// </summary>
public sealed class SharedNode : IAsyncLifetime
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    internal string Address => Cluster.Api(0, "/").Authority;

    private ClusterUnderTest Cluster { get; set; } = null!;

    public async ValueTask InitializeAsync()
    {
        string tokens = Path.Combine(_directory.FullName, "tokens");
        await File.WriteAllTextAsync(
            tokens,
            $"{TokenOf("op")} admin op\n{TokenOf("ana")} enqueue,pull ana\n{TokenOf("bob")} enqueue,pull bob\n"
            + $"{TokenOf("consumer")} pull consumer\n");
        Cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { ApiTokenFile = tokens });
        Cluster.Http.DefaultRequestHeaders.Authorization = new("Bearer", TokenOf("op"));
        await Cluster.StartAsync();
        await Cluster.WaitForLeaderAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await Cluster.DisposeAsync();
        _directory.Dispose();
    }

    internal static string[] LinesOf(CliRun run) => run.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries);

    internal Task<CliRun> RunAsync(string client, string line, TextReader? answers = null, LenientClock? clock = null) =>
        CliRun.OfAsync(
            clock ?? new LenientClock(), answers, line.Split(' '), ("JOBNODE_NODE", Address), ("JOBNODE_TOKEN", TokenOf(client)));

    /// <summary>Creates a directory whose files are named 0, 1 and so on, and all differ from any other.</summary>
    internal string MakeFiles(int count)
    {
        string directory = Directory.CreateDirectory(Path.Combine(_directory, $"{Guid.NewGuid():N}")).FullName;
        for (int i = 0; i < count; i++)
        {
            File.WriteAllText($"{directory}/{i}", $"{directory}/{i}");
        }

        return directory;
    }

    /// <returns>The IDs of the new jobs.</returns>
    internal async Task<string[]> EnqueueAsync(string client, string batch, int count, int iterations = 1000)
    {
        CliRun run = await RunAsync(client, $"enqueue {MakeFiles(count)} --iterations {iterations} --batch {batch}");
        Assert.Equal(0, run.Code);
        return LinesOf(run);
    }

    /// <summary>Uploads an empty job of one iteration as op, under a name that the CLI would not give it.</summary>
    /// <returns>Its ID.</returns>
    internal async Task<string> UploadAsync(string batch, string name)
    {
        using HttpResponseMessage response = await Cluster.Http.PutAsync(
            Cluster.Api(0, $"/enqueue?iterations=1&batch={batch}&name={name}"), content: null);
        response.EnsureSuccessStatusCode();
        return LinesOf(await RunAsync("op", $"jobs --batch {batch}"))[^1].Split(' ')[0];
    }

    /// <summary>Counts the jobs of all clients.</summary>
    internal async Task<int> CountAsync(string batch, string state) =>
        LinesOf(await RunAsync("op", $"jobs --all --batch {batch} --state {state}")).Length - 2;

    internal static string TokenOf(string client) => $"the-secret-token-of-{client}";
}
