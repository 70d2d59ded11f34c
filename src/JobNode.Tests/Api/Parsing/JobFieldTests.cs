using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Parsing;

/// <summary>Follows every <see cref="JobField"/> through the product, so that a new one cannot be forgotten anywhere.</summary>
public sealed class JobFieldTests(OneNode node) : IClassFixture<OneNode>, IDisposable
{
    private const string Key = "idempotencyKey";

    /// <summary>Only a lock sets this, which SecretJobsTests covers.</summary>
    private const string Secret = "secret";

    /// <summary>A value other than the default, as it is displayed, and whether a retry must repeat it.</summary>
    private static readonly Dictionary<string, (string Text, bool IdentifiesJob)> Samples = new()
    {
        ["iterations"] = ("7", true),
        ["priority"] = ("6", true),
        ["name"] = ("report.txt", false),
        ["batch"] = ("night", false),
        [Key] = ("key", false),
        ["proof"] = ("true", true),
        ["hash"] = ("sha256", true),
    };

    /// <summary>These only identify a file and its run, which FileTests covers.</summary>
    private static readonly string[] OfFiles = ["source", "path", "run"];

    private static readonly string[] Ways =
        ["query", "form", "URL-encoded form", "bulk query", "bulk form", "line", "digest", "file", "CLI"];

    private readonly TempPath _root = TempPath.CreateDirectory();

    public static TheoryData<string> Fields => [.. Samples.Keys];

    [Fact]
    public void Every_field_has_a_sample() => Assert.Equal(
        JobField.All.Where(field => !field.IsData).Select(field => field.Name).Except(OfFiles),
        [.. Samples.Keys, Secret]);

    [Fact]
    public async Task Every_field_survives_every_way_in_and_a_restore()
    {
        var sent = new List<(string Field, string Way, string Text, string Id)>();
        foreach ((string field, string way) in Samples.Keys.SelectMany(_ => Ways, (field, way) => (field, way)))
        {
            // The CLI names a job after its file.
            string text = field == Key ? $"key-{sent.Count}" : Samples[field].Text;
            if ((field, way) is not ("name", "CLI"))
            {
                sent.Add((field, way, text, await SendAsync(way, JobField.Named(field), text, data: $"data-{sent.Count}")));
            }
        }

        (string backup, string directory) = (Path.Combine(_root, "backup"), Path.Combine(_root, "restored"));
        await File.WriteAllBytesAsync(backup, await node.Http.GetByteArrayAsync("/backup"));
        await OfflineData.RestoreAsync(backup, directory);
        await using var restored = new ClusterUnderTest(1, adapt: (options, _) => options with { DataDirectory = directory });
        await restored.StartAsync();
        await restored.WaitForLeaderAsync();

        foreach (ClusterUnderTest cluster in (ClusterUnderTest[])[node.Cluster, restored])
        {
            foreach ((string field, string way, string text, string id) in sent)
            {
                Assert.True(
                    await ShowsAsync(cluster, id, field, text),
                    $"A job lacks the {field} of its {way}{(cluster == restored ? " after a restore" : "")}.");
            }
        }
    }

    [Fact]
    public async Task The_CLI_shows_every_field_of_the_JSON()
    {
        string[] shown = [.. Samples.Keys.Except([Key, "proof"])];
        string id = await node.EnqueueAsync("x", string.Join('&', shown.Select(field => $"{field}={Samples[field].Text}")));
        string[] lines = (await RunCliAsync("jobs", id)).Split('\n');

        Assert.All(shown, field => Assert.Contains(lines, line => line.Contains(field) && line.Contains(Samples[field].Text)));
    }

