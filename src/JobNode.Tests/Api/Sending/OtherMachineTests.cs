using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Sending;

/// <summary>Machines that share a token send the same path to one batch. Each letter is a file with that content.</summary>
public sealed class OtherMachineTests : IAsyncLifetime
{
    private const string Token = "production";

    private SharedCluster _cluster = null!;
    private string _source = "/photos";

    public async ValueTask InitializeAsync() => _cluster = await SharedCluster.StartAsync(nodes: 3);

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task Each_machine_supersedes_only_its_own_runs()
    {
        await RunAsync("north", "ab");
        RunView south = await RunAsync("south", "xy");
        Assert.Equal((0, new LastRunView(2, 2)), (south.Superseded, south.LastRun));
        Assert.Contains("Its jobs stay in the list", south.Warning, StringComparison.Ordinal);
        Assert.Equal("abxy", await NamesAsync());

        Assert.Equal(2, (await RunAsync("north", "c")).Superseded);
        Assert.Equal("xyc", await NamesAsync());
    }

    [Fact]
    public async Task The_files_of_a_wildcard_stay_although_another_machine_has_the_same_names()
    {
        _source = "/photos/*";
        await RunAsync("north", "ab");
        string south = await BeginAsync("south", files: 1);
        await SubmitAsync(south, 'a', content: "other bytes");
        await FinishAsync(south);
        Assert.Equal("aba", await NamesAsync());
    }

    [Fact]
    public async Task A_new_host_name_supersedes_a_run_with_an_unchanged_file_and_warns_if_results_leave_the_list()
    {
        await RunAsync("first", "ab");
        Assert.Null((await RunAsync("second", "abc")).Warning);
        Assert.Contains("has superseded", (await RunAsync("third", "cd")).Warning, StringComparison.Ordinal);
        Assert.Equal("cd", await NamesAsync());
    }

    [Fact]
    public async Task A_new_host_name_supersedes_a_run_whose_jobs_were_all_cancelled()
    {
        string mistaken = await BeginAsync("first", files: 1);
        EnqueuedJob job = (await _cluster.SendAsync(Token, $"PUT /enqueue?iterations=1e15&{mistaken}&name=a", "a"))
            .Read(ApiJson.Default.EnqueuedJob);
        await FinishAsync(mistaken);
        await _cluster.SendAsync(Token, $"DELETE /jobs/{job.Id}");

        Assert.Null((await RunAsync("second", "a")).Warning);
        Assert.Equal("a", await NamesAsync());
    }

    [Fact]
    public async Task Replacing_covers_every_machine()
    {
        await RunAsync("north", "ab");
        Assert.Null((await RunAsync("south", "x", "&replace=true")).Warning);
        Assert.Equal("x", await NamesAsync());
    }

    [Theory]
    [InlineData("", "south")]
    [InlineData("north", "")]
    public async Task An_unknown_machine_counts_as_the_same(string first, string second)
    {
        await RunAsync(first, "ab");
        Assert.Null((await RunAsync(second, "x")).Warning);
        Assert.Equal("x", await NamesAsync());
    }

    [Fact]
    public async Task The_list_waits_for_a_machine_that_is_still_sending()
    {
        string north = await BeginAsync("north", files: 2);
        await SubmitAsync(north, 'a');
        string south = await BeginAsync("south", files: 1);
        await SubmitAsync(south, 'x');
        await _cluster.ReadAsync(Token, $"PUT /senders?{north}&lease=1h", ApiJson.Default.Done);
        Assert.DoesNotContain("not sent them all", (await FinishAsync(south)).Warning ?? "", StringComparison.Ordinal);
        Assert.False((await ListAsync()).Complete);

        await SubmitAsync(north, 'b');
        await FinishAsync(north);
        Assert.Equal("axb", await NamesAsync());
    }

    [Fact]
    public async Task A_machine_that_has_stopped_halfway_is_reported()
    {
        string north = await BeginAsync("north", files: 2);
        await SubmitAsync(north, 'a');
        await _cluster.ReadAsync(Token, $"PUT /senders?{north}&lease=0", ApiJson.Default.Done);
        Assert.Contains("has not sent them all", (await RunAsync("south", "x")).Warning, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_operator_on_the_same_machine_keeps_the_name_of_its_own_token()
    {
        await RunAsync("north", "a");
        RunView begun = await _cluster.ReadAsync(
            "op", $"POST /senders?batch=b&source={_source}&run={Guid.NewGuid():N}&machine=north", ApiJson.Default.RunView);
        Assert.Equal("op", begun.Client);
    }

    private async Task<RunView> RunAsync(string machine, string names, string query = "")
    {
        string run = await BeginAsync(machine, names.Length, query);
        foreach (char name in names)
        {
            await SubmitAsync(run, name);
        }

        return await FinishAsync(run);
    }

    /// <returns>The query of the run's requests.</returns>
    private async Task<string> BeginAsync(string machine, int files, string query = "")
    {
        string sender = $"batch=b&source={_source}";
        string request = $"POST /senders?{sender}&files={files}&lease=1h&run={Guid.NewGuid():N}&machine={machine}{query}";
        RunView begun = await _cluster.ReadAsync(Token, request, ApiJson.Default.RunView);
        return $"{sender}&run={Uri.EscapeDataString(begun.Run!)}";
    }

    private async Task SubmitAsync(string run, char name, string? content = null) =>
        (await _cluster.SendAsync(Token, $"PUT /enqueue?iterations=1&{run}&name={name}", content ?? $"{name}"))
            .Read(ApiJson.Default.EnqueuedJob);

    private Task<RunView> FinishAsync(string run) => _cluster.ReadAsync(Token, $"DELETE /senders?{run}", ApiJson.Default.RunView);

    private Task<ResultPage> ListAsync() => _cluster.ReadAsync(Token, "GET /results?batch=b", ApiJson.Default.ResultPage);

    /// <summary>Returns the names of a list that must be complete.</summary>
    private async Task<string> NamesAsync()
    {
        ResultPage page = await ListAsync();
        Assert.True(page.Complete);
        return string.Concat(page.Jobs.Select(job => job.Name));
    }
}
