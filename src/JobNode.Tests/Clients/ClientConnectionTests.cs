using System.Text;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>How the client libraries find a secured node: by arguments, or by the CLI's variables.</summary>
[SystemTest("python3", "node")]
public sealed class ClientConnectionTests : IAsyncLifetime
{
    private const string Token = "0123456789abcdef0123";

    private readonly CertificateFolder _files = new();
    private readonly ClusterUnderTest _cluster;

    public ClientConnectionTests()
    {
        File.WriteAllText(_files.PathOf("tokens"), $"* enqueue,pull\n{Token} enqueue,pull ana\n");
        File.WriteAllText(_files.PathOf("my-token"), $"{Token}\n");
        _cluster = new ClusterUnderTest(1, adapt: (options, _) =>
            options with { ApiTls = _files.Make("a"), ApiTokenFile = _files.PathOf("tokens"), Threads = 1 });
    }

    private string Node => $"{_cluster.OptionsOf(0).Listen}";

    public async ValueTask InitializeAsync() => await _cluster.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _files.Dispose();
    }

    [Theory]
    [InlineData("py")]
    [InlineData("js")]
    public async Task The_manuals_example_connects_with_a_token_and_a_private_CA(string language)
    {
        string manual = await File.ReadAllTextAsync(Repository.PathOf("clients/connecting.md"));
        string example = manual.Split($"```{language}\n")[1].Split("```")[0].Replace("10.0.0.1:5000", Node);

        Assert.Equal("ana\n", await RunAsync(language, example));
    }

    [Theory]
    [InlineData("py", """
        for token in None, "":
            print(jobnode.Cluster(token=token).client_name())
        """)]
    [InlineData("js", """
        for (const token of [undefined, ""]) console.log(await new Cluster(undefined, { token }).clientName());
        """)]
    public async Task The_variables_of_the_command_line_are_the_defaults(string language, string code)
    {
        await File.WriteAllTextAsync(_files.PathOf("saved"), $"# mine\r\n* pull\r\n{Token} pull ana\r\n", Encoding.Unicode);
        string cluster = $"JOBNODE_NODE='\"{Node}\"' JOBNODE_CA=ca.pem";

        Assert.Equal("ana\n127.0.0.1\n", await RunAsync(language, code, $"{cluster} JOBNODE_TOKEN='Bearer {Token}'"));
        Assert.Equal("ana\n127.0.0.1\n", await RunAsync(language, code, $"{cluster} JOBNODE_TOKEN_FILE=saved JOBNODE_TOKEN=x"));
        Assert.Contains("JOBNODE_TOKEN holds no token", await RunAsync(language, code, $"{cluster} JOBNODE_TOKEN='a,b'"));
    }

    [Fact]
    public async Task A_pickled_client_reads_its_token_file_again_from_any_directory()
    {
        const string Code = """
            import os, pickle
            pathlib.Path("rotated").write_text("a-token-that-was-revoked")
            saved = pickle.dumps(jobnode.Cluster())
            pathlib.Path("my-token").replace("rotated")
            os.chdir("/")
            del os.environ["JOBNODE_TOKEN_FILE"]
            print(pickle.loads(saved).client_name())
            """;

        Assert.Equal("ana\n", await RunAsync("py", Code, $"JOBNODE_NODE={Node} JOBNODE_CA=ca.pem JOBNODE_TOKEN_FILE=rotated"));
    }

    [Theory]
    [InlineData("py", """jobnode.Cluster("NODE", retry_timeout=0).status()""")]
    [InlineData("js", """await new Cluster("NODE", { retryTimeout: 0 }).status()""")]
    public async Task Mistakes_get_their_remedy(string language, string code)
    {
        Assert.Contains("set JOBNODE_CA", await RunAsync(language, code.Replace("NODE", $"https://{Node}")));

        // A stack trace quotes the source, so the password must come from elsewhere.
        string fromVariable = code.Replace("\"NODE\"", language == "py" ? "None" : "undefined");
        foreach (string password in (string[])["secret", "secret/secret", "secret,secret"])
        {
            string refused = await RunAsync(language, fromVariable, $"JOBNODE_NODE=http://ana:{password}@{Node}");
            Assert.Contains("cannot have a user or password", refused);
            Assert.DoesNotContain("secret", refused);
        }
    }

    [Theory]
    [InlineData("py", """
        cluster = jobnode.Cluster()
        for count in 2.0**60, "2^60":
            print(cluster._connection.call("GET", "/jobs/" + cluster.enqueue("x", count), {})["iterations"] == 2**60)
        for call in lambda: cluster.batch("a\u202eb"), lambda: jobnode.Cluster(token="secret\nsecret"):
            try:
                call()
            except (jobnode.Refused, ValueError) as error:
                print(error)
        """)]
    [InlineData("js", """
        const cluster = new Cluster();
        for (const count of [2 ** 60, "2^60"]) {
          const id = await cluster.enqueue("x", count, { key: `${count}` });
          console.log(await cluster.enqueue("x", `${2n ** 60n}`, { key: `${count}` }) === id ? "True" : "False");
        }
        await cluster.batch("a\u202eb").catch(error => console.log(error.message));
        await new Cluster(undefined, { token: "secret\nsecret" }).status().catch(error => console.log(error.message));
        """)]
    public async Task Counts_arrive_exactly_and_errors_are_safe_to_log(string language, string code) => Assert.Matches(
        "^True\nTrue\n.*a\uFFFDb.*\nThe token has a character that no token has: copy it again.\n$",
        await RunAsync(language, code, $"JOBNODE_NODE={Node} JOBNODE_CA=ca.pem"));

    /// <summary>With a CA, JavaScript cannot use fetch, so its requests take another path.</summary>
    [Fact]
    public async Task With_a_private_CA_javascript_sends_every_kind_of_body()
    {
        const string Code = """
            const cluster = new Cluster();
            const form = new FormData();
            form.set("data", "x");
            for (const data of ["x", form]) await cluster.wait(await cluster.enqueue(data, 1));
            await cluster.enqueueMany(["x"], 1, { batch: "b" });
            const seen = new Set();
            await cluster.process(({ result }) => seen.add(result.slice(0, 8)), { count: 3 });
            console.log(...seen, await cluster.enqueue("x", 0).catch(error => error.kind));
            """;

        Assert.Equal("a4abd444 iterations-invalid\n", await RunAsync("js", Code, $"JOBNODE_NODE={Node} JOBNODE_CA=ca.pem"));
    }

    private async Task<string> RunAsync(string language, string code, string variables = "")
    {
        string module = Repository.PathOf("clients/javascript/jobnode.mjs");
        (string command, string imports) = language == "py"
            ? ("python3 -c", "import jobnode, pathlib")
            : (ClientProgram.RunJavaScript, $"import fs from 'fs'; import {{ Cluster }} from '{module}';");
        return (await Shell.TryAsync(
            $"cd {_files.PathOf("")}; PYTHONPATH={Repository.PathOf("clients/python")} {variables} {command} \"$CODE\"",
            ("CODE", $"{imports}\n{code}"))).Output;
    }
}