    [Theory]
    [MemberData(nameof(Fields))]
    public void A_field_is_in_the_state_digest_and_in_snapshots_until_its_job_expires(string field)
    {
        (JobStateMachine with, JobStateMachine without) = (Holding(JobWith(field)), Holding(JobWith(null)));
        using var snapshot = new JobSnapshot(with.Tables);
        using var bytes = new MemoryStream();
        snapshot.Write(bytes);

        Assert.NotEqual(without.Tables.Checksum, with.Tables.Checksum);
        Assert.Equal(with.Tables.Checksum, JobSnapshot.Read(new MemoryStream(bytes.ToArray())).Checksum);
        foreach (JobStateMachine machine in (JobStateMachine[])[with, without])
        {
            // Only a named client is forgotten with its queues.
            machine.Apply(RandomCommands.NameClients(), 1);
            machine.Apply(new Command { Cancel = JobWith(null).Id }, 1);
            machine.Apply(new Command { Expire = new Expire { FinishedBeforeMs = 2, Max = 1 } }, 2);
        }

        Assert.Equal(without.Tables.Checksum, with.Tables.Checksum);
    }

    [Theory]
    [MemberData(nameof(Fields))]
    public void A_retry_must_repeat_the_fields_that_identify_a_job(string field)
    {
        ByteString key = UInt128.One.ToBytes();
        JobStateMachine machine = Holding(new Job(JobWith(null)) { Key = key });
        Outcome retry = machine.Apply(LogProtocol.ToEnqueue(new Job(JobWith(field)) { Id = key, Key = key }), 1);

        Assert.Equal(Samples[field].IdentifiesJob ? Code.KeyReused : Code.Duplicate, retry.Code);
        Assert.True(!Samples[field].IdentifiesJob || TestFiles.KeyOf(Parse(field)) != TestFiles.KeyOf(Parse(null)));
    }

    [Theory]
    [MemberData(nameof(Fields))]
    public void A_field_needs_the_protocol_that_introduced_it(string field)
    {
        (Job with, Job without) = (JobWith(field), JobWith(null));
        uint introduced = Job.Descriptor.Fields.InFieldNumberOrder()
            .Where(wire => !Equals(wire.Accessor.GetValue(with), wire.Accessor.GetValue(without)))
            .Max(wire => wire.FieldNumber) switch
        {
            < Job.HashFieldNumber => 0,
            Job.HashFieldNumber => HashFunction.Of(with.Hash).Protocol,
            _ => throw new InvalidOperationException($"Older voters would ignore {field}: give it a new protocol, also here."),
        };

        Assert.Equal(introduced, LogProtocol.RequiredBy(with));
        Assert.Equal(introduced, LogProtocol.RequiredBy(LogProtocol.ToEnqueue(with)));
        Assert.InRange(LogProtocol.RequiredBy(Holding(with).Tables), introduced, LogProtocol.Current);
    }

    [Theory]
    [InlineData("clients/python/jobnode.py", @"def enqueue\([^)]*")]
    [InlineData("clients/javascript/jobnode.js", @"const settingsOf = \([^)]*")]
    [InlineData("clients/javascript/jobnode.d.ts", @" enqueue\([^)]*")]
    [InlineData("docs/http.md", "[`?]")]
    public void The_libraries_and_the_manual_have_every_field(string file, string prefix)
    {
        // The libraries derive the name and the key for each job themselves.
        string text = File.ReadAllText(Repository.PathOf(file));
        Assert.All(Samples.Keys.Except(["name", Key]), field => Assert.Matches($@"{prefix}\b{field}\b", text));
    }

    [Fact]
    public void Every_command_declares_its_protocol() => Assert.All(Command.Descriptor.Oneofs[0].Fields, kind =>
    {
        var command = new Command();
        kind.Accessor.SetValue(command, kind.Accessor.GetValue(command) ?? kind.MessageType.Parser.ParseFrom([]));
        command.Lease?.Pull = new Pull();
        command.EnqueueFiles?.Settings = new Job();
        Assert.InRange(LogProtocol.RequiredBy(command), 0u, LogProtocol.Current);
    });

    public void Dispose() => _root.Dispose();

    /// <summary>Returns a job with one field's sample, or with none.</summary>
    private static NewJob Parse(string? field)
    {
        var fields = new JobFields();
        foreach ((string name, string text) in WithIterations(field, field is null ? "" : Samples[field].Text))
        {
            fields.Set(name, text);
        }

        return fields.ToJob(Limits.MaxIterations);
    }

    /// <summary>Returns the same job as it is logged.</summary>
    private static Job JobWith(string? field)
    {
        NewJob parsed = Parse(field);
        Job job = parsed.Settings.ToMessage();
        job.Name = parsed.Name;
        new JobRow { Id = UInt128.MaxValue, Key = parsed.Key?.Value ?? UInt128.Zero }.CopyTo(job);
        return job;
    }

