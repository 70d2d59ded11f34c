using System.CommandLine;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary><c>jobnode jobs</c> and <c>jobnode wait</c>.</summary>
internal static class JobVerbs
{
    private const int DefaultLimit = 50;

    /// <summary>The largest page that a node returns.</summary>
    private const int MaxPageSize = 1000;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(500);

    public static Verb CreateJobs() => new Verb(
        "jobs",
        "List jobs, unfinished ones first.",
        "jobnode jobs",
        "jobnode jobs --state completed --all",
        "jobnode jobs --batch photos              # a batch: its progress and its jobs",
        "jobnode jobs --search raw",
        "jobnode jobs --limit 1000 --json")
    {
        Flags.Choice(
            "--state",
            "Only jobs in this state; running and paused jobs count as pending.",
            "pending",
            "running",
            "paused",
            "completed",
            "pulled",
            "cancelled"),
        BatchFlag("Only jobs in this batch."),
        Flags.Text("--client", "NAME", "Only jobs from this client (its token name or address)."),
        Flags.Text("--search", "TEXT", "Only jobs whose name contains this text."),
        Flags.Number("--limit", $"At most this many jobs (default {DefaultLimit}).", 1, MaxPageSize),
        Flags.Switch("--all", "List all jobs."),
        Flags.Switch("--json", "Print the response of GET /jobs, a line of JSON per page."),
    }
    .WithApiAction(ListAsync);

    public static Verb CreateWait() => new Verb(
        "wait",
        "Wait for jobs to finish and print their results.",
        "jobnode wait 0198c0de-0000-7000-8000-000000000000 --timeout 5m")
    {
        IdsArgument(ArgumentArity.OneOrMore),
        Flags.Duration("--timeout", "Give up after this long (default: never)."),
        Flags.Switch("--json", "Print the response of GET /jobs/ID, a line of JSON."),
    }
    .WithApiAction(async (parsed, client, cancellation) =>
    {
        // Fail fast if the cluster is unreachable, and discover other nodes for failover.
        await client.GetStatusAsync(cancellation);
        string[] ids = parsed.GetRequiredValue<string[]>("ID");
        long started = client.Time.GetTimestamp();
        return await ForEachAsync(parsed, ids, async id =>
        {
            TimeSpan? remaining = parsed.GetValue<TimeSpan?>("--timeout") - client.Time.GetElapsedTime(started);
            JobView job = await WaitAsync(parsed, client, id, remaining, cancellation);
            await parsed.Out.WriteLineAsync(parsed.AsJson
                ? await client.SendAsync(HttpMethod.Get, $"/jobs/{job.Id}", cancellation)
                : job.Result);
        });
    });

    /// <summary>Rejects an empty name, which usually comes from an unset shell variable and would match every batch.</summary>
    public static Option<string?> BatchFlag(string description)
    {
        Option<string?> batch = Flags.Text("--batch", "NAME", description).Alias("-b");
        batch.Validators.Add(result =>
        {
            if (result.Tokens.Any(token => string.IsNullOrWhiteSpace(token.Value)))
            {
                result.AddError("--batch is empty. Specify a batch, or omit the flag to include all batches.");
            }
        });
        return batch;
    }

    /// <summary>Waits for a job to finish. Keeps waiting across node restarts, because accepted jobs are durable.</summary>
    public static async Task<JobView> WaitAsync(
        ParseResult parsed, ApiClient client, string id, TimeSpan? timeout, CancellationToken cancellation)
    {
        try
        {
            return await PollAsync(parsed, client, id, timeout, cancellation);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            await parsed.Error.WriteLineAsync(
                $"jobnode: stopped waiting, but the job continues. To get its result, run: jobnode wait {id}");
            throw;
        }
    }

    public static Argument<string[]> IdsArgument(ArgumentArity arity) =>
        new("ID") { Description = "Job IDs, as printed by enqueue.", Arity = arity };

    /// <summary>Runs the action for each job; one failure does not stop the rest.</summary>
    public static async Task<int> ForEachAsync(ParseResult parsed, string[] names, Func<string, Task> action)
    {
        int code = 0;
        foreach (string name in names)
        {
            try
            {
                await action(name);
            }
            catch (CliException failure) when (failure.Code == ExitCode.Failed && names.Length > 1)
            {
                string prefix = failure.Message.Contains(name, StringComparison.Ordinal) ? "" : $"{name}: ";
                await parsed.Error.WriteLineAsync($"jobnode: {prefix}{failure.Message}");
                code = ExitCode.Failed;
            }
        }

        return code;
    }

