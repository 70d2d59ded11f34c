using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Settings;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode jobs</c>: lists jobs, or describes those that are named by ID.</summary>
internal static class JobsVerb
{
    /// <summary>The largest page that a node returns.</summary>
    public const int MaxPageSize = 1000;

    private const int DefaultLimit = 50;
    private const string TimeFormat = "yyyy-MM-dd HH:mm:ss";

    public static Verb Create()
    {
        var verb = new Verb(
            "jobs",
            "List jobs, unfinished ones first, or describe one.",
            "jobnode jobs",
            "jobnode jobs 5f3a9c0e71b2                # its details and history",
            "jobnode jobs --state completed --all",
            "jobnode jobs --state pulled --order newest",
            "jobnode jobs --batch photos              # a batch: its progress and its jobs",
            "jobnode jobs --search raw",
            "jobnode jobs --limit 1000 --json");
        SelectionFlags flags = new SelectionFlags(verb)
            .WithIds()
            .WithState(
                "Only jobs in this state; running and paused jobs count as pending.",
                JobStates.All)
            .WithBatch("Only jobs in this batch.")
            .WithClients("Only jobs", "The table on a terminal shows only your own by default, if you have any.")
            .WithSearch("Only jobs whose name contains this text.");
        Option<string?> order = verb.Define(Flags.Choice(
            "--order",
            "Which jobs come first: the oldest (the default) or newest of each state or a batch, or the first or last sent.",
            "oldest", "newest", "first-sent", "last-sent"));
        Option<int?> limit = verb.Define(
            Flags.Number("--limit", $"At most this many jobs (default {DefaultLimit}).", 1, MaxPageSize));
        Option<bool> all = verb.Define(Flags.Switch("--all", "List all jobs."));
        verb.DefineJson("Print the response of GET /jobs, a line of JSON per page; with IDs, that of GET /jobs/ID.");
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            JobSelection selection = flags.Read(parsed);
            if (selection.Ids.Count > 0)
            {
                return await selection.ForEachIdAsync(
                    parsed,
                    (id, _) => ReadAsync(parsed, api, id, cancellation),
                    (job, index) => Describe(parsed, job.Json, job.History, index));
            }

            // Scripts rely on getting every client's jobs.
            bool isForScript = parsed.AsJson || !Terminal.IsTerminal(parsed.Out);
            selection = selection with { IsAllClients = selection.IsAllClients || isForScript };
            await ListAsync(
                parsed, api, selection, parsed.GetValue(order), parsed.GetValue(limit), parsed.GetValue(all), cancellation);
            return 0;
        });
    }

    internal static ResponsiveTable BuildTable(IReadOnlyList<JobView> jobs)
    {
        bool showsHash = jobs.Any(job => job.Hash != HashSetting.Default.Name);
        var table = new ResponsiveTable(
            "ID", "STATE", "?*>PRIORITY", ">PROGRESS", "?>ITERATIONS", "?*HASH", "*>LEFT", "?*BATCH", "?CLIENT", "?SENT",
            "~/NAME");
        foreach (JobView job in jobs)
        {
            table.AddRow(
                Style.Plain,
                ShortIds.Of(job.Id),
                StateOf(job),
                PriorityOf(job),
                ChainProgress.Abbreviate(job),
                HumanFormat.Compact(job.Iterations),
                showsHash ? job.Hash : "",
                Terminal.ShortEstimate(job.EtaSeconds),
                job.Batch ?? "",
                job.Client ?? "",
                Terminal.ToLocalTime(job.EnqueuedAt, "yyyy-MM-dd HH:mm"),
                job.Name ?? "");
        }

        return table;
    }

    /// <summary>The default is left empty, so that a table has the column only if it matters.</summary>
    internal static string PriorityOf(JobView job) => job.Priority == 0 ? "" : $"{job.Priority}";

    private static string StateOf(JobView job) => job.Paused ? JobStates.Paused : job.State;

    private static async Task<(string Json, List<JobHistoryEntry> History)> ReadAsync(
        ParseResult parsed, ApiClient api, string id, CancellationToken cancellation)
    {
        string wholeId = await api.RetryOverloadAsync(() => ShortIds.ExpandAsync(api, id, cancellation), cancellation);
        string path = $"/jobs/{JobSelection.ParseId(wholeId)}";
        string json = await api.SendAsync(HttpMethod.Get, path, cancellation);
        if (parsed.AsJson)
        {
            return (json, []);
        }

        return (json, await api.GetAsync($"{path}/history", ApiJson.Default.ListJobHistoryEntry, cancellation));
    }

    private static void Describe(ParseResult parsed, string json, List<JobHistoryEntry> history, int index)
    {
        if (parsed.AsJson)
        {
            parsed.Out.WriteLine(json);
            return;
        }

        JobView job = Responses.Parse(json, ApiJson.Default.JobView);
        string separator = index == 0 ? "" : "\n";
        parsed.Out.WriteLine(separator + Terminal.Format(parsed.Out, DetailLines(job, history)));
        if (job.Paused)
        {
            parsed.WriteNotice(PausedJobs.Describe(job, parsed));
        }
    }

    private static IEnumerable<string> DetailLines(JobView job, List<JobHistoryEntry> history)
    {
        string onNode = job.Node is null ? "" : $" on {job.NodeName ?? job.Node}";
        string? starts = job.StartsInSeconds is { } start ? $"in {HumanFormat.Estimate(start)}" : null;
        List<(string Label, string? Value)> lines =
        [
            ("id", job.Id),
            ("name", job.Name),
            ("batch", job.Batch),
            ("client", job.Client),
            ("state", StateOf(job) + onNode),
            ("progress", ChainProgress.Describe(job)),
            ("proves", ChainProgress.DescribeProof(job)),
            ("checks", job.Rechecked ? "rechecked: every iteration is computed twice" : null),
            ("hash", job.Hash),
            ("starts", starts),
            ("priority", $"{job.Priority}"),
            ("result", job.Result),
            ("proof", job.Proof ? $"yes, at /jobs/{job.Id}/proof" : null),
            ("expires", job.ExpiresAt is null ? null : Terminal.ToLocalTime(job.ExpiresAt, TimeFormat)),
        ];
        foreach ((int index, JobHistoryEntry step) in history.Index())
        {
            string label = index == 0 ? "history" : "";
            lines.Add((label, $"{Terminal.ToLocalTime(step.Time, TimeFormat)}  {step.Text}"));
        }

        return lines.Where(line => line.Value is not null).Select(line => $"{line.Label,-10}{line.Value}");
    }

    private static async Task ListAsync(
        ParseResult parsed,
        ApiClient api,
        JobSelection selection,
        string? order,
        int? limit,
        bool isAll,
        CancellationToken cancellation)
    {
        if (isAll && limit is not null)
        {
            throw new CliException(ExitCode.Usage, "--all and --limit cannot be used together.");
        }

        var scope = new JobScope(parsed, api, selection);
        selection = await scope.FixAsync(cancellation);
        int pageSize = isAll ? MaxPageSize : limit ?? DefaultLimit;
        string query = selection.AppendTo($"/jobs?limit={pageSize}{(order is null ? "" : $"&order={order}")}");
        string? cursor = null;
        int found = 0;
        if (selection.Batch is not null && !parsed.AsJson)
        {
            BatchView batch = await Batches.ReadAsync(api, selection, cancellation);
            string progress = Batches.Describe(batch, isForScript: !Terminal.IsTerminal(parsed.Out));
            await parsed.Out.WriteLineAsync(Terminal.Format(parsed.Out, progress, ""), CancellationToken.None);
            if (batch.LastRun is not null)
            {
                parsed.WriteNotice($"the list has {batch.LastRun}.");
            }
        }

        do
        {
            string next = cursor is null ? "" : $"&cursor={Uri.EscapeDataString(cursor)}";
            string json = await api.RetryOverloadAsync(
                () => api.SendAsync(HttpMethod.Get, query + next, cancellation, ownJobs: selection.PrefersOwnJobs), cancellation);
            JobPage page = Responses.Parse(json, ApiJson.Default.JobPage);
            if (parsed.AsJson)
            {
                await parsed.Out.WriteLineAsync(json, CancellationToken.None);
            }
            else
            {
                Write(parsed.Out, page, hasHeader: cursor is null);
            }

            cursor = page.NextCursor;
            found += page.Jobs.Count;
        }
        while (cursor is not null && (isAll || found == 0)); // A search can return empty pages.

        if (cursor is not null && !parsed.AsJson)
        {
            parsed.WriteNotice("there are more jobs; use --all, --limit or --order to see them.");
        }

        if (found > 0)
        {
            scope.WarnOfOtherClients();
        }

        if (selection.MayHideOthers && await HidesJobsAsync(api, selection, cancellation))
        {
            parsed.WriteNotice("these are only your jobs; use --all-clients to see the others.");
        }
    }

    /// <summary>Whether listing only the caller's own jobs leaves out others that are unfinished or unpulled.</summary>
    private static async Task<bool> HidesJobsAsync(ApiClient api, JobSelection own, CancellationToken cancellation)
    {
        async Task<long> CountAsync(JobSelection selection)
        {
            JobCounts counts = await JobCounts.ReadAsync(api, selection, cancellation);
            return counts.Pending + counts.Completed;
        }

        try
        {
            return await CountAsync(own.OfAllClients) > await CountAsync(own);
        }
        catch (Exception error) when (error.IsCommandFailure)
        {
            return false;
        }
    }

    /// <summary>On a terminal, each page is a table sized to fit. Piped output uses fixed widths so that pages line up.</summary>
    private static void Write(TextWriter output, JobPage page, bool hasHeader)
    {
        IAnsiConsole console = Terminal.Open(output);
        if (console.Profile.Out.IsTerminal)
        {
            console.Write(BuildTable(page.Jobs));
            return;
        }

        if (hasHeader)
        {
            output.WriteLine($"{"ID",-36}  {"STATE",-9}  {"DONE",6}  {"OF",6}  NAME");
        }

        foreach (JobView job in page.Jobs)
        {
            output.WriteLine($"{job.Id,-36}  {StateOf(job),-9}  {ChainProgress.Abbreviate(job),6}  "
                + $"{HumanFormat.Compact(job.Iterations),6}  {Printable.Of(job.Name ?? "")}");
        }
    }
}
