using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>
/// The leader's scheduler, which decides which runner computes which job. It uses no clock or I/O. Assignments are not
/// replicated, because computing a job twice is harmless; a new leader rebuilds them from what the runners report.
/// </summary>
internal sealed class Dispatcher(double verifyFraction, Random random)
{
    private readonly Checkpoints _checkpoints = new();
    private Decisions _decisions = new();
    private long _tick;

    public LoadedJobs Jobs { get; } = new();

    public Pacing Pacing { get; private set; } = Pacing.None;

    public SaturationMeter Saturation { get; } = new();

    public List<RunnerState> Runners { get; } = [];

    public AssignmentHistory History { get; } = new();

    private Placement[] Placements => field ??= [.. HashFunction.All.Select(function => new Placement(Runners, function))];

    /// <summary>
    /// Adds a runner. Of the jobs that it still holds from an earlier session, it keeps those on which it is not behind.
    /// </summary>
    public void Join(RunnerState runner, IEnumerable<ChainState> assigned, Func<JobId, JobRecord?> findPending)
    {
        Runners.Add(runner);
        runner.SetPacing(Pacing);
        InvalidatePlacements();
        foreach (ChainState message in assigned)
        {
            JobId id = JobId.From(message.Id);
            DispatchedJob? job = Jobs.Find(id);
            if (job is null && findPending(id) is { } pending)
            {
                job = Jobs.Add(pending);
            }

            if (job is null || !MayKeep(runner, job, message))
            {
                runner.Outbox.Drop(id);
                if (job is { IsFinished: false, Runner: null, RevokedFrom: null })
                {
                    job.MakeReady();
                }

                continue;
            }

            job.Runner?.Revoke(job);
            job.Withdraw();
            job.Advance(message, runner);
            runner.Add(job);
            OnAdvanced(job);
        }
    }

    /// <summary>Removes a runner and requeues its jobs with their last reported progress.</summary>
    public void Leave(RunnerState runner)
    {
        Runners.Remove(runner);
        InvalidatePlacements();
        foreach (DispatchedJob job in runner.Jobs.ToArray())
        {
            runner.Remove(job);
            job.MakeReady();
            _checkpoints.OnStopped(job);
        }

        foreach (DispatchedJob job in runner.Revoked.ToArray())
        {
            job.MakeReady();
        }

        ReassignChecks(runner);
    }

    /// <summary>Runs a scheduling pass and returns all decisions made since the last call.</summary>
    /// <param name="rebalance">True once per <see cref="SchedulingPolicy.Tick"/>.</param>
    public Decisions Decide(bool rebalance)
    {
        if (rebalance)
        {
            BeginTick();
        }

        Fill();
        if (rebalance)
        {
            Rebalance();
        }

        Decisions decisions = _decisions;
        _decisions = new Decisions();
        decisions.Results.ForEach(result => result.By.OnResultProposed());
        return decisions;
    }

    public void OnChanged(JobEvent change, Func<JobId, JobRecord?> findPending)
    {
        if (change.Kind == JobEventKind.Changed)
        {
            if (findPending(change.Id) is { } changed)
            {
                OnJobChanged(changed);
            }

            return;
        }

        if (Jobs.Find(change.Id) is not { } job)
        {
            return;
        }

        if (change.Kind == JobEventKind.Finished)
        {
            // A spot check or a dispute may outlive its job.
            bool mayBeChecked = job.Piece is not null || job.ChainId != job.Id;
            Evict(job);
            if (!mayBeChecked)
            {
                Jobs.Recycle(job);
            }
        }
        else if (change.Kind == JobEventKind.Recalled
            && findPending(change.Id) is { } pending
            && pending.Done < job.InitialDone)
        {
            // An earlier leader rolled back the checkpoint from which this one loaded the job.
            Evict(job);
            Jobs.Add(pending).MakeReady();
        }
    }

