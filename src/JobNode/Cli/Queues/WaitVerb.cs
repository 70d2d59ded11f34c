using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Settings;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode wait</c>: waits for jobs by ID, or for a batch.</summary>
internal sealed class WaitVerb(ParseResult parsed, ApiClient api, JobSelection selection, TimeSpan? timeout, bool asSums)
{
    private const int FirstPollMs = 50;
    private const int MaxPollMs = 1000;

    public static Verb Create()
    {
        var verb = new Verb(
            "wait",
            "Wait for jobs and print their results, or for a batch.",
            "jobnode wait 5f3a9c0e71b2 --timeout 5m",
            "jobnode wait --batch photos && jobnode results --batch photos >sums");
        SelectionFlags selection = new SelectionFlags(verb)
            .WithIds()
            .WithBatch("Wait until this batch is sent and computed, and fail if it is cancelled or its sender has stopped. "
                + "Prints no results: 'jobnode results' does.")
            .WithClients("With --batch: wait only for jobs");
        Option<TimeSpan?> timeout = verb.Define(Flags.Duration("--timeout", "Give up after this long (default: never)."));
        Option<bool> sums = verb.Define(
            Flags.Switch("--sums", $"With IDs: print each result with its job's name, in {HashSetting.SumPrograms} format."));
        verb.DefineJson("Print the response of GET /jobs/ID or GET /batches/NAME, a line of JSON.");
        return verb.WithApiAction((parsed, api, cancellation) =>
            new WaitVerb(parsed, api, selection.Read(parsed), parsed.GetValue(timeout), parsed.GetValue(sums))
                .RunAsync(cancellation));
    }

    private async Task<int> RunAsync(CancellationToken cancellation)
    {
        if (selection is { Ids: [], Batch: null })
        {
            throw new CliException(ExitCode.Usage, "specify either job IDs or --batch.");
        }

        await api.ConnectAsync(cancellation);
        Func<ProgressTask, CancellationToken, Task<int>> wait = selection.Batch is null ? WaitForJobsAsync : WaitForBatchAsync;
        try
        {
            return await parsed.WithProgressAsync("Checking", 1, bar => wait(bar, cancellation), showEta: false);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            parsed.WriteNotice(selection.Ids is [string id]
                ? $"stopped waiting, but the job continues. To get its result, run: jobnode wait {id}{selection.AsFlags}"
                : "stopped waiting, but the jobs continue. Repeat the command to wait again.");
            throw;
        }
    }

    private async Task<int> WaitForJobsAsync(ProgressTask bar, CancellationToken cancellation)
    {
        RetryPolicy retries = Retries.ForWait(parsed, timeout);
        List<string> ids = [];
        int lookupCode = await selection.ForEachIdAsync(
            parsed,
            (id, _) => retries.RunAsync(() => ShortIds.ExpandAsync(api, id, cancellation), cancellation),
            (wholeId, _) => ids.Add(wholeId));

        var poller = new JobPoller(parsed, api, ids, bar, timeout);
        JobSelection found = selection with { Ids = ids };
        var sums = new SumWriter(parsed);
        List<string?> names = [];

        // The poller serves one wait at a time, but a job that has its result needs none.
        int waitCode = await found.ForEachIdAsync(
            parsed,
            (_, index) => ReadAsync(index),
            (done, _) => Print(done.Job, done.Json),
            mayOverlap: index => poller.ResultOf(index) is not null);
        parsed.WriteNotices(SumWriter.WarnOfShortened(names));
        return Math.Max(lookupCode, waitCode);

        async Task<(ListedResult Job, string? Json)> ReadAsync(int index)
        {
            ListedResult job = await poller.WaitAsync(index, cancellation);
            return (job, parsed.AsJson ? await api.SendAsync(HttpMethod.Get, $"/jobs/{job.Id}", cancellation) : null);
        }

        void Print(ListedResult job, string? json)
        {
            if (json is null && asSums)
            {
                sums.AddJob(job.Result!, job.Name, job.Id);
                sums.Flush();
                names.Add(job.Name);
                return;
            }

            parsed.PrintLine(json ?? job.Result!);
        }
    }

    private async Task<int> WaitForBatchAsync(ProgressTask bar, CancellationToken cancellation)
    {
        RetryPolicy retries = Retries.ForWait(parsed, timeout);
        var scope = new JobScope(parsed, api, selection);
        Task<BatchView> ReadAsync() => retries.RunAsync(
            async () => await Batches.ReadAsync(api, await scope.FixAsync(cancellation), cancellation), cancellation);

        BatchView batch = await ReadAsync();
        scope.WarnOfOtherClients();
        long cancelledBefore = batch.Cancelled;
        bool wasPaused = false;
        for (int delayMs = FirstPollMs; IsInProgress(batch); delayMs = Math.Min(2 * delayMs, MaxPollMs))
        {
            string done = $"{Batches.DoneOf(batch)} of {HumanFormat.Count(batch.Total, "job")} completed"
                + (batch.Senders?.Count > 0 ? ", more coming" : "");
            if (batch.EndlessIterationsDone is null)
            {
                bar.Show(done, batch.Progress, batch.EtaSeconds);
            }
            else
            {
                bar.Show($"{done}, {ChainProgress.Abbreviate(batch)}", fraction: null, etaSeconds: null);
            }

            bool isPaused = batch.Paused > 0;
            if (isPaused && !wasPaused)
            {
                parsed.WriteNotice(PausedJobs.Describe(batch.Paused, selection));
            }

            wasPaused = isPaused;
            if (retries.IsPastDeadline)
            {
                throw new CliException($"the batch is not finished yet. {Describe(batch)}");
            }

            await Task.Delay(TimeSpan.FromMilliseconds(delayMs), api.Time, cancellation);
            batch = await ReadAsync();
        }

        if (parsed.AsJson)
        {
            parsed.PrintLine(JsonSerializer.Serialize(batch, ApiJson.Default.BatchView));
        }

        if (batch.State == BatchStates.Incomplete)
        {
            throw new CliException($"the batch is incomplete. {Describe(batch)}");
        }

        // Cancellations from before the wait may belong to an earlier batch of the same name.
        if (batch.State == BatchStates.Cancelled || batch.Cancelled > cancelledBefore)
        {
            throw new CliException($"jobs of the batch were cancelled. {Batches.Describe(batch)}.");
        }

        bool hasResults = batch is { Completed: > 0, Secret: false };
        string advice = hasResults ? $" To get the results, run: jobnode results{selection.AsFlags}" : "";
        parsed.WriteNotice($"{Batches.Describe(batch)}.{advice}");
        return 0;

        static bool IsInProgress(BatchView batch) =>
            batch is { State: BatchStates.Sending } or { Pending: > 0, State: not BatchStates.Incomplete };

        string Describe(BatchView batch) =>
            string.Join(' ', [$"{Batches.Describe(batch)}.", .. Batches.DescribeSenders(batch.Senders, batch.Name, selection)]);
    }
}
