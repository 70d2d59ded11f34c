using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Jobs.Sharing;

namespace JobNode.Cli.Queues;

/// <summary>
/// <c>jobnode cancel</c>, <c>pause</c>, <c>resume</c> and <c>prioritize</c>. Each takes job IDs or the filters of <c>jobnode
/// jobs</c>.
/// </summary>
internal static class BulkVerbs
{
    public static Verb CreateCancel() => Create(
        "cancel",
        "Cancel unfinished jobs, by ID or by filter.",
        "jobnode cancel 5f3a9c0e71b2                  # an ID from 'jobnode jobs'",
        "jobnode cancel --batch photos                # your jobs in it",
        "jobnode cancel --batch photos --all-clients  # everybody's",
        "jobnode cancel --client ana --search draft");

    public static Verb CreatePause() => Create(
        "pause",
        "Pause unfinished jobs until they are resumed.",
        "jobnode pause --batch photos",
        "jobnode pause --client ana");

    public static Verb CreateResume() => Create(
        "resume",
        "Resume paused jobs.",
        "jobnode resume --batch photos",
        "jobnode resume --state paused            # all of yours");

    public static Verb CreatePrioritize() => Create(
        "prioritize",
        "Change the priority of unfinished jobs.",
        "jobnode prioritize --batch photos --priority 9");

    private static Verb Create(string name, string summary, params string[] examples)
    {
        var verb = new Verb(name, summary, examples);
        SelectionFlags selection = new SelectionFlags(verb)
            .WithIds()
            .WithBatch("Select jobs in this batch.")
            .WithClients("Select jobs", "The default is only your own.")
            .WithSearch("Select jobs whose name contains this text.")
            .WithState(
                "Select jobs in this state; pending means all unfinished ones.", [.. JobStates.Unfinished, JobStates.Superseded]);
        Option<bool> yes = verb.DefineYes();
        verb.DefineJson("Print the node's responses, a line of JSON each.");
        Option<int?>? priority = null;
        if (name == "prioritize")
        {
            priority = Flags.Number("--priority", "From 0 to 9; higher runs first.", 0, Limits.MaxPriority).Required();
        }

        verb.WithApiAction((parsed, api, cancellation) =>
        {
            string route = priority is null ? $"/jobs/{name}" : $"/jobs/priority?priority={parsed.GetValue(priority)}";
            JobSelection jobs = selection.Read(parsed);
            TextReader? answers = parsed.GetValue(yes) ? null : parsed.Answers;
            return RunAsync(name, route, jobs, answers, parsed, api, cancellation);
        });
        if (priority is not null)
        {
            verb.Add(priority);
        }

        return verb;
    }

    private static async Task<int> RunAsync(
        string verb,
        string route,
        JobSelection selection,
        TextReader? answers,
        ParseResult parsed,
        ApiClient api,
        CancellationToken cancellation)
    {
        if (selection.Ids.Count == 0 && !selection.HasFilter)
        {
            throw new CliException(
                ExitCode.Usage,
                "specify either job IDs or a filter: --batch, --client, --search or --state. For all unfinished jobs, add "
                + "--state pending, and --all-clients to include those of others.");
        }

        await api.ConnectAsync(cancellation);
        if (selection.Ids.Count > 0)
        {
            JobSelection distinct = selection with { Ids = [.. selection.Ids.Distinct()] };
            return verb == "cancel" && answers is not null
                ? await ConfirmAndCancelAsync(distinct, route, answers, parsed, api, cancellation)
                : await ChangeEachAsync(verb, route, distinct, parsed, api, cancellation);
        }

        bool selectsWholeBatch = selection is { Batch: not null, Client: null, Search: null, State: null };
        if (verb == "cancel" && selectsWholeBatch)
        {
            await RequireBatchAsync(selection, api, cancellation);
        }

        string path = selection.AppendTo(route) + (selection.IsAllClients ? "&allClients=true" : "");
        if (answers is not null)
        {
            await ConfirmAndChangeAsync(verb, path, selection.PrefersOwnJobs, answers, parsed, api, cancellation);
            return 0;
        }

        await api.ChangeAsync(parsed, HttpMethod.Post, path, cancellation, ApiClient.NewKey(), selection.PrefersOwnJobs);
        return 0;
    }

