using System.Diagnostics;
using System.Text.Json.Nodes;
using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>
/// The first part of the list of network scenarios: sending a folder to one address. It runs against every client, including the
/// dashboard. <see cref="NetworkScenarios"/> has the rest. A client joins by deriving a class that supplies its driver.
/// </summary>
public abstract class SendingScenarios(OneNode node) : IClassFixture<OneNode>, IAsyncLifetime
{
    /// <summary>Longer than any client's timeout for a request, and than its retry timeout.</summary>
    private protected const int OutlastingSeconds = 120;

    private const int Files = 5;

    private readonly TempPath _directory = TempPath.CreateDirectory();
    private readonly List<ScriptedProxy> _proxies = [];

    private protected abstract ClientDriver Driver { get; }

    private protected OneNode Node => node;

    /// <summary>The address that the client is given.</summary>
    private protected ScriptedProxy Given { get; private set; } = null!;

    private protected PacedClock Clock { get; private set; } = null!;

    private protected IReadOnlyList<ScriptedProxy> Proxies => _proxies;

    /// <summary>The scenarios share the node, so each has its own batch.</summary>
    private protected string Batch { get; } = $"{Guid.NewGuid():N}";

    private protected string Folder => Path.Combine(_directory.FullName, Batch);

    private protected string TokenFile => Path.Combine(_directory.FullName, "token");

