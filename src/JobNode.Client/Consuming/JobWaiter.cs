using System.Globalization;
using JobNode.Client.Http;

namespace JobNode.Client.Consuming;

/// <summary>Waits until a job is completed or cancelled.</summary>
internal static class JobWaiter
{
    /// <summary>The first poll is short, so that a pause is reported early.</summary>
    private static readonly TimeSpan FirstPoll = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MaxPoll = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan MinLookInterval = TimeSpan.FromMilliseconds(50);

    public static async Task<Job> WaitAsync(RetryingConnection cluster, string id, string path, CancellationToken cancellation)
    {
        bool wasPaused = false;
        long startedAt = cluster.Connection.Time.GetTimestamp();

        // If other waits have all places, this one looks at once, and again whenever its age has doubled.
        TimeSpan queueTimeout = TimeSpan.Zero;
        for (TimeSpan poll = FirstPoll; ; poll = poll < MaxPoll / 2 ? poll * 2 : MaxPoll)
        {
            Job job = Job.Parse(await cluster.WaitAsync(CreatePoll, poll, queueTimeout, cancellation).ConfigureAwait(false));
            if (job.State is not (JobStatus.Pending or JobStatus.Running))
            {
                return job;
            }

            if (job.IsPaused && !wasPaused)
            {
                cluster.Connection.Warn($"job {id} is paused. Waiting until it is resumed.");
            }

            wasPaused = job.IsPaused;
            TimeSpan age = cluster.Connection.Time.GetElapsedTime(startedAt);
            queueTimeout = age < MaxPoll ? age + MinLookInterval : MaxPoll;
        }

        Request CreatePoll(TimeSpan wait) =>
            Request.Get(string.Create(CultureInfo.InvariantCulture, $"{path}?wait={wait.TotalMilliseconds:F0}ms"));
    }
}
