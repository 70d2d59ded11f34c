using JobNode.Api;

namespace JobNode.Cli.Queues;

/// <summary>Messages for someone who waits for paused jobs. Each names the command that resumes them.</summary>
internal static class PausedJobs
{
    public static string Describe(JobView job) => $"job {job.Id} is paused. To resume it, run: jobnode resume {job.Id}";

    public static string Describe(long count, JobSelection selection) =>
        $"{(count == 1 ? "1 job is paused. To resume it" : $"{count} jobs are paused. To resume them")}, run: "
        + ResumeCommand(selection);

    public static string ResumeCommand(JobSelection selection) =>
        $"jobnode resume{(selection.HasFilter ? "" : " --state paused")}{selection.AsFlags}";
}
