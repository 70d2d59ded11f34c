using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Api.Config;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Scheduler;
using JobNode.Settings;

namespace JobNode.Cli.Extending;

/// <summary>Finds, sends and cancels the jobs of a proof's chain. All their names follow from the proof.</summary>
internal sealed class ChainJobs(ParseResult parsed, ApiClient api)
{
    /// <summary>A shorter job takes about a minute to compute again, and a queue may have millions of them.</summary>
    private const ulong MinAdoptedIterations = 1_000_000_000;

    private const int PageSize = 1000;

    /// <summary>Null until the first search.</summary>
    private RecheckRule? _recheck;

    public static string BatchOf(ChainProof proof) => $"extend-{proof.Function.Format(proof.Points[0].Digest)[..16]}";

    /// <summary>
    /// Looks among all clients. Only its proof identifies a job that <c>enqueue</c> has sent, so the search covers the
    /// chain's batch and the running jobs, and then all others, unless one of those continues the proof.
    /// </summary>
    /// <returns>The jobs, oldest first.</returns>
    public async Task<ChainJob[]> FindAsync(ChainProof proof, ulong total, CancellationToken cancellation)
    {
        RecheckRule recheck = _recheck ??= await ReadRecheckAsync(cancellation);
        List<ChainJob> found = [];
        HashSet<string> seen = [];
        string[] filters = [$"batch={BatchOf(proof)}", $"state={JobStates.Running}", "order=first-sent"];
        foreach (string filter in filters)
        {
            string? cursor = null;
            do
            {
                string from = cursor is null ? "" : $"&cursor={Uri.EscapeDataString(cursor)}";
                JobPage page = await ReadPageAsync($"/jobs?{filter}&limit={PageSize}{from}", cancellation);
                IEnumerable<JobView> candidates =
                    page.Jobs.Where(job => IsCandidate(job, proof, total, recheck) && seen.Add(job.Id));
                foreach (JobView[] chunk in candidates.Chunk(ApiClient.MaxConcurrentRequests))
                {
                    ChainJob?[] jobs = await Task.WhenAll(chunk.Select(job => ReadAsync(job, proof, cancellation)));
                    found.AddRange(jobs.OfType<ChainJob>());
                }

                cursor = page.NextCursor;
            }
            while (cursor is not null);

            if (filter != filters[0] && found.Exists(job => job.Continues(proof)))
            {
                break;
            }
        }

        return [.. found.OrderBy(job => job.View.EnqueuedAt, StringComparer.Ordinal)];
    }

    /// <summary>
    /// Sends the job whose first iteration is the proof's last. Commands that do so at the same time get the same job. A key
    /// stays with its job after that has ended, so each further attempt adds the ID of the previous one to its key.
    /// </summary>
    /// <param name="proof">Has fewer iterations than the total.</param>
    /// <param name="total">The iterations at which the chain is finished.</param>
    /// <param name="known">The jobs that were found, none of which can go on.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task<string> SendAsync(ChainProof proof, ulong total, ChainJob[] known, CancellationToken cancellation)
    {
        ulong offset = proof.Iterations - 1;
        string digest = proof.Function.Format(proof.Result);
        var options = new JobOptions
        {
            Iterations = total - offset,
            Function = proof.Function,
            Priority = Limits.MaxPriority,
            Batch = BatchOf(proof),
            HasProof = true,
        };
        string id = "";
        while (true)
        {
            string key = $"{options.Batch}-{offset}-{digest[..16]}-{total}-{id}";
            byte[] line = Encoding.UTF8.GetBytes(
                $$"""{"digest":"{{digest}}","name":"{{Continuation.NameOf(offset)}}","idempotencyKey":"{{key}}"}""" + "\n");
            var enqueue = new BulkEnqueue(api, proof.Function);
            try
            {
                await parsed.RetryAsync(
                    () => enqueue.SendAsync(options.Query, line, (_, job) => id = job.Id.ToString(), cancellation), cancellation);
            }
            catch (JobNodeException failure) when (failure.Kind == "iterations-invalid")
            {
                throw new CliException($"the chain needs a job of {options.Iterations} iterations, which exceeds the cluster's "
                    + "max-iterations. Give the chain a lower total with --iterations, or run as an admin: "
                    + $"jobnode config set max-iterations {total}{ConnectionFlags.Repeat(parsed)}");
            }

            // The key of a cancelled job may outlive the job itself.
            JobPage page = await ReadPageAsync($"/jobs?id={id}", cancellation);
            if (page.Jobs is [{ State: not JobStates.Cancelled }] && !known.Any(job => job.View.Id == id))
            {
                return id;
            }
        }
    }

