using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary>
/// Pulls the results that a batch's list leaves out. Like any result, a superseded one stays in the queue, and counts against its
/// client's quota, until it is pulled.
/// </summary>
internal static class SupersededResults
{
    /// <summary>Pulls the superseded results of a batch whose list has been pulled, and says what that leaves behind.</summary>
    public static async Task PullAsync(
        ParseResult parsed, ApiClient api, JobSelection batch, ProofSaver proofs, CancellationToken cancellation)
    {
        JobSelection superseded = batch with { State = JobStates.Superseded };
        int pulled = 0;
        int unfinished = 0;
        string? cursor = null;
        do
        {
            string path = superseded.AppendTo(cursor is null ? "/jobs?limit=1000" : $"/jobs?limit=1000&cursor={cursor}");
            JobPage page = await parsed.RetryAsync(
                () => api.GetAsync(path, ApiJson.Default.JobPage, cancellation, superseded.PrefersOwnJobs), cancellation);
            ProvedResult[] results =
            [
                .. page.Jobs.Where(job => job.State == JobStates.Completed)
                    .Select(job => new ProvedResult(job.Id, job.Result!, job.Iterations, job.Proof)),
            ];
            await proofs.SaveAsync(results.Where(job => job.HasProof), cancellation);
            await ResultsVerb.PullAsync(parsed, api, results.Select(job => job.Id), cancellation);
            proofs.WarnOfExpiry(results, batch: null);
            pulled += results.Length;
            unfinished += page.Jobs.Count(job => JobStates.Unfinished.Contains(job.State));
            cursor = page.NextCursor;
        }
        while (cursor is not null);

        if (pulled > 0)
        {
            parsed.WriteNotice($"also pulled {HumanFormat.Count(pulled, "superseded result")}, which the list leaves out.");
        }

        if (unfinished > 0)
        {
            parsed.WriteNotice($"{HumanFormat.Count(unfinished, "superseded job is", "superseded jobs are")} unfinished, and "
                + "cannot be pulled yet. To cancel that, run: "
                + $"jobnode cancel --state {JobStates.Superseded}{batch.AsChangeFlags}");
        }
    }
}