    public async ValueTask InitializeAsync()
    {
        Given = await StartProxyAsync();
        Clock = new PacedClock(Path.Combine(_directory.FullName, "skipped"));
        await File.WriteAllTextAsync(TokenFile, "the-first-token-0123456789\n");
        Directory.CreateDirectory(Folder);
        for (int file = 0; file < Files; file++)
        {
            await File.WriteAllTextAsync(Path.Combine(Folder, $"{file}"), $"{Batch} {file}");
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (ScriptedProxy proxy in _proxies)
        {
            await proxy.DisposeAsync();
        }

        _directory.Dispose();
        GC.SuppressFinalize(this);
    }

    [Theory]
    [InlineData("reset", "lost response", "truncated response", "408")]
    [InlineData("429", "502", "503", "504")]
    public async Task Every_file_gets_one_job_although_each_request_meets_these_faults_in_turn(params string[] faults)
    {
        Given.Script = request =>
            request.IsChange && request.EarlierOfItsKind < faults.Length ? Faults.Named(faults[request.EarlierOfItsKind]) : null;

        await AssertFolderIsSentAsync();
    }

    [Fact]
    public async Task A_request_that_gets_no_response_is_repeated_although_it_took_longer_than_the_retry_timeout()
    {
        Given.Script = request => request.IsEnqueue && request.IsFirstOfItsKind ? Faults.Silence : null;
        Clock.Pace = Pace.Hurried;

        Task<ClientOutcome> sending = AssertFolderIsSentAsync();
        await UntilAsync(sending, () => Given.Requests.Any(request => request.IsEnqueue), "the request is swallowed");
        Clock.Skip(OutlastingSeconds);

        await sending;
    }

    [Theory]
    [InlineData(429, false)]
    [InlineData(503, true)]
    public async Task A_retry_waits_as_long_as_Retry_After_says(int status, bool isDate)
    {
        // A date has whole seconds, so it is between two and three seconds ahead.
        string RetryAfter() => isDate ? DateTimeOffset.UtcNow.AddSeconds(3).ToString("R") : "2";
        Given.Script = request => request.IsEnqueue && request.IsFirstOfItsKind ? Faults.ErrorPage(status, RetryAfter()) : null;
        Clock.Pace = Pace.Real;

        await AssertFolderIsSentAsync();

        ProxiedRequest[] attempts = [.. Given.Requests.Where(request => request.IsEnqueue)];
        Assert.InRange(Stopwatch.GetElapsedTime(attempts[0].Timestamp, attempts[1].Timestamp).TotalSeconds, 1.9, double.MaxValue);
    }

    [Fact]
    public async Task A_Retry_After_of_a_day_is_clamped()
    {
        Given.Script = request => request.IsEnqueue && request.IsFirstOfItsKind ? Faults.ErrorPage(503, "86400") : null;
        Clock.Pace = Pace.Hurried;

        Task<ClientOutcome> sending = AssertFolderIsSentAsync();
        await UntilAsync(sending, () => Given.Requests.Any(request => request.IsEnqueue), "the request is refused");

        // A client that has not begun its delay by then waits a real minute.
        await RealTime.DelayAsync(1000);
        Clock.Skip(61);

        await sending;
    }

    [Fact]
    public async Task A_request_that_is_too_large_is_halved_until_it_passes()
    {
        Given.Script = request => request.Body.AsSpan().Count("\"digest\"") > 1 ? Faults.ErrorPage(413) : null;

        await AssertFolderIsSentAsync();
    }

    [Fact]
    public async Task If_even_one_job_is_too_large_the_client_says_so()
    {
        Given.Script = request => request.IsEnqueue ? Faults.ErrorPage(413) : null;

        ClientOutcome outcome = await SendFolderAsync();

        Assert.False(outcome.Succeeded);
        Assert.Contains("too large", outcome.Messages);
    }

    [Theory]
    [InlineData(403, "forbidden")]
    [InlineData(501, "node-outdated")]
    public async Task A_final_refusal_is_reported_and_not_repeated(int status, string kind)
    {
        Given.Script = request => request.IsEnqueue ? Faults.Problem(status, kind, "The node says why.") : null;

        ClientOutcome outcome = await SendFolderAsync();

        Assert.False(outcome.Succeeded);
        Assert.Contains("The node says why.", outcome.Messages);
        Assert.Single(Given.Requests, request => request.IsEnqueue);
    }

    [Fact]
    public async Task A_request_that_a_balancer_passes_to_an_older_node_is_repeated()
    {
        Given.Members = MostlyUpgraded();
        Given.Script = request => request.IsEnqueue && request.IsFirstOfItsKind ? Faults.UnknownParameter : null;

        await AssertFolderIsSentAsync();
    }

    /// <summary>Waits for something that a running client should do, and fails if it ends instead.</summary>
    private protected static async Task UntilAsync(Task<ClientOutcome> run, Func<bool> condition, string expectation)
    {
        await Wait.UntilAsync(() => condition() || run.IsCompleted, expectation);
        if (run.IsCompleted && !condition())
        {
            Assert.Fail($"The client ended before {expectation}: {(await run).Messages}");
        }
    }

    private protected static async Task<ClientOutcome> AssertSucceedsAsync(Task<ClientOutcome> run)
    {
        ClientOutcome outcome = await run;
        Assert.True(outcome.Succeeded, outcome.Messages);
        return outcome;
    }

    private protected async Task<ScriptedProxy> StartProxyAsync()
    {
        ScriptedProxy proxy = await ScriptedProxy.StartAsync(node.Http);
        _proxies.Add(proxy);
        return proxy;
    }

    private protected Member[] MostlyUpgraded() =>
    [
        new("00000000000000a1", Given.Address), new("00000000000000a2", Given.Address), new("00000000000000a3", Given.Address),
        new("00000000000000a4", Given.Address, "0.35.0"),
    ];

    private protected Task<ClientOutcome> RunAsync(ClientOperation operation, string? nodes = null) =>
        Task.Run(() => Driver(new ClientSetup(nodes ?? Given.Address, TokenFile, Clock), operation));

    private protected async Task<ClientOutcome> AssertFolderIsSentAsync(string? nodes = null)
    {
        ClientOutcome outcome = await SendFolderAsync(nodes);
        Assert.True(outcome.Succeeded, outcome.Messages);
        JsonNode batch = await ReadBatchAsync();
        Assert.Equal(Files, (int?)batch["total"]);
        Assert.Equal("done", (string?)batch["state"]);
        return outcome;
    }

    private protected async Task<JsonNode> ReadBatchAsync() =>
        JsonNode.Parse(await node.Http.GetStringAsync($"/batches/{Batch}"))!;

    private protected Task<ClientOutcome> SendFolderAsync(string? nodes = null) =>
        RunAsync(new ClientOperation.EnqueueFolder(Folder, Batch), nodes);
}