    public async Task CancelAsync(ChainJob job, CancellationToken cancellation)
    {
        try
        {
            await parsed.RetryAsync(() => api.SendAsync(HttpMethod.Delete, $"/jobs/{job.View.Id}", cancellation), cancellation);
        }
        catch (JobNodeException failure) when (failure.Kind is "already-finished" or "job-unknown")
        {
            // It has ended in the meantime, which serves as well.
        }
    }

    /// <returns>Null unless the job is a continuation in the chain's batch.</returns>
    private static ulong? FindOffset(JobView job, ChainProof proof)
    {
        ulong? offset = job.Batch == BatchOf(proof) ? Continuation.ParseOffset(job.Name ?? "") : null;
        return offset <= Limits.MaxIterations - job.Iterations ? offset : null;
    }

    private static bool IsCandidate(JobView job, ChainProof proof, ulong total, RecheckRule recheck)
    {
        if (!job.Proof || job.Hash != proof.Function.Name)
        {
            return false;
        }

        bool mayMatter = job.State is JobStates.Pending or JobStates.Running || job.IterationsDone >= proof.Iterations;

        // A job that is computed only once must not lend its points to a chain that is rechecked.
        bool isSafe = job.Rechecked || recheck.Covers(job.Iterations, proof.Function) || !recheck.Covers(total, proof.Function);
        return FindOffset(job, proof) is not null || (mayMatter && isSafe && job.Iterations >= MinAdoptedIterations);
    }

    /// <summary>Only an admin may read the setting, and a leader of 0.35 lacks it. The default then stands in.</summary>
    private async Task<RecheckRule> ReadRecheckAsync(CancellationToken cancellation)
    {
        try
        {
            List<SettingView> settings = await parsed.RetryAsync(
                () => api.GetAsync("/config", ApiJson.Default.ListSettingView, cancellation), cancellation);
            string text = settings.Find(setting => setting.Name == "recheck")?.Value ?? "";
            return new RecheckRule(RecheckThreshold.Parse(text, out _) ?? RecheckThreshold.Default);
        }
        catch (JobNodeException failure) when (!failure.IsTransient)
        {
            return new RecheckRule(RecheckThreshold.Default);
        }
    }

    private Task<JobPage> ReadPageAsync(string path, CancellationToken cancellation) =>
        parsed.RetryAsync(() => api.GetAsync(path, ApiJson.Default.JobPage, cancellation), cancellation);

    /// <returns>Null if the job is about another file, or has just expired.</returns>
    private async Task<ChainJob?> ReadAsync(JobView job, ChainProof proof, CancellationToken cancellation)
    {
        try
        {
            string text = await parsed.RetryAsync(
                () => api.SendAsync(HttpMethod.Get, $"/jobs/{job.Id}/proof?partial=true", cancellation), cancellation);
            var part = ChainProof.Parse(text, proof.Function);
            ulong? offset = FindOffset(job, proof);
            return offset is not null || part.Points[0].Digest == proof.Points[0].Digest ? new ChainJob(job, offset, part) : null;
        }
        catch (JobNodeException failure) when (failure.Kind == "job-unknown")
        {
            return null;
        }
        catch (ProofException error)
        {
            throw new CliException($"{api.Node} has sent no usable proof ({error.Message}). Check --node, or upgrade jobnode.");
        }
    }
}
