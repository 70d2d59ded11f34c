using System.Diagnostics.CodeAnalysis;
using JobNode.Forwarding;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using static JobNode.Tests.Clients.ClientProgram;

namespace JobNode.Tests.Clients;

/// <summary>Tests that in both libraries, a finished run's part of a batch is what that run sent.</summary>
[SuppressMessage("Design", "CA1001", Justification = "xunit disposes of the cluster through IAsyncLifetime.DisposeAsync.")]
[SystemTest("python3", "node")]
public sealed class ClientRunTests : IAsyncLifetime
{
    private readonly ClusterUnderTest _cluster = new(1, adapt: (options, _) => options with { Threads = 1 });
    private readonly TempPath _folder = TempPath.CreateDirectory();
    private WebApplication _proxy = null!;

    /// <summary>The last byte of the address from which the node sees requests come.</summary>
    private int _address = 2;

    /// <summary>Sees each request as <c>METHOD PATH?QUERY</c>, and returns a status and a body to answer it, or null.</summary>
    private Func<string, Task<(int, string)?>> _intercept = _ => Task.FromResult<(int, string)?>(null);

    public static TheoryData<string> Languages => ["Python", "JavaScript"];

    private string Proxy => new Uri(_proxy.Urls.Single()).Authority;

    public async ValueTask InitializeAsync()
    {
        Needs.Linux();
        await _cluster.StartAsync();
        await _cluster.WaitForLeaderAsync();
        _proxy = await LocalServer.StartAsync(app => app.Run(ForwardAsync));
    }