    /// <summary>
    /// Handles a progress report. A final report confirms that the runner has dropped these jobs, which completes their
    /// revocation.
    /// </summary>
    public void Advance(RunnerState runner, IEnumerable<ChainState> progress, bool isFinal)
    {
        foreach (ChainState message in progress)
        {
            // Once a job is reassigned, only its new runner's reports count.
            JobId id = JobId.From(message.Id);
            if (Jobs.Find(id) is not { } job
                || job.ChainId != id
                || job.IsFinished
                || runner.IsQuarantined
                || (job.Runner is not null && job.Runner != runner))
            {
                continue;
            }

            Digest512 start = job.Digest;
            ulong startDone = job.Done;
            if (job.Advance(message, runner))
            {
                Saturation.OnWork(runner.LanesOf(job.Function), job.Done - startDone);
                OnAdvanced(job);
                if (SampleNextPiece(job, runner))
                {
                    job.Piece = new ComputedPiece(job, start, startDone, job.Digest, job.Done, runner);
                }
            }

            if (isFinal && job.RevokedFrom == runner)
            {
                job.MakeReady();
            }
        }
    }

    public void Finish(RunnerState runner, IEnumerable<ChainState> finished)
    {
        foreach (ChainState message in finished)
        {
            JobId id = JobId.From(message.Id);
            Digest512 result = Digest512.From(message.Digest.Span);
            DispatchedJob? job = Jobs.Find(id);
            if (runner.SpotChecks.Remove(id, out ComputedPiece? piece))
            {
                runner.Outbox.Acknowledge(id);
                if (result == piece.End)
                {
                    Accept(piece);
                }
                else
                {
                    _decisions.Disputes.Add(new Dispute(piece, runner, result));
                }
            }
            else if (runner.IsQuarantined || (job is not null && job.ChainId != id))
            {
                runner.Outbox.Drop(id);
            }
            else if (job is null)
            {
                // An earlier leader assigned this job. The state machine decides whether the result is still needed.
                _decisions.Results.Add(new JobResult(id, result, runner));
            }
            else if (job.IsFinished)
            {
                if (job.FinishedBy != runner)
                {
                    runner.Outbox.Drop(id);
                }
            }
            else
            {
                Finish(runner, job, result);
            }
        }
    }

    /// <summary>Quarantines the given nodes and releases all others.</summary>
    public void Quarantine(IReadOnlySet<string> nodes)
    {
        foreach (RunnerState runner in Runners)
        {
            bool isQuarantined = nodes.Contains(runner.Member.Id);
            if (isQuarantined && !runner.IsQuarantined)
            {
                Quarantine(runner);
            }

            runner.IsQuarantined = isQuarantined;
        }
    }

    /// <summary>
    /// Revokes all of a runner's jobs and spot checks. Every chain that it has contributed to is rolled back to the state in
    /// which this leader loaded it.
    /// </summary>
    public void Quarantine(RunnerState runner)
    {
        runner.IsQuarantined = true;
        _decisions.Results.RemoveAll(result => result.By == runner);
        foreach (DispatchedJob job in Jobs.All.Where(job => job.DependsOn(runner)).ToArray())
        {
            Restart(job);
        }

        ReassignChecks(runner);
    }

    /// <summary>
    /// Resolves a dispute with the leader's own digest. If that matches neither runner's, neither is quarantined.
    /// </summary>
    public void Arbitrate(Dispute dispute, Digest512 expected)
    {
        (ComputedPiece piece, RunnerState other, Digest512 otherEnd) = dispute;
        bool isRight = expected == piece.End;
        if (isRight)
        {
            Accept(piece);
        }
        else if (piece.IsCurrent)
        {
            Restart(piece.Job);
        }

        if (isRight || expected == otherEnd)
        {
            RunnerState wrong = isRight ? other : piece.By;
            RunnerState right = isRight ? piece.By : other;
            Quarantine(wrong);
            _decisions.Faulty.Add((
                wrong,
                $"Its result for job {piece.Job.Id} was wrong: {right.Member.ApiAddress} and the leader agree on another."));
        }
    }

