using System.Reflection;
using System.Security.Cryptography;
using System.Text.RegularExpressions;
using JobNode.Client;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using Microsoft.CodeAnalysis;

namespace JobNode.Tests.Clients;

/// <summary>Compiles the C# in the docs and in <c>examples</c>, and runs it against a node with TLS and tokens.</summary>
[SystemTest]
public sealed partial class DotNetExampleTests : IAsyncLifetime
{
    private const string Token = "0123456789abcdef0123";

    /// <summary>What <c>dotnet new console</c> implies, and a console that the test can read.</summary>
    private const string Surroundings = """
        global using System;
        global using System.IO;
        global using System.Linq;
        global using System.Threading;
        global using System.Threading.Tasks;
        global using JobNode.Client;

        public static class Console
        {
            public static StringWriter Output { get; } = new();

            public static void WriteLine(object line) => Output.Write($"{line}\n");
        }
        """;

    private readonly CertificateFolder _files = new();
    private readonly ClusterUnderTest _cluster;

    public DotNetExampleTests()
    {
        File.WriteAllText(_files.PathOf("my-token"), $"{Token} enqueue,pull ana\n");
        File.WriteAllText(_files.PathOf("LICENSE"), "some bytes");
        _cluster = new ClusterUnderTest(1, adapt: (options, _) =>
            options with { ApiTls = _files.Make("a"), ApiTokenFile = _files.PathOf("my-token"), Threads = 1 });
    }

    public async ValueTask InitializeAsync() => await _cluster.StartAsync();

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _files.Dispose();
    }

    [Theory]
    [InlineData("README.md", "")]
    [InlineData("clients/dotnet/README.md", "")]
    [InlineData("clients/dotnet.md", "Cancelled\n400 priority-invalid\n2 results\na.txt is done\nb.txt is done\n")]
    public async Task The_blocks_of_a_page_print_the_right_result(string page, string rest)
    {
        string text = await File.ReadAllTextAsync(Repository.PathOf(page));
        string program = string.Concat(Blocks().Matches(text).Select(block => block.Groups["code"].Value));
        byte[] hash = Enumerable.Range(0, 1000).Aggregate("some bytes"u8.ToArray(), (data, _) => SHA512.HashData(data));

        Assert.Equal($"{Convert.ToHexStringLower(hash)}\n{rest}", await RunAsync(program));
    }

    [Fact]
    public async Task The_example_proves_a_chain()
    {
        string program = await File.ReadAllTextAsync(Repository.PathOf("examples/prove.cs"));

        string proof = await RunAsync(Directives().Replace(program, ""), _files.PathOf("LICENSE"), "1000");

        Assert.StartsWith("jobnode-proof 1 sha512\n", proof);
        Assert.Matches("\n1000 [0-9a-f]{128}\n$", proof);
    }

    [Fact]
    public async Task The_example_of_a_background_service_saves_each_result_and_stops_with_its_host()
    {
        string folder = _files.PathOf("results");
        string[] arguments =
        [
            $"--JobNode:Nodes={_cluster.OptionsOf(0).Listen}", $"--JobNode:TokenFile={_files.PathOf("my-token")}",
            $"--JobNode:CaFile={_files.PathOf("ca.pem")}", $"--Folder={folder}", "--Logging:LogLevel:Default=None",
        ];
        string program = Directives().Replace(await File.ReadAllTextAsync(Repository.PathOf("examples/worker.cs")), "")
            .Replace("Build().RunAsync()", $"Build().RunAsync((CancellationToken)AppContext.GetData(@\"{folder}\")!)");
        using var stop = new CancellationTokenSource();
        AppContext.SetData(folder, stop.Token);
        using var client = new JobNodeClient(new JobNodeClientOptions
        {
            Nodes = $"{_cluster.OptionsOf(0).Listen}",
            Token = Token,
            CaFile = _files.PathOf("ca.pem"),
        });
        string id = await client.EnqueueAsync("some bytes"u8.ToArray(), 1);

        Task worker = RunAsync(program, arguments);
        await Wait.UntilAsync(
            async () => worker.IsCompleted || (await client.GetAsync(id)).State == JobStatus.Pulled, () => "the result is taken");
        await stop.CancelAsync();
        await worker;

        Assert.Equal(Convert.ToHexStringLower(SHA512.HashData("some bytes"u8)), File.ReadAllText(Path.Combine(folder, id)));
    }

    private async Task<string> RunAsync(string program, params string[] arguments)
    {
        // The variables would reach every client in this process, so the test passes their values as options.
        string options = $$"""
            new JobNodeClient(new JobNodeClientOptions
            {
                Nodes = "{{_cluster.OptionsOf(0).Listen}}",
                TokenFile = @"{{_files.PathOf("my-token")}}",
                CaFile = @"{{_files.PathOf("ca.pem")}}",
            })
            """;
        program = SimpleClients().Replace(program, options).Replace("\"LICENSE\"", $"@\"{_files.PathOf("LICENSE")}\"");
        Assembly assembly = CSharpProgram.Compile(OutputKind.ConsoleApplication, Surroundings, program);

        // The entry point blocks until its asynchronous body has finished.
        await Task.Run(() => assembly.EntryPoint!.Invoke(null, [arguments]));
        return $"{assembly.GetType("Console")!.GetProperty("Output")!.GetValue(null)}";
    }

    [GeneratedRegex("```csharp\n(?<code>.*?)```", RegexOptions.Singleline | RegexOptions.ExplicitCapture)]
    private static partial Regex Blocks();

    [GeneratedRegex("""new JobNodeClient\(("[^"]*")?\)""", RegexOptions.ExplicitCapture)]
    private static partial Regex SimpleClients();

    [GeneratedRegex("^#:.*$", RegexOptions.Multiline)]
    private static partial Regex Directives();
}
