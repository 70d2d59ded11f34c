using System.CommandLine;
using JobNode.Cli.Http;
using JobNode.Client.Api;

namespace JobNode.Cli.Queues;

/// <summary>Messages for someone who waits for paused jobs. Each names the command that resumes them.</summary>
internal static class PausedJobs
{
    public static string Describe(JobView job, ParseResult parsed) =>
        $"job {job.Id} is paused. To resume it, run: jobnode resume {job.Id}{ConnectionFlags.Repeat(parsed)}";

    public static string Describe(long count, JobSelection selection)
    {
        string command = ResumeCommand(selection);
        return count == 1
            ? $"1 job is paused. To resume it, run: {command}"
            : $"{count} jobs are paused. To resume them, run: {command}";
    }

    public static string ResumeCommand(string? batch, ParseResult parsed) =>
        ResumeCommand(new JobSelection { Batch = batch, Connection = ConnectionFlags.Repeat(parsed) });

    private static string ResumeCommand(JobSelection selection)
    {
        // 'resume' needs a filter, and the repeated flags omit a client that was chosen by default.
        bool repeatsFilter = selection is { Batch: not null } or { Client: not null, IsDefaultScope: false };
        return $"jobnode resume{(repeatsFilter ? "" : " --state paused")}{selection.AsChangeFlags}";
    }
}