    /// <summary>Whether a joining runner may keep a job for which it reports this state.</summary>
    private static bool MayKeep(RunnerState runner, DispatchedJob job, ChainState held)
    {
        if (job.IsFinished || job.IsPaused || job.ChainId != JobId.From(held.Id) || runner.IsQuarantined)
        {
            return false;
        }

        if (held.Done == job.Done)
        {
            // On a tie in progress, the runner that is already assigned keeps the job.
            return job.Runner is null && held.Digest == job.Digest.ToBytes();
        }

        return held.Done > job.Done;
    }

    /// <summary>Takes the first result of a job, which may come from a runner that it is no longer assigned to.</summary>
    private void Finish(RunnerState runner, DispatchedJob job, Digest512 result)
    {
        Saturation.OnWork(runner.LanesOf(job.Function), job.Left);
        if (SampleNextPiece(job, runner))
        {
            job.Piece = new ComputedPiece(job, job.Digest, job.Done, result, job.Iterations, runner);
        }

        if (job.Runner == runner)
        {
            runner.Remove(job);
        }

        job.Runner?.Revoke(job);
        job.Finish(result, runner);
        AcceptOrCheck(job);
    }

    private void InvalidatePlacements() => Array.ForEach(Placements, placement => placement.Invalidate());

    private void BeginTick()
    {
        _tick++;
        Pacing = Pacing.For(Runners.Count, Jobs.Runnable, Runners.Sum(runner => runner.LongJobCount));
        foreach (RunnerState runner in Runners)
        {
            runner.SetPacing(Pacing);
            runner.OnTick();
        }

        ExpireRevocations();
        Migration.AvoidStragglers(Runners, Revoke);
        InvalidatePlacements();
    }

    private void Fill()
    {
        foreach (Placement placement in Placements)
        {
            // The jobs of one function also occupy threads that the next would use.
            RankChangedRunners();
            placement.Fill(Jobs);
        }
    }

    private void RankChangedRunners()
    {
        foreach (RunnerState runner in Runners)
        {
            if (runner.TryAdvanceVersion())
            {
                foreach (Placement placement in Placements)
                {
                    placement.Update(runner);
                }
            }
        }
    }

    private void Rebalance()
    {
        foreach (HashFunction function in HashFunction.All)
        {
            Jobs.PreemptionOf(function).Run(Revoke);
        }

        // These steps may visit all running jobs, so they slow down along with the reports.
        if (_tick % Pacing.HeartbeatsPerReport == 0)
        {
            foreach (HashFunction function in HashFunction.All)
            {
                Migration.Migrate(Runners, Jobs, function, _tick, Revoke);
            }

            ShareCpuTime();
            _decisions.Commands.AddRange(_checkpoints.TakeStopped(Runners));
        }
    }

    private void ShareCpuTime()
    {
        // The loaded jobs are scanned only if functions compete.
        bool isMixed = HashFunction.All.Count(function => Runners.Exists(runner => runner.LanesOf(function).HasJobs)) > 1;
        double[] shares = isMixed ? MeasureShares() : FunctionShares.Equal;
        Runners.ForEach(runner => runner.SetShares(shares));
    }

    private double[] MeasureShares() => FunctionShares.Of(Jobs.All
        .Where(job => !job.IsPaused && !job.IsFinished)
        .Select(job => (job.Owner.Number, job.Rank, job.Priority, job.Function)));

    private void ExpireRevocations()
    {
        foreach (DispatchedJob job in Runners.SelectMany(runner => runner.Revoked)
            .Where(job => _tick - job.RevokedAt > SchedulingPolicy.RevokeTimeoutTicks).ToArray())
        {
            job.MakeReady();
        }
    }

    /// <summary>Does all that depends on a job's progress, so that no tick has to visit the running jobs.</summary>
    private void OnAdvanced(DispatchedJob job)
    {
        if (job.IsPaused || (job.Runner is not null && Checkpoints.IsDue(job, job.Runner)))
        {
            _decisions.Commands.Add(job.Checkpoint());
        }

        if (job.Runner is { } runner)
        {
            runner.LanesOf(job.Function).Lookahead.Watch(job);
            job.Owner.Shares.Preemption.Consider(job);
        }
        else
        {
            _checkpoints.OnStopped(job);
        }
    }