    private static Dictionary<string, string> WithIterations(string? field, string text) =>
        field is null ? new() { ["iterations"] = "3" } : new() { ["iterations"] = "3", [field] = text };

    private static JobStateMachine Holding(Job job)
    {
        var machine = new JobStateMachine();
        Assert.Equal(Code.Ok, machine.Apply(LogProtocol.ToEnqueue(job), 1).Code);
        return machine;
    }

    private static async Task<bool> ShowsAsync(ClusterUnderTest cluster, string id, string field, string text)
    {
        using HttpResponseMessage response =
            await cluster.Http.GetAsync(cluster.Api(0, field == "proof" ? $"/jobs/{id}/proof" : $"/jobs/{id}"));
        return field switch
        {
            "proof" => response.StatusCode == HttpStatusCode.Conflict,
            Key => cluster.JobsOf(0).Read(tables => Enumerable.Range(0, 2)
                .Any(part => tables.Jobs.FindByKey(Query.ParseKey(text, "enqueue", part)) is { } job
                    && $"{new JobId(job.Id)}" == id)),
            _ => JsonNode.Parse(await response.Content.ReadAsStringAsync())![field]?.ToString() == text,
        };
    }

    /// <returns>The job's ID.</returns>
    private async Task<string> SendAsync(string way, JobField field, string text, string data)
    {
        Dictionary<string, string> fields = WithIterations(field.Name, text);
        if (way == "CLI")
        {
            string file = Path.Combine(_root, data);
            await File.WriteAllTextAsync(file, data);
            return await RunCliAsync(["enqueue", file, .. fields.Select(
                flag => $"--{JsonNamingPolicy.KebabCaseLower.ConvertName(flag.Key)}={flag.Value}")]);
        }

        string query = string.Join('&', fields.Where(pair => JobField.Named(pair.Key).Header is null)
            .Select(pair => $"{pair.Key}={Uri.EscapeDataString(pair.Value)}"));
        string digest = Convert.ToHexStringLower(JobWith(field.Name).Hash == HashKind.Sha512
            ? SHA512.HashData(Encoding.UTF8.GetBytes(data))
            : SHA256.HashData(Encoding.UTF8.GetBytes(data)));
        (string path, HttpContent body) = way switch
        {
            "query" => ($"/enqueue?{query}", new StringContent(data)),
            "form" => ("/enqueue", Form()),
            "URL-encoded form" => ("/enqueue", new FormUrlEncodedContent(fields.Append(new("data", data)))),
            "bulk query" => ($"/jobs?{query}", new StringContent($$"""{"text":"{{data}}"}""")),
            "bulk form" => ("/jobs", Form()),
            "line" => ("/jobs", Line("text", data)),
            "digest" => ("/jobs", Line("digest", digest)),
            _ => ("/jobs?source=folder", Line("digest", digest)),
        };
        using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = body };
        if (field.Header is not null && way.EndsWith("query", StringComparison.Ordinal))
        {
            request.Headers.Add(field.Header, text);
        }

        return (await node.Http.SendAsync(request)).Read(ApiJson.Default.EnqueuedJob).Id;

        HttpContent Form()
        {
            var form = new MultipartFormDataContent();
            foreach ((string name, string value) in fields)
            {
                form.Add(new StringContent(value), name);
            }

            form.Add(new StringContent(data), "data", "data.txt");
            return form;
        }

        HttpContent Line(string dataField, string value)
        {
            var line = new JsonObject { [dataField] = value };
            foreach ((string name, string given) in fields)
            {
                line[name] = JobField.Named(name).Type == FieldType.Text ? given : JsonNode.Parse(given);
            }

            return new StringContent(line.ToJsonString());
        }
    }

    private async Task<string> RunCliAsync(params string[] words)
    {
        CliRun run = await CliRun.OfAsync(words, ("JOBNODE_NODE", node.Url));
        Assert.True(run.Code == 0, $"jobnode {string.Join(' ', words)}: {run.Errors}");
        return run.Output.Trim();
    }
}