    private static async Task<JobView> PollAsync(
        ParseResult parsed, ApiClient client, string id, TimeSpan? timeout, CancellationToken cancellation)
    {
        long started = client.Time.GetTimestamp();
        bool HasTimedOut() => client.Time.GetElapsedTime(started) > timeout;
        return await parsed.WithProgressAsync(id, 1, async progress =>
        {
            bool hasWarned = false;
            while (true)
            {
                JobView job;
                try
                {
                    job = await client.GetAsync(
                        $"/jobs/{Uri.EscapeDataString(id)}?wait=1s", ApiJson.Default.JobView, cancellation);
                    hasWarned = false;
                }
                catch (CliException failure) when (failure.Code != ExitCode.Failed && !HasTimedOut())
                {
                    if (!hasWarned)
                    {
                        await parsed.Error.WriteLineAsync($"jobnode: {failure.Message} Still waiting: no job is lost.");
                    }

                    hasWarned = true;
                    await Task.Delay(RetryDelay, client.Time, cancellation);
                    continue;
                }

                progress.Value = job.Progress;
                progress.Description = Markup.Escape(job.EtaSeconds is { } remaining
                    ? $"{id}, {(job.State == "running" ? "" : "queued, about ")}{HumanFormat.Duration(remaining)} left"
                    : id);
                if (job.Result is not null)
                {
                    return job;
                }

                if (job.State == "cancelled")
                {
                    throw new CliException($"job {id} was cancelled.");
                }

                if (HasTimedOut())
                {
                    throw new CliException($"job {id} is not finished yet: {HumanFormat.Percent(job.Progress)} done.");
                }
            }
        },
        showEta: false);
    }

    private static async Task ListAsync(ParseResult parsed, ApiClient client, CancellationToken cancellation)
    {
        bool isAll = parsed.GetValue<bool>("--all");
        string? batch = parsed.GetValue<string>("--batch");
        int? limit = parsed.GetValue<int?>("--limit");
        if (isAll && limit is not null)
        {
            throw new CliException(ExitCode.Usage, "--all and --limit cannot be used together.");
        }

        string query = $"/jobs?limit={(isAll ? MaxPageSize : limit ?? DefaultLimit)}"
            + (parsed.GetValue<string>("--state") is { } state ? $"&state={state}" : "")
            + (batch is null ? "" : $"&batch={Uri.EscapeDataString(batch)}")
            + (parsed.GetValue<string>("--client") is { } sender ? $"&client={Uri.EscapeDataString(sender)}" : "")
            + (parsed.GetValue<string>("--search") is { } text ? $"&search={Uri.EscapeDataString(text)}" : "");
        string? cursor = null;
        int found = 0;
        if (batch is not null && !parsed.AsJson)
        {
            await WriteProgressAsync(parsed, client, batch, cancellation);
        }

        do
        {
            string next = cursor is null ? "" : $"&cursor={Uri.EscapeDataString(cursor)}";
            string json = await client.SendAsync(HttpMethod.Get, query + next, cancellation);
            JobPage page = ApiClient.Deserialize(json, ApiJson.Default.JobPage);
            if (parsed.AsJson)
            {
                await parsed.Out.WriteLineAsync(json);
            }
            else
            {
                Write(parsed.Out, page, hasHeader: cursor is null);
            }

            cursor = page.NextCursor;
            found += page.Jobs.Count;
        }
        while (cursor is not null && (isAll || found == 0)); // a search can return empty pages
        if (cursor is not null && !parsed.AsJson)
        {
            await parsed.Error.WriteLineAsync("jobnode: there are more jobs; use --all or --limit to see them.");
        }
    }

    private static async Task WriteProgressAsync(
        ParseResult parsed, ApiClient client, string name, CancellationToken cancellation)
    {
        List<BatchView> batches = await client.GetAsync("/batches", ApiJson.Default.ListBatchView, cancellation);
        BatchView batch = batches.Find(batch => batch.Name == name || batch.Name == Query.NormalizeName(name))
            ?? throw new CliException($"there is no batch {name}. Batches: {string.Join(", ", batches.Select(b => b.Name))}.");
        long done = batch.Completed + batch.Pulled;
        long total = done + batch.Pending + batch.Cancelled;
        await parsed.Out.WriteLineAsync(
            $"{name}: {HumanFormat.Percent(batch.Progress)}, {done} of {HumanFormat.Count(total, "job")} done, "
            + $"{batch.Completed} to pull, {batch.Pending} to do, {batch.Cancelled} cancelled"
            + (batch.EtaSeconds is { } remaining ? $", about {HumanFormat.Duration(remaining)} left\n" : "\n"));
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
            output.WriteLine($"{job.Id,-36}  {job.State,-9}  {HumanFormat.Percent(job.Progress),6}  "
                + $"{HumanFormat.Compact(job.Iterations),6}  {job.Name}");
        }
    }

    internal static ResponsiveTable BuildTable(IEnumerable<JobView> jobs)
    {
        var table = new ResponsiveTable("ID", "STATE", ">DONE", "?>OF", "?>LEFT", "?BATCH", "+?CLIENT", "?SENT", "~NAME");
        foreach (JobView job in jobs)
        {
            table.AddRow(
                Style.Plain,
                job.Id,
                job.Paused ? "paused" : job.State,
                HumanFormat.Percent(job.Progress),
                HumanFormat.Compact(job.Iterations),
                job.EtaSeconds is { } seconds ? HumanFormat.Duration(seconds) : "",
                job.Batch ?? "",
                job.Client ?? "",
                Terminal.ToLocalTime(job.EnqueuedAt, "yyyy-MM-dd HH:mm"),
                job.Name ?? "");
        }

        return table;
    }
}
