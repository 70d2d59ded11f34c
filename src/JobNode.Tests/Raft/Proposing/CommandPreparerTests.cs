using System.Text;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft.Proposing;

public sealed class CommandPreparerTests : IDisposable
{
    private const string Hidden = "hidden-directory";

    private readonly TempPath _root = TempPath.CreateDirectory();

    [Fact]
    public async Task No_journal_holds_the_absolute_path_of_a_file_however_it_was_sent()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        List<string> names = [];

        // The leader's own commands reach the proposer as objects, and those of a follower as bytes.
        foreach (int node in (int[])[leader, (leader + 1) % 3])
        {
            await SendOverHttpAsync(cluster, node, names);
            await SendWithCliAsync(cluster, node, names);
        }

        foreach (int node in cluster.Running)
        {
            string directory = cluster.Get<DataDirectory>(node).Journal;
            await Wait.UntilAsync(
                () => Task.FromResult(names.TrueForAll(ReadAll(directory).Contains)), () => "the journal has every name");

            // The path of a folder is logged with its sender, but never followed by the name of a file.
            string journal = ReadAll(directory);
            Assert.Empty(names.FindAll(name => journal.Contains($"{Hidden}/{name}", StringComparison.Ordinal)));
        }
    }

    [Fact]
    public void An_entry_loses_the_paths_and_old_keys_of_its_files_and_nothing_else()
    {
        Entry entry = EntryWith($"/{Hidden}/a", legacyKey: "old");

        CommandPreparer.Prepare(new JobStateMachine().Tables, entry, LogProtocol.Current);

        Entry expected = EntryWith("", legacyKey: "");
        expected.Commands[0].EnqueueFiles.Paths.Clear();
        expected.Commands[0].EnqueueFiles.LegacyKeys.Clear();
        Assert.Equal(expected, entry);

        Entry EntryWith(string path, string legacyKey)
        {
            var files = new FileJobs
            {
                Settings = new Job { Iterations = 3, SourceKey = 1 },
                Rows = JobRow.ToBytes([new JobRow { Id = 1, Key = 2 }]),
                Names = { "a" },
                Paths = { path },
                LegacyKeys = { legacyKey },
            };
            return new Entry { Commands = { LogProtocol.ToEnqueue(files) } };
        }
    }

    [Fact]
    public void Old_keys_are_not_logged_once_the_state_cannot_hold_any()
    {
        var machine = new JobStateMachine();
        machine.Apply(RandomCommands.NameClients(), 1);
        machine.Apply(new Command { UseFairLimits = true }, 1);
        ByteString key = UInt128.One.ToBytes();
        var job = new Job { OldKeys = { key } };
        var pull = new Pull { OldKeys = { key }, OldBatchKeys = { key } };

        CommandPreparer.Prepare(
            machine.Tables,
            new Entry { Commands = { new Command { Enqueue = job }, new Command { Pull = pull } } },
            LogProtocol.Current);

        Assert.False(machine.Tables.LegacyRules.MayHaveOldKeys);
        Assert.Equal((new Job(), new Pull()), (job, pull));
    }

    public void Dispose() => _root.Dispose();

    private static async Task SendOverHttpAsync(ClusterUnderTest cluster, int node, List<string> names)
    {
        string plain = $"iterations=3&source=s{node}";
        string ofRun = $"batch=b{node}&source=s{node}&run=r{node}";
        await cluster.RequestAsync(HttpMethod.Post, node, $"/senders?{ofRun}", ApiJson.Default.RunView);
        foreach (string query in (string[])[plain, $"{ofRun}&iterations=3"])
        {
            await UploadAsync(query, new StringContent("x"));
            await UploadAsync(query, new MultipartFormDataContent { { new StringContent("x"), "data", "x.txt" } });
            await UploadAsync(query, new FormUrlEncodedContent([new("data", "x")]));
            await UploadAsync(query, new FormUrlEncodedContent([new("data", "x"), new("idempotencyKey", $"key-{names.Count}")]));
            await SendLineAsync(query, "\"text\":\"x\"");
            await SendLineAsync(query, $"\"digest\":\"{new string('1', 128)}\"");
            await SendLineAsync(query, "\"text\":\"x\",\"hash\":\"sha256\",\"proof\":true");
            await SendLineAsync(query, $"\"text\":\"x\",\"idempotencyKey\":\"key-{names.Count}\"");
        }

        Task UploadAsync(string query, HttpContent body)
        {
            string name = AddName(names);
            return PostAsync($"/enqueue?{query}&name={name}&path=/{Hidden}/{name}", body);
        }

        Task SendLineAsync(string query, string fields)
        {
            string name = AddName(names);
            string line = $$"""{"name":"{{name}}","path":"/{{Hidden}}/{{name}}",{{fields}} }""";
            return PostAsync($"/jobs?{query}", new StringContent(line));
        }

        async Task PostAsync(string path, HttpContent body) =>
            Assert.NotNull((await cluster.Http.PostAsync(cluster.Api(node, path), body)).Read(ApiJson.Default.EnqueuedJob).Id);
    }

    /// <summary>The names are paths as they were typed, so a link keeps the real directory out of them.</summary>
    private async Task SendWithCliAsync(ClusterUnderTest cluster, int node, List<string> names)
    {
        string real = Directory.CreateDirectory(Path.Combine(_root, $"real{node}", Hidden)).FullName;
        string link = Directory.CreateSymbolicLink(Path.Combine(_root, $"link{node}"), real).FullName;
        string file = Path.Combine(link, AddName(names));
        await File.WriteAllTextAsync(file, "x");

        CliRun run = await CliRun.OfAsync(
            ["enqueue", link, "--iterations=3", $"--batch=cli{node}"], ("JOBNODE_NODE", cluster.Api(node, "").ToString()));

        Assert.True(run.Code == 0, run.Errors);
    }

    private static string AddName(List<string> names)
    {
        names.Add($"file-{names.Count}.txt");
        return names[^1];
    }

    private static string ReadAll(string directory) => string.Concat(Directory.GetFiles(directory).Select(path =>
    {
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        using var reader = new StreamReader(file, Encoding.Latin1, detectEncodingFromByteOrderMarks: false);
        return reader.ReadToEnd();
    }));
}