    /// <summary>
    /// Revokes a job. It becomes ready again once the runner has reported its final progress, so that no work is repeated.
    /// </summary>
    private void Revoke(DispatchedJob job)
    {
        RunnerState runner = job.Runner!;
        if (runner.Revoke(job))
        {
            job.MarkRevoked(runner, _tick);
        }
        else
        {
            job.MakeReady();
        }

        _checkpoints.OnStopped(job);
    }

    /// <summary>
    /// Handles a pause, resume or priority change. A running short job is left alone: it finishes faster than it could be
    /// revoked.
    /// </summary>
    private void OnJobChanged(JobRecord pending)
    {
        Jobs.Reindex(pending);
        if (Jobs.Find(new JobId(pending.Id)) is not { } job)
        {
            return;
        }

        job.Update(pending);
        if (job.IsFinished || job.RevokedFrom is not null)
        {
            return;
        }

        if (job is { Runner: null, IsPaused: true, IsUnstarted: true })
        {
            // Another job is loaded in its place, so a large pause would otherwise load the whole queue.
            Evict(job);
        }
        else if (job.Runner is null)
        {
            job.MakeReady();
        }
        else if (job is { IsPaused: true, IsShort: false })
        {
            Revoke(job);
        }

        if (job.IsPaused && job.SinceCheckpoint > 0)
        {
            _decisions.Commands.Add(job.Checkpoint());
        }
    }

    private void Evict(DispatchedJob job)
    {
        Jobs.Remove(job);
        _checkpoints.Forget(job);
        job.Runner?.Revoke(job);
        job.Withdraw();
        job.Piece = null;
    }

    private void Restart(DispatchedJob job)
    {
        job.FinishedBy?.Outbox.Drop(job.ChainId);
        Evict(job);
        Jobs.Restart(job);
        _decisions.Commands.Add(new Command { Recall = job.ToMessage(job.Id) });
        job.MakeReady();
    }

    /// <summary>
    /// Picks the piece for a job's spot check, uniformly by reservoir sampling. For a fraction of jobs (<c>--verify</c>),
    /// another node recomputes that piece before the result is proposed. On a mismatch, the leader recomputes it with the
    /// reference implementation and quarantines the runner that was wrong.
    /// </summary>
    /// <returns>Whether the piece that the runner has just reported becomes <see cref="DispatchedJob.Piece"/>.</returns>
    private bool SampleNextPiece(DispatchedJob job, RunnerState by)
    {
        if (job.Runner != by && job.RevokedFrom != by)
        {
            return false;
        }

        bool isChecked = job.Piece is not null;
        if (job.Pieces == 0)
        {
            // The first piece decides whether the job is checked at all.
            isChecked = random.NextDouble() < verifyFraction;
        }

        job.Pieces++;
        return isChecked && random.Next(job.Pieces) == 0;
    }

    /// <summary>Accepts a result, unless it needs a spot check and another runner is available to run it.</summary>
    private void AcceptOrCheck(DispatchedJob job)
    {
        if (job.Piece is { } piece && FindChecker(piece) is { } other)
        {
            other.Assign(piece);
        }
        else
        {
            _decisions.Results.Add(job.Result);
        }
    }

    /// <summary>Returns the least busy runner that can recompute another one's piece, or null.</summary>
    private RunnerState? FindChecker(ComputedPiece piece) => Runners
        .Where(runner => runner.CanWork && runner.Member.Id != piece.By.Member.Id)
        .Where(runner => runner.LanesOf(piece.Job.Function).Speed.Lanes > 0)
        .MinBy(runner => (runner.IsStraggler, runner.JobCount));

    private void ReassignChecks(RunnerState runner)
    {
        foreach (ComputedPiece piece in runner.TakeSpotChecks())
        {
            AcceptOrCheck(piece.Job);
        }
    }

    /// <summary>Accepts a result that has passed its spot check, unless the job was canceled or restarted meanwhile.</summary>
    private void Accept(ComputedPiece piece)
    {
        if (piece.IsCurrent)
        {
            _decisions.Results.Add(piece.Job.Result);
        }
    }
}
