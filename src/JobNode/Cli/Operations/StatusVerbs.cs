using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Runtime;
using JobNode.Runtime;
using JobNode.Settings.Text;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode status</c> and <c>jobnode top</c>.</summary>
internal static class StatusVerbs
{
    private const int DefaultRefreshSeconds = 2;
    private const int MaxRefreshSeconds = 86_400;

    /// <summary>The number of jobs that <c>top</c> lists. The live view crops those that do not fit.</summary>
    private const int MaxJobs = 40;

    /// <summary>
    /// How often <c>top</c> reads the status again while it waits for the jobs. A node whose leader has just died holds that
    /// request for ten seconds, which would freeze the screen.
    /// </summary>
    private static readonly TimeSpan LeaderCheckInterval = TimeSpan.FromMilliseconds(400);

    private sealed record Frame(ClusterStatus Status, IReadOnlyList<JobView> Jobs, string Json)
    {
        public IReadOnlyList<ClientView> Clients { get; init; } = [];

        public IRenderable Render(ParseResult parsed, bool isVerbose) => Terminal.IsTerminal(parsed.Out) && !isVerbose
            ? StatusText.RenderSummary(Status, Jobs, Clients)
            : StatusText.Render(Status, Jobs, Clients, Terminal.IsTerminal(parsed.Out));
    }

    public static Verb CreateStatus()
    {
        var verb = new Verb(
            "status",
            "Show the cluster's health and the time left.",
            "jobnode status",
            "jobnode status --watch                   # every 2 seconds, until Ctrl-C",
            "jobnode status --json --node 10.0.0.2:5000");
        Option<int?> watch = verb.Define(Flags.Seconds(
            "--watch",
            $"Keep refreshing; without a value, every {DefaultRefreshSeconds} seconds.",
            MaxRefreshSeconds,
            implicitValue: DefaultRefreshSeconds));
        Option<bool> verbose = verb.Define(VerboseFlag());
        verb.DefineJson("Print the response of GET /status, a line of JSON; with --watch, a line each time.");
        return verb.WithApiAction((parsed, api, cancellation) =>
        {
            bool isVerbose = parsed.GetValue(verbose);
            if (parsed.GetValue(watch) is { } seconds)
            {
                return WatchAsync(parsed, api, seconds, isVerbose, () => FetchStatusAsync(api, cancellation), cancellation);
            }

            return ShowAsync(parsed, isVerbose, FetchStatusAsync(api, cancellation));
        });
    }

    public static Verb CreateTop()
    {
        var verb = new Verb(
            "top",
            "Show the status and the running jobs, live.",
            "jobnode top",
            "jobnode top --every 5 --node 10.0.0.2:5000");
        Option<int?> every = verb.Define(
            Flags.Seconds("--every", $"Seconds between updates (default {DefaultRefreshSeconds}).", MaxRefreshSeconds));
        Option<bool> verbose = verb.Define(VerboseFlag());
        verb.DefineJson("Print a single line of JSON: {\"status\": GET /status, \"jobs\": GET /jobs}.");
        return verb.WithApiAction((parsed, api, cancellation) =>
        {
            bool isVerbose = parsed.GetValue(verbose);
            Task<Frame> FetchAsync() => FetchTopAsync(api, parsed.AsJson, cancellation);
            if (!Terminal.IsTerminal(parsed.Out) || parsed.AsJson)
            {
                return ShowAsync(parsed, isVerbose, FetchAsync());
            }

            return WatchAsync(parsed, api, parsed.GetValue(every) ?? DefaultRefreshSeconds, isVerbose, FetchAsync, cancellation);
        });
    }

    private static Option<bool> VerboseFlag() =>
        Flags.Switch("--verbose", "Also show the raft term, log index, kernels, lanes and capacity, as piped output does.");

    private static async Task<Frame> FetchStatusAsync(ApiClient api, CancellationToken cancellation)
    {
        (ClusterStatus status, string json) = await api.GetStatusAsync(cancellation);
        return new Frame(status, [], json) { Clients = await ReadClientsAsync(api, status, cancellation) };
    }

    /// <summary>Fetches the status, and the jobs if there is a leader to list them.</summary>
    private static async Task<Frame> FetchTopAsync(ApiClient api, bool asJson, CancellationToken cancellation)
    {
        using var abort = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task<(JobView[] Jobs, string Json)>? listing = null;
        try
        {
            while (true)
            {
                (ClusterStatus status, string json) = await api.GetStatusAsync(cancellation);
                if (status.Leader is null)
                {
                    return new Frame(status, [], $"{{\"status\":{json},\"jobs\":{{\"jobs\":[],\"nextCursor\":null}}}}");
                }

                listing ??= ListJobsAsync(api, asJson, abort.Token);
                if (await Task.WhenAny(listing, Task.Delay(LeaderCheckInterval, api.Time, abort.Token)) == listing)
                {
                    (JobView[] jobs, string page) = await listing;
                    return new Frame(status, jobs, $"{{\"status\":{json},\"jobs\":{page}}}");
                }
            }
        }
        finally
        {
            await abort.CancelAsync();
        }
    }

