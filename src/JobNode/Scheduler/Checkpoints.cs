using JobNode.Protocol;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>Bounds the work that a crash can lose, by deciding when reported progress goes into the log.</summary>
internal sealed class Checkpoints
{
    /// <summary>Jobs that have left their lanes with unsaved progress. Some may be running again.</summary>
    private readonly HashSet<DispatchedJob> _stopped = [];
    private bool _hasChanged;

    /// <summary>
    /// Whether the progress that was just reported must be saved: by the next report, the job would be more than
    /// <see cref="SchedulingPolicy.CheckpointSeconds"/> past its checkpoint, or its proof needs the next point.
    /// </summary>
    public static bool IsDue(DispatchedJob job, RunnerState runner)
    {
        TimeSpan reportDelay = runner.Pacing.ReportInterval - SchedulingPolicy.HeartbeatInterval;
        double seconds = SchedulingPolicy.CheckpointSeconds - reportDelay.TotalSeconds;
        double iterations = seconds * runner.LanesOf(job.Function).Speed.LaneRate / job.Passes;
        return !job.IsShort && job.SinceCheckpoint > Math.Min(iterations, job.CheckpointInterval);
    }

    /// <summary>Checkpoints all progress of a runner that is about to stop.</summary>
    public static IEnumerable<Command> TakeAll(RunnerState runner) =>
        runner.LongJobs.Where(job => job.SinceCheckpoint > 0).Select(job => job.Checkpoint());

    /// <summary>Call this when a job has lost its lane, or has made progress since.</summary>
    public void OnStopped(DispatchedJob job)
    {
        if (job.SinceCheckpoint > 0)
        {
            _stopped.Add(job);
            _hasChanged = true;
        }
    }

    public void Forget(DispatchedJob job) => _stopped.Remove(job);

    /// <summary>
    /// Checkpoints the stopped jobs once they add up to enough work. Jobs that time-share a lane would otherwise flood the log.
    /// </summary>
    public IEnumerable<Command> TakeStopped(IEnumerable<RunnerState> runners)
    {
        if (!_hasChanged)
        {
            return [];
        }

        _hasChanged = false;
        _stopped.RemoveWhere(job => job.Stage is Stage.Assigned or Stage.Finished || job.SinceCheckpoint == 0);
        double unsaved = _stopped.Sum(job => (double)job.SinceCheckpoint / job.Function.IterationsPerUnit);
        double limit = SchedulingPolicy.PreemptedCheckpointSeconds * runners.Sum(runner => runner.Member.FullRate);
        if (unsaved > limit)
        {
            return [.. _stopped.Select(job => job.Checkpoint())];
        }

        return [];
    }
}