    public async ValueTask DisposeAsync()
    {
        await _proxy.DisposeAsync();
        await _cluster.DisposeAsync();
        _folder.Dispose();
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task The_list_follows_files_that_are_deleted_renamed_edited_and_restored(string language)
    {
        Write("a", "b", "c", "d");
        await SendAsync(language);
        File.Delete($"{_folder}/a");
        File.Move($"{_folder}/b", $"{_folder}/z");
        await File.WriteAllTextAsync($"{_folder}/c", "damaged");
        Assert.Equal(Superseded("3 jobs") + await SumsAsync(), await SendAsync(language));
        Write("c");
        Assert.Equal(Superseded("1 job") + await SumsAsync(), await SendAsync(language));
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task Other_paths_supersede_nothing_and_say_so_and_a_file_given_twice_counts_once(string language)
    {
        Write("a", "b", "c");
        await SendAsync(language, ["/a", "/b"]);
        string output = await SendAsync(language, ["/b", "/c", "/./c"]);
        Assert.Matches(
            "^jobnode: the batch still lists 1 other job besides the 2 of this run.*\n"
            + $"jobnode: the list has 3 results: 2 from the last run, and 1 other.*\n{await SumsAsync()}$",
            output);
        Assert.Equal(Superseded("2 jobs") + await SumsAsync("c"), await SendAsync(language, ["/c"], replace: true));
    }

    [Theory]
    [InlineData("CLI")]
    [MemberData(nameof(Languages))]
    public async Task One_file_makes_up_for_the_expired_results_of_a_wildcard_only_as_its_last_match(string language)
    {
        // Two results come from *, and three from *.pdf.
        Write("a", "b");
        await CliAsync($"enqueue {_folder}/a {_folder}/b -i 1 -b b");
        Write("1.pdf", "2.pdf", "3.pdf");
        await CliAsync($"enqueue {_folder}/1.pdf {_folder}/2.pdf {_folder}/3.pdf -i 1 -b b");
        await CliAsync("results -b b --pull");
        Write(".hidden.pdf");
        Assert.Contains("5 jobs have expired", (await AddAsync("c")).Errors, StringComparison.Ordinal);
        Assert.Contains("5 jobs have expired", (await AddAsync("ü.pdf", "1.pdf", "2.pdf")).Errors, StringComparison.Ordinal);
        Assert.Contains("2 jobs have expired", (await AddAsync("ü.pdf", "3.pdf")).Errors, StringComparison.Ordinal);
        Assert.Equal(0, (await AddAsync("ü.pdf", "a", "b", "c")).Code);

        async Task<CliRun> AddAsync(string file, params string[] deleted)
        {
            Write(file);
            Array.ForEach(deleted, name => File.Delete($"{_folder}/{name}"));
            Task sent = language == "CLI" ? CliAsync($"enqueue {_folder}/{file} -i 1 -b b") : SendAsync(language, [$"/{file}"]);
            await sent;
            var expire = new Expire { FinishedBeforeMs = Limits.MaxTimeMs, Max = 99 };
            await _cluster.Get<CommandRouter>(0).SendAsync(new Command { Expire = expire }, default);
            return await CliAsync("results -b b");
        }
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task A_folder_that_has_become_empty_fails_and_leaves_the_list_as_it_was(string language)
    {
        Write("a");
        string sums = await SendAsync(language);
        File.Delete($"{_folder}/a");
        string list = $"jobnode: the list has 1 result: 0 from the last run, and 1 other.*\n{sums}$";
        Assert.Matches($"has no files now, but the batch still lists 1 job .*\n{list}", await SendAsync(language));
        Assert.Matches($"has replaced nothing.*\n{list}", await SendAsync(language, replace: true));
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task Pulling_a_list_takes_the_superseded_results_out_of_the_queue_too(string language)
    {
        Write("a", "b");
        await CliAsync($"enqueue {_folder} -i 1 -b b");
        await CliAsync($"enqueue {_folder}/a -i 1 -b b --replace");
        await RunAsync(
            language, """cluster.batch_results("b", pull=True)""", """await cluster.batchResults("b", { pull: true });""");
        Assert.Equal(2, _cluster.JobsOf(0).Read(tables => tables.Queues.Pulled.Count));
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task Superseded_jobs_can_be_cancelled_as_advised_and_a_corrected_count_replaces_a_cancelled_run(string language)
    {
        Write("a", "b");
        await SendAsync(language, count: "1e15");
        File.Delete($"{_folder}/a");
        string advice = (await SendAsync(language, count: "1e15")).Split("To stop that, call ")[1].Split(".\n")[0];
        Assert.Equal("1 1 a\n", await RunAsync(
            language,
            $"""
            print(cluster.{advice.Replace('\'', '"')}.jobs, cluster.batch("b").superseded,
                *(job.name[-1] for job in cluster.jobs(state="superseded") if job.superseded))
            """,
            $$"""
            const { jobs } = await cluster.{{advice}}, { value: job } = await cluster.jobs({ state: "superseded" }).next();
            console.log(`${jobs} ${(await cluster.batch("b")).superseded} ${job.superseded && job.name.at(-1)}`);
            """));

        await CliAsync("cancel -b b");
        Assert.Equal(Superseded("1 job") + await SumsAsync(), await SendAsync(language));
    }

    /// <summary>Each run is from a new address, so the machine's hash must agree too.</summary>
    [Theory]
    [InlineData("Python", null)]
    [InlineData("Python", "*")]
    [InlineData("Python", "*.jpg")]
    [InlineData("JavaScript", null)]
    [InlineData("JavaScript", "*")]
    [InlineData("JavaScript", "*.jpg")]
    public async Task A_library_and_the_command_supersede_each_others_runs(string language, string? wildcard)
    {
        string[] DeleteAndExpand(string name)
        {
            _address++;
            File.Delete($"{_folder}/{name}");
            return wildcard is null ? ["/."] : [.. Directory.GetFiles(_folder, wildcard)
                .Select(path => path[_folder.FullName.Length..]).Where(path => path[1] != '.').Order(StringComparer.Ordinal)];
        }

        Task<CliRun> EnqueueAsync(string[] paths) => CliAsync($"enqueue -i 1 -b b {_folder}{string.Join($" {_folder}", paths)}");

        Write(".hidden.jpg", "1.jpg", "2.jpg", "3.jpg", "4.jpg", "notes.txt");
        await EnqueueAsync(DeleteAndExpand("none"));
        string output = await SendAsync(language, DeleteAndExpand("1.jpg"));
        Assert.Contains(Superseded("1 job"), output);
        Assert.Matches("batch_?[rR]esults.*client.*127.0.0.3", output);
        Assert.DoesNotContain("1.jpg", output);
        Assert.Contains("1 earlier result left the list", (await EnqueueAsync(DeleteAndExpand("2.jpg"))).Errors);
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task A_run_stays_one_run_if_its_address_changes_with_every_request(string language)
    {
        Write("a", "b", "c");
        OnRequest(request => _address += request.StartsWith("GET", StringComparison.Ordinal) ? 0 : 1);
        Assert.EndsWith($").\n{await SumsAsync()}", await SendAsync(language));
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task A_list_that_an_address_change_has_split_says_so(string language)
    {
        OnRequest(request => _address += request.StartsWith("POST /jobs", StringComparison.Ordinal) ? 1 : 0);
        Assert.Matches("only your part of batch b, which has jobs of 127.0.0.3, 127.0.0.4.*\n1001\n$", await RunAsync(
            language,
            """
            cluster.enqueue_many(["x"] * 1001, 1, batch="b")
            cluster.batch_results("b")
            print(len(cluster.batch_results("b", all_clients=True)))
            """,
            """
            await cluster.enqueueMany(Array(1001).fill("x"), 1, { batch: "b" });
            await cluster.batchResults("b");
            console.log(`${(await cluster.batchResults("b", { allClients: true })).length}`);
            """));
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task Excluding_what_cannot_be_read_finishes_the_batch(string language)
    {
        Directory.CreateDirectory($"{_folder}/deep");
        Write("a", "[a]", "b.tmp", "deep/c", "e");
        await Shell.RunAsync($"mkfifo {_folder}/pipe");
        Assert.Matches("Could not read .*/pipe .* with exclude .*\n.*stopped sending.* with exclude ", await SendAsync(language));
        string output = await SendAsync(language, exclude: ["p?pe", "*.tmp", "[a]", "*/deep/", "x"]);
        Assert.Equal($"jobnode: exclude matches nothing: x.\n{Superseded("3 jobs")}{await SumsAsync("[ae]")}", output);
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task A_run_that_cannot_finish_says_that_its_files_were_sent(string language)
    {
        Write("a");
        _intercept = async request =>
        {
            bool finishes = request.StartsWith("DELETE /senders", StringComparison.Ordinal);
            await (finishes ? CliAsync("cancel -b b") : Task.CompletedTask);
            return null;
        };
        Assert.StartsWith(
            "Enqueued 1 job, but could not finish the run: Every file was sent, but meanwhile 1 job was cancelled.",
            await SendAsync(language, count: "1e15"));
    }

    [Theory]
    [MemberData(nameof(Languages))]
    public async Task The_verdict_of_the_node_is_reported_without_another_reason(string language)
    {
        Write("a");
        Answer(
            request => request.StartsWith("GET /results", StringComparison.Ordinal),
            status: 200,
            """{"jobs":[],"nextCursor":null,"expired":0,"senders":[],"complete":false}""");
        Assert.Equal("Batch b is incomplete. It changed while it was read: repeat the call.\n", await SendAsync(language));
    }

    private static string Superseded(string jobs) =>
        $"jobnode: superseded {jobs} of earlier runs, which the batch no longer lists.\n";

    private void OnRequest(Action<string> action) => _intercept = request =>
    {
        action(request);
        return Task.FromResult<(int, string)?>(null);
    };

    private void Answer(Predicate<string> selects, int status, string body) =>
        _intercept = request => Task.FromResult<(int, string)?>(selects(request) ? (status, body) : null);

    private void Write(params string[] names) => Array.ForEach(names, name => File.WriteAllText($"{_folder}/{name}", name));

    private Task<string> SumsAsync(string wildcard = "*") => Shell.RunAsync($"sha512sum {_folder}/{wildcard}");

    private Task<CliRun> CliAsync(string line) => CliRun.OfAsync(line, ("JOBNODE_NODE", Proxy));

    private Task<string> RunAsync(string language, string python, string javaScript) => language == "Python"
        ? ClientProgram.RunAsync(Python, Proxy, python)
        : ClientProgram.RunAsync(JavaScript, Proxy, javaScript);

    /// <summary>Sends the folder, or paths in it, and returns the warnings, the errors and the batch's list.</summary>
    private Task<string> SendAsync(
        string language, string[]? paths = null, string count = "1", string[]? exclude = null, bool replace = false)
    {
        static string List(IEnumerable<string> items) => $"[{string.Join(", ", items.Select(item => $"\"{item}\""))}]";

        string arguments = $"{List((paths ?? [""]).Select(path => _folder + path))}, \"{count}\"";
        return RunAsync(
            language,
            $"""
            try: cluster.enqueue_files({arguments}, batch="b", exclude={List(exclude ?? [])}, replace={replace})
            except jobnode.EnqueueError as error: print(error)
            try: print(*(result.sum_line().decode() for result in cluster.batch_results("b")), sep="", end="")
            except jobnode.IncompleteBatch as error: print(error)
            """,
            $$"""
            const log = error => console.log(error.message);
            const options = { batch: "b", exclude: {{List(exclude ?? [])}}, replace: {{(replace ? "true" : "false")}} };
            await cluster.enqueueFiles({{arguments}}, options).catch(log);
            await cluster.batchResults("b").then(results => results.forEach(each => fs.writeSync(1, sumLine(each))), log);
            """);
    }

    private async Task ForwardAsync(HttpContext http)
    {
        if (await _intercept($"{http.Request.Method} {http.Request.Path}{http.Request.QueryString}") is (int status, string body))
        {
            http.Response.StatusCode = status;
            await http.Response.WriteAsync(body);
            return;
        }

        await Relay.ForwardAsync(http, _cluster.Api(0, "/"), _address);
    }
}
