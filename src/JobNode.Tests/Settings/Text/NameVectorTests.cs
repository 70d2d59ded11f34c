using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using System.Text.Unicode;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Settings.Text;
using JobNode.Tests.Api.Dashboard;
using JobNode.Tests.Support;

namespace JobNode.Tests.Settings.Text;

/// <summary>Checks all four clients against name-vectors.txt. Bytes travel to and from them in hex.</summary>
public sealed class NameVectorTests
{
    private const string Python = """
        PYTHONPATH=clients/python python3 -c '
        import jobnode, sys
        for path in sys.argv[1:]:
            name = jobnode._shorten(jobnode._escape(bytes.fromhex(path)))
            print(name.encode().hex(), jobnode.Result("id", "00", 1, name).sum_line().hex())'
        """;

    private const string JavaScript = """
        node --input-type=module -e '
        import fs from "node:fs";
        const source = fs.readFileSync("clients/javascript/jobnode.mjs", "utf8") + "export { escapeName, shorten };";
        const { escapeName, shorten, sumLine } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
        const hex = data => Buffer.from(data).toString("hex");
        for (const path of process.argv.slice(1)) {
            const name = shorten(escapeName(Buffer.from(path, "hex").toString("latin1")));
            console.log(hex(name), hex(sumLine({ id: "id", name, result: "00" })));
        }'
        """;

    private static readonly Vector[] s_vectors =
    [
        .. File.ReadLines(Repository.PathOf("src/JobNode.Tests/Settings/Text/name-vectors.txt"))
            .Where(line => line is not ("" or ['#', ..]))
            .Select(line => line.Split(" | "))
            .Select(row => new Vector(Expand(row[0]), Encoding.UTF8.GetString(Expand(row[1])), Expand($"{row[2]}\n"))),
    ];

    private static IEnumerable<string> Expected =>
        s_vectors.Select(each => $"{Hex(Encoding.UTF8.GetBytes(each.Name))} {Hex(each.Line)}");

    [Fact]
    public void The_command_line_stores_these_names() => Assert.All(
        s_vectors, each => Assert.Equal(each.Name, StoredName.Shorten(StoredName.Escape(each.Path))));

    [Fact]
    public async Task The_command_line_prints_these_lines()
    {
        var page = new ResultPage(
            [.. s_vectors.Select(each => new ListedResult($"{Guid.NewGuid()}", each.Name, "pulled", "00", 1, "sha512"))],
            NextCursor: null,
            Expired: 0,
            Senders: []);
        await using FakeNode node = await FakeNode.StartAsync(_ => JsonSerializer.Serialize(page, ApiJson.Default.ResultPage));

        string output = await Shell.RunAsync(
            $"'{Needs.QuickBuild()}' results --batch b --node {node.Address} 2>/dev/null | od -An -v -tx1 | tr -d ' \\n'");

        Assert.Equal(string.Concat(s_vectors.Select(each => Hex(each.Line))), output);
    }

    [Theory]
    [InlineData(Python)]
    [InlineData(JavaScript)]
    [SystemTest("python3", "node")]
    public async Task A_library_gives_these_names_and_lines(string program) => Assert.Equal(
        Expected,
        (await Shell.RunAsync($"{program} {string.Join(' ', s_vectors.Select(each => Hex(each.Path)))}")).Trim().Split('\n'));

    /// <summary>A browser hands out no path that is not text, but the page lists the jobs of such files.</summary>
    [Fact]
    [SystemTest(Browser.Program)]
    public async Task The_dashboard_gives_these_names_and_lines()
    {
        await using OpenPage open = await Browser.OpenAsync("about:blank");
        string source = await File.ReadAllTextAsync(Repository.PathOf("src/JobNode/Api/Dashboard/names.js"));
        string[][] vectors =
            [.. s_vectors.Select(each => new[] { Utf8.IsValid(each.Path) ? Encoding.UTF8.GetString(each.Path) : "", each.Name })];

        string[] actual = await open.Page.EvaluateAsync<string[]>(
            """
            async ([source, vectors]) => {
              const { escapePath, shorten, sumLine } = await import(`data:text/javascript,${encodeURIComponent(source)}`);
              const hex = async data => Array.from(
                new Uint8Array(await new Blob([data]).arrayBuffer()), byte => byte.toString(16).padStart(2, "0")).join("");
              return Promise.all(vectors.map(async ([path, stored]) => {
                const name = path ? shorten(escapePath(path)) : stored;
                return `${await hex(name)} ${await hex(sumLine({ id: "id", name, result: "00" }))}`;
              }));
            }
            """,
            new object[] { source, vectors });

        Assert.Equal(Expected, actual);
    }

    private static string Hex(byte[] bytes) => Convert.ToHexStringLower(bytes);

    private static byte[] Expand(string text)
    {
        text = Regex.Replace(text, @"\((.+?)\)\{(\d+)\}", match =>
            string.Concat(Enumerable.Repeat(match.Groups[1].Value, int.Parse(match.Groups[2].Value))));
        return
        [
            .. Regex.Split(text, "%(..)").SelectMany((part, index) =>
                index % 2 == 0 ? Encoding.UTF8.GetBytes(part) : Convert.FromHexString(part)),
        ];
    }

    private sealed record Vector(byte[] Path, string Name, byte[] Line);
}
