using JobNode.Hashing;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>The dashboard with each hash function.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardHashTests
{
    public static TheoryData<string> OtherFunctions => [.. HashFunction.All.Except([HashSetting.Default]).Select(f => f.Name)];

    [Theory]
    [MemberData(nameof(OtherFunctions))]
    public async Task A_job_of_another_function_is_sent_shown_and_verified_with_its_proof(string hash)
    {
        string title = HashFunction.Find(hash)!.Title;
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.Page.Locator("#open-send").ClickAsync();
        await open.Page.Locator("#text").FillAsync("abc");
        await open.Page.GetByRole(AriaRole.Combobox, new() { Name = "Function" }).SelectOptionAsync(title);
        await open.Field("Record a proof for faster verification").CheckAsync();
        await open.Button("Send").ClickAsync();
        await Expect(open.Work("Text typed at")).ToContainTextAsync(title);

        await open.Work("Text typed at").GetByRole(AriaRole.Link).First.ClickAsync();
        ILocator facts = open.Page.Locator("#job-facts");
        await Expect(facts).ToContainTextAsync(Convert.ToHexStringLower(TestChain.Iterate(hash, "abc"u8.ToArray(), 1000)));
        await Expect(facts).ToContainTextAsync(title);
        await Expect(open.Button("Show proof")).ToBeVisibleAsync();
        await open.Button("Verify result").ClickAsync();
        foreach ((string text, string verdict) in new[] { ("abc", "is correct"), ("abd", "does not match") })
        {
            await open.Field("or the text").FillAsync(text);
            await open.Button("Verify").ClickAsync();
            await Expect(open.Page.GetByText($"The result {verdict}.")).ToBeVisibleAsync();
        }

        // An unreadable proof says nothing about the result, and a wrong piece is not blamed on the text.
        string Line(int count) => $"{count} {Convert.ToHexStringLower(TestChain.Iterate(hash, "abc"u8.ToArray(), count))}\n";
        string wrong = $"jobnode-proof 1 {hash}\n{Line(1)}{Line(5)}{Line(8).Replace("8 ", "9 ")}{Line(1000)}";
        await open.Field("or the text").FillAsync("abc");
        foreach ((string proof, string verdict) in new[] { (wrong[..^9], "is correct."), (wrong, "is wrong between iterations") })
        {
            await open.Page.RouteAsync("**/proof", route => route.FulfillAsync(new() { Body = proof }));
            await open.Button("Verify").ClickAsync();
            await Expect(open.Page.Locator("#check-message")).ToContainTextAsync(verdict);
        }

        open.AssertNoErrors();
    }

    [Theory]
    [EachFunction]
    public async Task The_worker_pads_files_of_every_length(string hash)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        string[] digests = await open.Page.EvaluateAsync<string[]>(
            """
            async hash => {
              const worker = new Worker("dashboard/chain.js", { type: "module" }), found = [];
              for (let length = 0; length < 260; length++) {
                worker.postMessage({ hash, file: new Blob([new Uint8Array(length).fill(200)]) });
                const { data } = await new Promise(done => worker.onmessage = done);
                found.push(Array.from(data.digest, word => (word >>> 0).toString(16).padStart(8, "0")).join(""));
              }
              return found;
            }
            """,
            hash);
        Assert.Equal(
            Enumerable.Range(0, 260).Select(
                length => Convert.ToHexStringLower(TestChain.Iterate(hash, [.. Enumerable.Repeat((byte)200, length)], 1))),
            digests);
    }

    [Fact]
    public async Task A_function_that_only_a_newer_node_has_is_shown_but_not_verified()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("completed", 3, 1, null, "aa");
        node.Jobs[^1] = node.Jobs[^1] with { Hash = "future" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{node.Jobs[^1].Id}");
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync("future");
        await open.Button("Verify result").ClickAsync();
        await open.Button("Verify").ClickAsync();
        await Expect(open.Page.GetByText("This page cannot compute future.")).ToBeVisibleAsync();
    }

    [Fact]
    public async Task Each_function_of_a_list_has_a_checksum_file_of_its_own()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.HasBatch = false;
        AddResult("sha512", "aa");

        // Without batches, the page opens on all jobs.
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Row("file")).ToContainTextAsync("completed");
        await open.Button("Download").ClickAsync();
        await Expect(open.Button("SHA-512 sums")).ToBeVisibleAsync();
        await Expect(open.Button("SHA-256 sums")).ToBeHiddenAsync();

        // A download reveals the functions that the dialog's sample has missed.
        AddResult("sha256", "bb");
        Assert.Equal("aa  file\n", await open.DownloadAsync("SHA-512 sums"));
        Assert.Equal("bb  file\n", await open.DownloadAsync("SHA-256 sums"));
        await Expect(open.Page.GetByText("Saved 1 of 2 jobs.")).ToBeVisibleAsync();
        Assert.Contains(",bb,sha256\r\n", await open.DownloadAsync("CSV"));

        void AddResult(string hash, string result)
        {
            node.AddJob("completed", 3, 1, null, result);
            node.Jobs[^1] = node.Jobs[^1] with { Name = "file", Hash = hash };
        }
    }

    [Fact]
    public async Task A_verdict_goes_when_the_input_changes_and_the_last_input_is_the_one_that_is_checked()
    {
        using var folder = new UploadDirectory("right", "wrong");
        await using FakeCluster node = await FakeCluster.StartAsync();
        byte[] result = TestChain.Iterate("sha512", "the content of right"u8.ToArray(), 3);
        node.AddJob("completed", 3, 1, null, Convert.ToHexStringLower(result));
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{node.Jobs[0].Id}");
        ILocator message = open.Page.Locator("#check-message");
        await open.Button("Verify result").ClickAsync();
        await open.Field("Original file").SetInputFilesAsync(folder.PathOf("right"));
        await open.Button("Verify").ClickAsync();
        await Expect(message).ToHaveTextAsync("The result is correct.");

        await open.Field("Original file").SetInputFilesAsync(folder.PathOf("wrong"));
        await Expect(message).ToHaveTextAsync("The file wrong will be checked.");
        await open.Page.Locator("#check-text").FillAsync("the content of right");
        await Expect(message).ToHaveTextAsync("The text will be checked.");
        await open.Button("Verify").ClickAsync();

        await Expect(message).ToHaveTextAsync("The result is correct.");
        open.AssertNoErrors();
    }
}
