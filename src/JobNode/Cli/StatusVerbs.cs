using System.CommandLine;
using JobNode.Api;
using JobNode.Runtime;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary><c>jobnode status</c> and <c>jobnode top</c>.</summary>
internal static class StatusVerbs
{
    private const int SecondsDefault = 2;
    private const int SecondsMax = 86_400;
    private const int JobsMax = 40;

    /// <summary>Lines that <c>top</c> needs besides those for nodes and jobs.</summary>
    private const int LinesAround = 15;

    private sealed record Frame(ClusterStatus Status, IReadOnlyList<JobView> Jobs, string Json)
    {
        public IReadOnlyList<ClientView> Clients { get; init; } = [];
    }

    public static Verb CreateStatus() => new Verb(
        "status",
        "Show the health of the cluster, its nodes and queue.",
        "jobnode status",
        "jobnode status --watch                   # every 2 seconds, until Ctrl-C",
        "jobnode status --json --node 10.0.0.2:5000")
    {
        Flags.Seconds(
            "--watch", $"Keep refreshing (default: every {SecondsDefault} seconds).", SecondsMax, otherwise: SecondsDefault),
        Flags.Switch("--json", "Print the answer to GET /status, a line of JSON; with --watch, a line each time."),
    }
    .Calls((parsed, client, cancellation) => parsed.GetValue<int?>("--watch") is { } seconds
        ? WatchAsync(parsed, client, seconds, () => LookAsync(client, null, cancellation), cancellation)
        : ShowAsync(parsed, LookAsync(client, null, cancellation)));

    public static Verb CreateTop() => new Verb(
        "top",
        "Show the status and the running jobs, live.",
        "jobnode top",
        "jobnode top --every 5 --node 10.0.0.2:5000")
    {
        Flags.Seconds("--every", $"Seconds between updates (default {SecondsDefault}).", SecondsMax),
        Flags.Switch("--json", "Print a single line of JSON: {\"status\": GET /status, \"jobs\": GET /jobs}."),
    }
    .Calls((parsed, client, cancellation) => new AnsiConsoleOutput(parsed.Out) is { IsTerminal: true } terminal
            && !parsed.AsJson
        ? WatchAsync(
            parsed,
            client,
            parsed.GetValue<int?>("--every") ?? SecondsDefault,
            () => LookAsync(client, terminal.Height, cancellation),
            cancellation)
        : ShowAsync(parsed, LookAsync(client, int.MaxValue, cancellation)));

    /// <summary>Also shows jobs if it gets a number of lines for everything.</summary>
    private static async Task<Frame> LookAsync(ApiClient client, int? lines, CancellationToken cancellation)
    {
        (ClusterStatus status, string json) = await client.StatusAsync(cancellation);
        if (lines is null)
        {
            return new Frame(status, [], json) { Clients = await ReadClientsAsync(client, status, cancellation) };
        }

        if (status.Leader is null)
        {
            // Only the leader knows the jobs.
            return new Frame(status, [], $"{{\"status\":{json},\"jobs\":{{\"jobs\":[],\"nextCursor\":null}}}}");
        }

        int room = Math.Clamp(lines.Value - LinesAround - status.Nodes.Count, 1, JobsMax);
        string page = await client.TextAsync(HttpMethod.Get, $"/jobs?state=pending&limit={room}", cancellation);
        return new Frame(
            status,
            [.. ApiClient.Read(page, ApiJson.Default.JobPage).Jobs.OrderBy(job => job.State != "running")],
            $"{{\"status\":{json},\"jobs\":{page}}}");
    }

    /// <summary>The status must not wait for this, and nodes of earlier versions do not know it.</summary>
    private static async Task<IReadOnlyList<ClientView>> ReadClientsAsync(
        ApiClient client, ClusterStatus status, CancellationToken cancellation)
    {
        using var moment = new TimeLimit(TimeSpan.FromSeconds(1), client.Time, cancellation);
        try
        {
            return status.Leader is null || status.Queue.Pending + status.Queue.Running <= 0
                ? []
                : await client.GetAsync("/clients", ApiJson.Default.ListClientView, moment.Token);
        }
        catch (Exception error) when (error is CliFailure or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            return [];
        }
    }

    private static async Task<int> ShowAsync(ParseResult parsed, Task<Frame> look)
    {
        Frame frame = await look;
        if (parsed.AsJson)
        {
            await parsed.Out.WriteLineAsync(frame.Json);
        }
        else
        {
            Terminal.Open(parsed.Out).Write(StatusText.Render(frame.Status, frame.Jobs, frame.Clients));
        }

        return frame.Status.Leader is null ? ExitCode.NoLeader : 0;
    }

    /// <summary>
    /// On a terminal, redraws the screen; elsewhere, prints a line each time. If a node stops answering, asks another.
    /// </summary>
    private static async Task<int> WatchAsync(
        ParseResult parsed, ApiClient client, int seconds, Func<Task<Frame>> look, CancellationToken cancellation)
    {
        IAnsiConsole console = Terminal.Open(parsed.Out);
        if (!console.Profile.Out.IsTerminal || parsed.AsJson)
        {
            return await RepeatAsync(
                (head, frame) => parsed.Out.WriteLine(
                    parsed.AsJson ? frame.Json : $"{head}  {frame.Status.Verdict}"),
                (trouble, _) => parsed.Error.WriteLine(trouble));
        }

        using var left = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        cancellation = left.Token;
        _ = LeaveAtKeyAsync(left, client.Time);
        return await console.Live(new Text("")).Overflow(VerticalOverflow.Crop).Cropping(VerticalOverflowCropping.Bottom)
            .StartAsync(live =>
            {
                // As for progress bars.
                console.Cursor.Show();
                void Draw(string head, Frame frame) =>
                    live.UpdateTarget(new Rows(new Text(head), StatusText.Render(frame.Status, frame.Jobs, frame.Clients)));
                return RepeatAsync(Draw, Draw);
            });

        async Task<int> RepeatAsync(Action<string, Frame> show, Action<string, Frame> showTrouble)
        {
            Frame? last = null;
            while (!cancellation.IsCancellationRequested)
            {
                string node = client.Node;
                string now = $"{DateTime.Now:HH:mm:ss}";
                try
                {
                    last = await look();
                    show($"{now}  {node}", last);
                    if (last.Status.Leader is null)
                    {
                        // Perhaps only this node is cut off.
                        client.AskAnother();
                    }
                }
                catch (CliFailure failure) when (last is not null && failure.Code != ExitCode.Failed)
                {
                    showTrouble($"{now}  no answer from {node}, trying {client.Node} next", last);
                }
                catch (OperationCanceledException)
                {
                    break;
                }

                await Task.Delay(TimeSpan.FromSeconds(seconds), client.Time, cancellation)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            return 0;
        }
    }

    /// <summary>Ends the live view when q is pressed.</summary>
    private static async Task LeaveAtKeyAsync(CancellationTokenSource view, TimeProvider time)
    {
        while (!Console.IsInputRedirected && !view.IsCancellationRequested)
        {
            if (Console.KeyAvailable && Console.ReadKey(intercept: true).KeyChar == 'q')
            {
                await view.CancelAsync();
            }

            await Task.Delay(TimeSpan.FromMilliseconds(100), time);
        }
    }
}