    /// <summary>Reads the jobs, asks if they have cost much, and cancels those that were found.</summary>
    private static async Task<int> ConfirmAndCancelAsync(
        JobSelection selection,
        string route,
        TextReader answers,
        ParseResult parsed,
        ApiClient api,
        CancellationToken cancellation)
    {
        OrderedDictionary<string, JobView> jobs = [];
        int code = await selection.ForEachIdAsync(
            parsed,
            (typedId, _) => api.RetryOverloadAsync(() => ReadAsync(typedId), cancellation),
            (job, _) => jobs[job.Id] = job);
        if (CostlyJobs.DescribeCancelling(jobs.Values, api.Time.GetUtcNow()) is { } effect
            && !await parsed.ConfirmAsync(answers, effect, cancellation))
        {
            return code;
        }

        JobSelection found = selection with { Ids = [.. jobs.Keys] };
        return Math.Max(code, await ChangeEachAsync("cancel", route, found, parsed, api, cancellation));

        async Task<JobView> ReadAsync(string typedId)
        {
            string id = await ShortIds.ExpandAsync(api, typedId, cancellation);
            return await api.GetAsync($"/jobs/{Routes.Segment(id)}", ApiJson.Default.JobView, cancellation);
        }
    }

    private static async Task<int> ChangeEachAsync(
        string verb, string route, JobSelection selection, ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        try
        {
            return await selection.ForEachIdAsync(
                parsed,
                (id, _) => ChangeOneAsync(verb, route, id, parsed, api, cancellation),
                (json, _) => Changes.Print(parsed, json));
        }
        catch (OperationCanceledException) when (selection.Ids.Count > 1)
        {
            parsed.WriteNotice($"up to {ApiClient.MaxConcurrentRequests} more jobs may have been changed.");
            throw;
        }
    }

    private static async Task<string> ChangeOneAsync(
        string verb, string route, string typedId, ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        string id = await api.RetryOverloadAsync(() => ShortIds.ExpandAsync(api, typedId, cancellation), cancellation);
        if (verb == "cancel")
        {
            // Cancelling a single job is idempotent, so it needs no key.
            return await api.SendChangeAsync(parsed, HttpMethod.Delete, $"/jobs/{Routes.Segment(id)}", cancellation);
        }

        char separator = route.Contains('?') ? '&' : '?';
        string path = $"{route}{separator}id={JobSelection.ParseId(id)}";
        return await api.SendChangeAsync(parsed, HttpMethod.Post, path, cancellation, ApiClient.NewKey());
    }

    /// <summary>Fails if a batch does not exist, or if none of it would be selected because it belongs to others.</summary>
    /// <remarks>Scripts rely on this exit code of <c>cancel --batch</c>, as they do on the 200 of the route behind it.</remarks>
    private static async Task RequireBatchAsync(JobSelection selection, ApiClient api, CancellationToken cancellation)
    {
        BatchView batch = await Batches.ReadAsync(api, selection, cancellation);
        if (batch.Owners is null || !selection.PrefersOwnJobs)
        {
            return;
        }

        CallerView caller = await api.GetAsync("/caller", ApiJson.Default.CallerView, cancellation);
        if (caller is { MayChangeOthers: false } && !batch.Owners.Contains(caller.Name))
        {
            throw new CliException($"the batch {batch.Name} has only jobs of other clients. To cancel those, add --all-clients.");
        }
    }

    /// <summary>Shows a dry run, asks for confirmation, and changes only the jobs that the dry run counted.</summary>
    private static async Task ConfirmAndChangeAsync(
        string verb,
        string path,
        bool ownJobs,
        TextReader answers,
        ParseResult parsed,
        ApiClient api,
        CancellationToken cancellation)
    {
        while (true)
        {
            string json = await api.SendAsync(HttpMethod.Post, $"{path}&dryRun=true", cancellation, ownJobs: ownJobs);
            ChangedJobs dryRun = Responses.Parse(json, ApiJson.Default.ChangedJobs);

            // A pause also holds future jobs, so it is worth a question even if it matches none now.
            bool needsAnswer = dryRun.Jobs > 0 || verb == "pause";
            if (needsAnswer && !await parsed.ConfirmAsync(answers, dryRun.Detail, cancellation))
            {
                return;
            }

            try
            {
                string counted = $"&dryRunId={Uri.EscapeDataString(dryRun.DryRunId!)}";
                await api.ChangeAsync(parsed, HttpMethod.Post, path + counted, cancellation, ApiClient.NewKey(), ownJobs);
                return;
            }
            catch (JobNodeException failure) when (failure.Problem?.Type == "/problems/dry-run-expired" && dryRun.Jobs > 0)
            {
                parsed.WriteNotice("that count has expired, so the jobs are counted again.");
            }
        }
    }
}
