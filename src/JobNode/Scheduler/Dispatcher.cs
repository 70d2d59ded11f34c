using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// The leader's scheduler, which decides which runner computes which job. It uses no clock or I/O. Assignments are not
/// replicated, because computing a job twice is harmless; a new leader rebuilds them from what the runners report.
/// </summary>
internal sealed class Dispatcher(Func<double> verifyFraction, Random random)
{
    private readonly Checkpoints _checkpoints = new();

    /// <summary>The nodes that this leader has found faulty, until the log has quarantined them.</summary>
    private readonly HashSet<string> _convicted = [];

    private IReadOnlySet<string> _quarantined = new HashSet<string>();
    private Decisions _decisions = new();
    private long _tick;
    private bool _haveRunnersChanged;

    public LoadedJobs Jobs { get; init; } = new();

    /// <summary>See <see cref="JobAllowances.TotalFor"/>.</summary>
    public long JobAllowance { get; init; } = long.MaxValue;

    /// <summary>The pace of the runners with slow lanes. The others may report more often.</summary>
    public Pacing Pacing { get; private set; } = Pacing.None;

    public SaturationMeter Saturation { get; } = new();

    public List<RunnerState> Runners { get; } = [];

    public AssignmentHistory History { get; } = new();

    public SpotChecks SpotChecks => field ??= new SpotChecks(verifyFraction, random, Runners);

    private Placement[] Placements => field ??= [.. HashFunction.All.Select(function => new Placement(Runners, function))];

    /// <summary>
    /// Adds a runner. Of the jobs that it still holds from an earlier session, it keeps those on which it is not behind.
    /// </summary>
    public void Join(RunnerState runner, IEnumerable<ChainState> assigned, Func<JobId, JobRecord?> findPending, long unixMs = 0)
    {
        Runners.Add(runner);
        runner.IsQuarantined = IsQuarantined(runner.Member.Id);
        runner.SetPacing(Pacing);
        _haveRunnersChanged = true;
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
                if (job?.Stage == Stage.Queued)
                {
                    job.MakeReady();
                }

                continue;
            }

            TellRunnerToDrop(job);
            if (job.IsProgress(message))
            {
                job.Advance(Digest512.From(message.Digest.Span), message.Done, runner);
            }