    /// <summary>Lists the running jobs, and then the oldest unfinished ones. The JSON has only the oldest.</summary>
    private static async Task<(JobView[] Jobs, string Json)> ListJobsAsync(
        ApiClient api, bool asJson, CancellationToken cancellation)
    {
        string[] states = asJson ? [JobStates.Pending] : [JobStates.Running, JobStates.Pending];
        string[] pages = await Task.WhenAll(
            states.Select(state => api.SendAsync(HttpMethod.Get, $"/jobs?state={state}&limit={MaxJobs}", cancellation)));
        IEnumerable<JobView> jobs = pages.SelectMany(page => Responses.Parse(page, ApiJson.Default.JobPage).Jobs)
            .DistinctBy(job => job.Id)
            .OrderBy(job => job.State != JobStates.Running);
        return ([.. jobs.Take(MaxJobs)], pages[^1]);
    }

    /// <summary>Returns no clients if the request fails, since it must not delay the status.</summary>
    private static async Task<IReadOnlyList<ClientView>> ReadClientsAsync(
        ApiClient api, ClusterStatus status, CancellationToken cancellation)
    {
        bool hasUnfinishedJobs = status.Queue.Pending + status.Queue.Running > 0;
        if (status.Leader is null || !hasUnfinishedJobs)
        {
            return [];
        }

        using var timeout = new TimeoutTokenSource(TimeSpan.FromSeconds(1), api.Time, cancellation);
        try
        {
            return await api.GetAsync("/clients", ApiJson.Default.ListClientView, timeout.Token);
        }
        catch (Exception error) when (error is JobNodeException or OperationCanceledException
            && !cancellation.IsCancellationRequested)
        {
            return [];
        }
    }

    private static async Task<int> ShowAsync(ParseResult parsed, bool isVerbose, Task<Frame> fetch)
    {
        Frame frame = await fetch;
        if (parsed.AsJson)
        {
            await parsed.Out.WriteLineAsync(frame.Json);
        }
        else
        {
            Terminal.Open(parsed.Out).Write(frame.Render(parsed, isVerbose));
        }

        bool lacksLeader = frame.Status is { Leader: null } or { Node.State: NodeStates.Disconnected };
        return lacksLeader ? ExitCode.NoLeader : 0;
    }

    /// <summary>
    /// Redraws the screen on a terminal, or prints a line per refresh. Fails over if the node stops responding.
    /// </summary>
    private static async Task<int> WatchAsync(
        ParseResult parsed,
        ApiClient api,
        int seconds,
        bool isVerbose,
        Func<Task<Frame>> fetch,
        CancellationToken cancellation)
    {
        IAnsiConsole console = Terminal.Open(parsed.Out);
        if (!console.Profile.Out.IsTerminal || parsed.AsJson)
        {
            return await PollAsync(PrintFrame, error => parsed.Error.WriteLine(Terminal.Format(parsed.Error, error)));
        }

        using var quit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        cancellation = quit.Token;
        _ = WatchQuitKeyAsync(quit, api.Time);
        return await console.Live(new Text("")).Overflow(VerticalOverflow.Crop).Cropping(VerticalOverflowCropping.Bottom)
            .StartAsync(live =>
            {
                // Spectre hides the cursor, and Ctrl-Z or a kill would leave it hidden.
                console.Cursor.Show();

                // An error replaces the last frame, whose "All is well" may no longer be true.
                return PollAsync(
                    (header, frame) => Show(new Rows(new Message(header), frame.Render(parsed, isVerbose))),
                    error => Show(new Message(error, new Style(Color.Red))));

                void Show(IRenderable screen) => live.UpdateTarget(new HardWrap(screen));
            });

        void PrintFrame(string header, Frame frame) =>
            parsed.Out.WriteLine(parsed.AsJson ? frame.Json : Printable.Of($"{header}  {frame.Status.Verdict}"));

        async Task<int> PollAsync(Action<string, Frame> show, Action<string> showError)
        {
            Frame? last = null;
            while (!cancellation.IsCancellationRequested)
            {
                string node = api.Node;
                string now = $"{DateTime.Now:HH:mm:ss}";
                try
                {
                    last = await fetch();

                    // The fetch may have failed over to another node.
                    show($"{now}  {api.Node}", last);
                    if (last.Status.Leader is null)
                    {
                        // This node may be partitioned from a healthy majority.
                        api.FailOver();
                    }
                }
                catch (JobNodeException failure) when (last is not null && failure.Code != ExitCode.Failed)
                {
                    string next = api.Node == node ? "again" : $"{api.Node} next";
                    showError($"{now}  {node} is unreachable, trying {next}");
                }
                catch (OperationCanceledException)
                {
                    break;
                }

                await Task.Delay(TimeSpan.FromSeconds(seconds), api.Time, cancellation)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            return 0;
        }
    }

    /// <summary>Ends the live view when q is pressed.</summary>
    private static async Task WatchQuitKeyAsync(CancellationTokenSource quit, TimeProvider time)
    {
        while (!Console.IsInputRedirected && !quit.IsCancellationRequested)
        {
            if (Console.KeyAvailable && Console.ReadKey(intercept: true).KeyChar == 'q')
            {
                await quit.CancelAsync();
            }

            await Task.Delay(TimeSpan.FromMilliseconds(100), time);
        }
    }
}
