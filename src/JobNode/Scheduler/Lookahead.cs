namespace JobNode.Scheduler;

/// <summary>
/// Predicts which of a runner's long jobs are about to end, so that their successors can be sent ahead (<see cref="Pacing"/>).
/// A successor stands by on the runner until a lane is free. Only a started job can be ending, so a lane has at most one.
/// </summary>
internal sealed class Lookahead(RunnerLanes lanes)
{
    /// <summary>The jobs in the order in which the runner starts them. Those that have left are removed lazily.</summary>
    private readonly Queue<DispatchedJob> _standby = new();

    /// <summary>The jobs by the tick at which they will be ending. Those that have left are removed lazily.</summary>
    private readonly PriorityQueue<DispatchedJob, long> _watched = new();

    private int _started;
    private long _tick;

    /// <summary>The number of jobs whose lanes can be promised to others.</summary>
    public int Ending { get; private set; }

    public void Add(DispatchedJob job)
    {
        if (_started < lanes.Speed.Lanes)
        {
            Start(job);
        }
        else
        {
            job.Phase = LanePhase.Standby;
            _standby.Enqueue(job);
        }
    }

    public void Remove(DispatchedJob job)
    {
        if (job.Phase == LanePhase.Ending)
        {
            Ending--;
        }

        if (job.Phase != LanePhase.Standby)
        {
            _started--;
        }

        job.Phase = LanePhase.None;
        while (_started < lanes.Speed.Lanes && _standby.TryDequeue(out DispatchedJob? next))
        {
            if (next.Runner == lanes.Runner && next.Phase == LanePhase.Standby)
            {
                Start(next);
            }
        }
    }

    /// <summary>Schedules the end of a job whose progress is current, unless its next report will come early enough.</summary>
    public void Watch(DispatchedJob job)
    {
        Pacing pacing = lanes.Runner.Pacing;
        if (!pacing.IsBatching || job.Phase != LanePhase.Started)
        {
            return;
        }

        double seconds = (job.Left / lanes.Speed.LaneRate) - pacing.LookaheadSeconds;
        if (seconds <= 0)
        {
            MarkEnding(job);
        }
        else if (seconds <= (pacing.ReportInterval + SchedulingPolicy.HeartbeatInterval).TotalSeconds)
        {
            job.Phase = LanePhase.Watched;
            _watched.Enqueue(job, _tick + (long)(seconds / SchedulingPolicy.Tick.TotalSeconds));
        }
    }

    public void OnTick()
    {
        _tick++;
        while (_watched.TryPeek(out DispatchedJob? job, out long due) && due <= _tick)
        {
            _watched.Dequeue();
            if (job.Runner == lanes.Runner && job.Phase == LanePhase.Watched)
            {
                MarkEnding(job);
            }
        }
    }

    private void Start(DispatchedJob job)
    {
        _started++;
        job.Phase = LanePhase.Started;
        Watch(job);
    }

    private void MarkEnding(DispatchedJob job)
    {
        job.Phase = LanePhase.Ending;
        Ending++;
    }
}

/// <summary>Where <see cref="Lookahead"/> believes a long job to be on its runner.</summary>
internal enum LanePhase : byte
{
    /// <summary>The job is short, or not assigned.</summary>
    None,
    Standby,
    Started,

    /// <summary>The job will be ending before its next report.</summary>
    Watched,
    Ending,
}