            job.AssignTo(runner);
            History.Record(job, unixMs, wasRunning: true);
            OnReported(job, message);
            if (message.IsRechecked != job.IsRechecked)
            {
                // An earlier leader had another threshold, or none. Only a new assignment tells the runner.
                Revoke(job);
            }
        }
    }

    /// <summary>Removes a runner and requeues its jobs with their last reported progress.</summary>
    public void Leave(RunnerState runner)
    {
        Runners.Remove(runner);
        _haveRunnersChanged = true;
        foreach (DispatchedJob job in runner.Jobs.Concat(runner.Revoked).ToArray())
        {
            job.MakeReady();
            _checkpoints.OnStopped(job);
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

        if (rebalance || _haveRunnersChanged)
        {
            CompareRunners();
        }

        while (SpotChecks.TakeDeferred() is { } job)
        {
            AcceptOrCheck(job);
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
            Evict(job);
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
                || runner.IsQuarantined
                || job.Stage == Stage.Finished
                || (job.Runner is not null && job.Runner != runner))
            {
                continue;
            }

            if (job.IsProgress(message))
            {
                Advance(runner, job, Digest512.From(message.Digest.Span), message.Done);
                OnReported(job, message);
            }

            if (isFinal && job.Stage == Stage.Revoking)
            {
                job.MakeReady();
            }
        }
    }

    public void Finish(RunnerState runner, IReadOnlyCollection<ChainState> finished)
    {
        _decisions.Results.EnsureCapacity(_decisions.Results.Count + finished.Count);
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
                    _decisions.Disputes.Add((piece, piece.ToDispute(runner, result)));
                }
            }
            else if (runner.IsQuarantined || (job is not null && job.ChainId != id))
            {
                runner.Outbox.Drop(id);
            }
            else if (job is null)
            {
                // An earlier leader assigned this job. The state machine decides whether the result is still needed.
                _decisions.Results.Add(new ComputedResult(id, result, runner));
            }
            else if (job.Stage == Stage.Finished)
            {
                if (job.Runner != runner)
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

    /// <summary>Sets the nodes that the log has quarantined, and releases all others.</summary>
    public void SetQuarantined(IReadOnlySet<string> nodes)
    {
        string[] added = [.. nodes.Where(node => !IsQuarantined(node))];
        _quarantined = nodes;
        _convicted.ExceptWith(nodes);
        OnQuarantineChanged(added);
    }

    /// <summary>Applies the rule to the loaded jobs too. A running one is assigned anew if its treatment changes.</summary>
    public void SetRecheck(RecheckRule rule)
    {
        if (rule == Jobs.Recheck)
        {
            return;
        }

        Jobs.Recheck = rule;
        foreach (DispatchedJob job in Jobs.All.Where(job => job.IsRechecked != rule.Covers(job.ChainLength, job.Function)))
        {
            if (job.Stage == Stage.Assigned)
            {
                Revoke(job);
            }

            job.IsRechecked = !job.IsRechecked;
            job.Resort();
        }
    }

    /// <summary>Carries out the ruling on a failed spot check.</summary>
    public void Arbitrate(ComputedPiece piece, Ruling ruling)
    {
        Member[] added = [.. ruling.Faulty.Where(node => !IsQuarantined(node.Id))];
        _decisions.Faulty.AddRange(added.Select(node => (node, ruling.Reason)));
        _convicted.UnionWith(added.Select(node => node.Id));
        if (!ruling.IsConfirmed && ruling.Faulty.Any(node => node.Id == piece.By.Member.Id))
        {
            // The node has made the same mistake twice.
            piece.Job.Refute();
        }

        // This comes first, because a faulty witness may have computed another piece of the same job.
        OnQuarantineChanged(Array.ConvertAll(added, node => node.Id));
        if (ruling.IsConfirmed)
        {
            Accept(piece);
        }
        else if (Jobs.Find(piece.Job.Id) is { } job && job.DependsOn(piece.By.Member.Id))
        {
            // The ruling has convicted only the witness, but nobody has confirmed the piece.
            RestartBefore(piece.By.Member.Id, job);
        }
    }

    /// <summary>Whether a joining runner may keep a job for which it reports this state.</summary>
    private static bool MayKeep(RunnerState runner, DispatchedJob job, ChainState held)
    {
        if (job.Stage == Stage.Finished || job.IsPaused || job.ChainId != JobId.From(held.Id) || runner.IsQuarantined)
        {
            return false;
        }

        if (held.Done == job.Done)
        {
            // On a tie in progress, the runner that is already assigned keeps the job.
            return job.Stage != Stage.Assigned && held.Digest == job.Digest.ToBytes();
        }

        return held.Done > job.Done;
    }

    /// <summary>If the job is assigned, tells its runner to drop it.</summary>
    /// <returns>Whether the runner will report its final progress.</returns>
    private static bool TellRunnerToDrop(DispatchedJob job) => job.Stage == Stage.Assigned && job.Runner!.Outbox.Revoke(job);

    private bool IsQuarantined(string node) => _quarantined.Contains(node) || _convicted.Contains(node);

    /// <summary>
    /// Revokes the jobs and spot checks of newly quarantined nodes. Every chain that one has contributed to is rolled back to
    /// where that node first took it, or to its confirmed progress.
    /// </summary>
    private void OnQuarantineChanged(string[] added)
    {
        Runners.ForEach(runner => runner.IsQuarantined = IsQuarantined(runner.Member.Id));
        foreach (string node in added)
        {
            DispatchedJob[] suspect = [.. Jobs.All.Where(job => job.DependsOn(node))];
            HashSet<JobId> ids = [.. suspect.Select(job => job.Id)];
            _decisions.Results.RemoveAll(result => result.By.Member.Id == node || ids.Contains(result.Id));
            Array.ForEach(suspect, job => RestartBefore(node, job));
            Runners.FindAll(runner => runner.Member.Id == node).ForEach(ReassignChecks);
        }
    }

    private void Advance(RunnerState runner, DispatchedJob job, Digest512 digest, ulong done)
    {
        Saturation.OnWork(runner.LanesOf(job.Function), (double)(done - job.Done) * job.Passes);
        SpotChecks.Sample(job, runner, digest, done);
        job.Advance(digest, done, runner);
    }

    /// <summary>Takes the first result of a job, which may come from a runner that it is no longer assigned to.</summary>
    private void Finish(RunnerState runner, DispatchedJob job, Digest512 result)
    {
        if (job.Runner != runner)
        {
            TellRunnerToDrop(job);
        }

        Advance(runner, job, result, job.Iterations);
        AcceptOrCheck(job);
    }

    /// <summary>Updates all that depends on which runners there are, and on their speeds.</summary>
    private void CompareRunners()
    {
        _haveRunnersChanged = false;
        foreach (HashFunction function in HashFunction.All)
        {
            LaneKind.Classify(Runners, function, Revoke);
        }

        JobAllowances.Divide(Runners, JobAllowance);

        // A slow lane's successor waits for a whole job, and as many again must be left to take.
        double wanted = 4 * HashFunction.All.Max(function => ShortJobOverflow.CountAhead(Runners, function));
        double affordable = Math.Min(SchedulingPolicy.MaxReadyLowWatermark, JobAllowance / 4.0);
        Jobs.ReadyLowWatermark = (int)Math.Max(SchedulingPolicy.ReadyLowWatermark, Math.Min(wanted, affordable));
        Array.ForEach(Placements, placement => placement.Invalidate());
    }

    private Pacing PaceFor(IEnumerable<RunnerState> reporting) => Pacing.For(
        Runners.Count, Jobs.Runnable, reporting.SelectMany(runner => runner.Lanes).Sum(lanes => lanes.Lookahead.Started));

    private void BeginTick()
    {
        _tick++;
        Pacing = PaceFor(Runners);

        // A preemption waits for a report, so the many jobs in slow lanes must not make those of fast lanes rarer.
        Pacing ofFastLanes = PaceFor(Runners.Where(runner => !runner.IsSlow));
        foreach (RunnerState runner in Runners)
        {
            runner.SetPacing(runner.IsSlow ? Pacing : ofFastLanes);
            runner.OnTick();
        }

        ExpireRevocations();
        JobMigration.AvoidStragglers(Runners, Revoke);
    }

    private void Fill()
    {
        foreach (Placement placement in Placements)
        {
            // The jobs of one function also occupy threads that the next would use.
            RankChangedRunners();
            placement.Fill(Jobs);

            // Some of the jobs may have left slow lanes.
            RankChangedRunners();
            placement.FillSlowLanes(Jobs);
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
            ShortJobOverflow.Run(Runners, Jobs.SharesOf(function, isShort: true));
        }

        // These steps may visit all running jobs, so they slow down along with the reports.
        if (_tick % Pacing.HeartbeatsPerReport == 0)
        {
            foreach (HashFunction function in HashFunction.All)
            {
                JobMigration.Migrate(Runners, Jobs, function, _tick, Revoke);
            }

            ShareCpuTime();
            Runners.ForEach(runner => runner.SetUrgent(Urgency.Find(runner)));
            _decisions.Commands.AddRange(_checkpoints.TakeStopped(Runners));
        }
    }

    private void ShareCpuTime()
    {
        // The loaded jobs are scanned only if functions compete.
        bool isMixed = HashFunction.All.Count(
            function => Runners.Exists(runner => runner.LanesOf(function).JobCount > 0)) > 1;
        double[] shares = isMixed ? MeasureShares() : FunctionShares.Equal;
        Runners.ForEach(runner => runner.SetShares(shares));
    }

    private double[] MeasureShares() => FunctionShares.Of(Jobs.All
        .Where(job => !job.IsPaused && job.Stage != Stage.Finished)
        .Select(job => (job.ClientQueues.Number, job.Rank, job.Priority, job.Function)));

    private void ExpireRevocations()
    {
        foreach (DispatchedJob job in Runners.SelectMany(runner => runner.Revoked)
            .Where(job => _tick - job.RevokedAt > SchedulingPolicy.RevokeTimeoutTicks).ToArray())
        {
            job.MakeReady();
        }
    }

    /// <summary>Does all that depends on a job's progress, so that no tick has to visit the running jobs.</summary>
    private void OnReported(DispatchedJob job, ChainState report)
    {
        if (report.IsRechecked)
        {
            job.Confirm();
        }

        RunnerState? runner = job.Stage == Stage.Assigned ? job.Runner : null;
        if (job.IsPaused || (runner is not null && Checkpoints.IsDue(job, runner)))
        {
            _decisions.Commands.Add(job.Checkpoint());
        }

        if (runner is not null)
        {
            runner.LanesOf(job.Function).Lookahead.OnAdvanced(job);
            job.ClientQueues.Shares.Preemption.Consider(job);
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
        if (TellRunnerToDrop(job))
        {
            job.AwaitFinalProgress(_tick);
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
        if (job.Stage is Stage.Revoking or Stage.Finished)
        {
            return;
        }

        if (job is { Stage: Stage.Queued, IsPaused: true, IsUnstarted: true })
        {
            // Another job is loaded in its place, so a large pause would otherwise load the whole queue.
            Evict(job);
        }
        else if (job.Stage == Stage.Queued)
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
        bool isChecked = SpotChecks.Forget(job);
        if (job.Stage == Stage.Finished && (isChecked || job.ChainId != job.Id))
        {
            // Its runner would otherwise keep a result that was never proposed, or was proposed under another ID.
            job.Runner!.Outbox.Acknowledge(job.ChainId);
        }

        Unload(job);
    }

    private void Unload(DispatchedJob job)
    {
        Jobs.Remove(job);
        _checkpoints.Forget(job);
        TellRunnerToDrop(job);
        job.Withdraw();
    }

    private void RestartBefore(string node, DispatchedJob job)
    {
        if (job.Stage == Stage.Finished)
        {
            job.Runner!.Outbox.Drop(job.ChainId);
        }

        ulong before = job.Done;
        Unload(job);
        Jobs.RestartBefore(node, job);
        SpotChecks.OnRestarted(job);

        // The log may be ahead of this point or behind it. It ignores the command that leads the wrong way. If nothing of a
        // rechecked chain is discarded, the log can be ahead only by an earlier leader's checkpoint, which is confirmed.
        if (!job.IsRechecked || job.Done < before)
        {
            _decisions.Commands.Add(new Command { Recall = job.ToMessage(job.Id) });
        }

        if (job.Done > job.InitialDone)
        {
            _decisions.Commands.Add(job.Checkpoint());
        }

        job.MakeReady();
    }

    private void AcceptOrCheck(DispatchedJob job)
    {
        if (!SpotChecks.TryStart(job))
        {
            _decisions.Results.Add(job.Result);
        }
    }

    private void ReassignChecks(RunnerState runner)
    {
        foreach (ComputedPiece piece in runner.TakeSpotChecks().Where(SpotChecks.IsCurrent))
        {
            AcceptOrCheck(piece.Job);
        }
    }

    /// <summary>Accepts a result that has passed its spot check, unless the job was canceled or restarted meanwhile.</summary>
    private void Accept(ComputedPiece piece)
    {
        if (SpotChecks.IsCurrent(piece))
        {
            _decisions.Results.Add(piece.Job.Result);
        }
    }
}
