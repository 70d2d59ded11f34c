using System.Text;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Cli.Files;

/// <summary><c>jobnode enqueue</c> against nodes that fail or refuse.</summary>
public sealed class EnqueueFailureTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    public EnqueueFailureTests()
    {
        File.WriteAllText($"{_directory}/a", "first");
        File.WriteAllText($"{_directory}/b", "second");
    }

    [Theory]
    [InlineData("")]
    [InlineData("outcome-unknown")]
    public async Task After_a_failure_only_the_lines_without_an_ID_are_sent_again(string problem)
    {
        List<string> lines = [];
        await using FakeNode node = await FakeNode.StartAsync(http => string.Concat(ReadLines(http).Select(line =>
        {
            lines.Add(line);
            return lines.Count != 2 ? FakeNode.Accepted : problem.Length == 0 ? "" : FakeNode.ProblemOf(problem, 503);
        })));
        Assert.Equal(
            new CliRun(0, $"{FakeNode.NewId}\n{FakeNode.NewId}\n", "", null), await node.RunAsync($"enqueue {_directory} -i 3"));
        Assert.Equal([lines[0], lines[1], lines[1]], lines);
        Assert.DoesNotContain(lines, line => line.Contains("first", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_rejection_says_how_many_files_are_in_the_cluster_and_stops_the_sender()
    {
        await using FakeNode node = await FakeNode.StartAsync(http => http.Request.Path == "/senders" ? "{}" : string.Concat(
            ReadLines(http).Select(line => line.Contains("/a\"", StringComparison.Ordinal) ? FakeNode.Accepted
                : FakeNode.ProblemOf("queue-full", 507))));
        CliRun run = await node.RunAsync($"enqueue {_directory} -i 3 -b night");
        Assert.Equal((1, $"{FakeNode.NewId}\n"), (run.Code, run.Output));
        Assert.Contains("1 of 2 files is in the cluster; repeat the command", run.Errors, StringComparison.Ordinal);
        Assert.Matches("^PUT /senders.*&lease=0 $", node.Changes[^1]);
    }

    [Fact]
    public async Task With_wait_each_file_gets_its_own_result_even_if_the_list_of_IDs_is_refused()
    {
        await File.WriteAllTextAsync($"{_directory}/c", "third");
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            if (http.Request.Method == "POST")
            {
                return string.Concat(ReadLines(http).Select(line => $"{{\"id\":\"{FakeNode.NewId[..^1]}{line[^3]}\"}}\n"));
            }

            string id = http.Request.Path.Value![^1..];
            http.Response.StatusCode = http.Request.Query.ContainsKey("id") ? 400 : 200;
            return http.Response.StatusCode == 400 ? FakeNode.ProblemOf("parameter-invalid", 400)
                : $"{{\"id\":\"{id}\",\"state\":\"completed\",\"iterations\":3,\"result\":\"r{id}\"}}";
        });
        CliRun run = await node.RunAsync($"enqueue {_directory} --iterations 3 --wait");
        Assert.Equal(string.Concat("abc".Select(name => $"r{name}  {_directory}/{name}\n")), run.Output);
    }

    /// <summary>The results of earlier requests are printed while the last is in flight.</summary>
    [Theory]
    [InlineData("n0003")]
    [InlineData("n1499")]
    public async Task Each_result_is_printed_once_and_in_order_around_a_file_that_is_refused(string refused)
    {
        string[] names = ["a", "b", .. Enumerable.Range(0, 1_500).Select(i => $"n{i:0000}")];
        Array.ForEach(names, name => File.WriteAllText($"{_directory}/{name}", name));
        string result = new('7', 128);
        List<string> accepted = [];
        await using FakeNode node = await FakeNode.StartAsync(http => string.Concat(ReadLines(http).Select(line =>
        {
            string name = line[(line.LastIndexOf('/') + 1)..^2];
            accepted.AddRange(name == refused ? [] : [name]);
            return name == refused ? FakeNode.ProblemOf("queue-full", 507)
                : $"{{\"id\":\"{FakeNode.NewId}\",\"result\":\"{result}\"}}\n";
        })));

        CliRun run = await node.RunAsync($"enqueue {_directory} -i 3 --wait");

        Assert.Equal(1, run.Code);
        Assert.Equal(string.Concat(names.Intersect(accepted).Select(name => $"{result}  {_directory}/{name}\n")), run.Output);
    }

    public void Dispose() => _directory.Dispose();

    /// <summary>The body is buffered, so the read completes at once.</summary>
    private static string[] ReadLines(HttpContext http)
    {
        using var body = new MemoryStream();
        http.Request.Body.CopyToAsync(body).GetAwaiter().GetResult();
        return Encoding.UTF8.GetString(body.ToArray()).Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }
}
