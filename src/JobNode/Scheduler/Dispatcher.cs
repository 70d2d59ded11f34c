using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>
/// Decides, on the leader, which worker computes which job. Uses no clock or I/O. Assignments are not replicated, because it does
/// no harm if two nodes compute the same job: a new leader simply starts anew.
/// </summary>
internal sealed class Dispatcher(double verifyShare, Random random)
{
    /// <summary>Jobs that may have progress that is not in the log.</summary>
    private readonly HashSet<DispatchedJob> _unsaved = [];

    private Decisions _decisions = new();
    private long _tick;

    public KnownJobs Jobs { get; } = new();

    public List<WorkerHand> Hands { get; } = [];

    public Stops Stops { get; } = new();

    public int RunningCount => Hands.Sum(hand => hand.Jobs.Count);

    /// <summary>Adds a worker, perhaps with jobs from an earlier leader. It keeps those in which it is ahead.</summary>
    public void Join(WorkerHand hand, IEnumerable<Job> held, Func<JobId, JobRecord?> findPending)
    {
        Hands.Add(hand);
        foreach (Job message in held)
        {
            JobId id = JobId.From(message.Id);
            DispatchedJob? job = Jobs.Find(id) ?? (findPending(id) is { } pending ? Jobs.Add(pending) : null);

            // If two workers have made the same progress, the one that is already assigned continues.
            if (job is null
                || job.IsFinished
                || job.IsPaused
                || job.ChainId != id
                || hand.IsQuarantined
                || message.Done < job.Done
                || (message.Done == job.Done && (job.Hand is not null || message.Digest != job.Digest.ToBytes())))
            {
                hand.Outbox.Dropped.Add(message.Id);
                if (job is { IsFinished: false, Hand: null, ReturnsFrom: null })
                {
                    job.MakeReady();
                }

                continue;
            }

            job.Hand?.TakeBack(job);
            job.Withdraw();
            job.Advance(message, hand);
            _unsaved.Add(job);
            hand.Add(job);
        }
    }

    /// <summary>Removes a worker. Its jobs are ready again, with their last known progress.</summary>
    public void Leave(WorkerHand hand)
    {
        Hands.Remove(hand);
        foreach (DispatchedJob job in hand.Jobs.ToArray())
        {
            hand.Remove(job);
            job.MakeReady();
        }

        foreach (DispatchedJob job in hand.Returning.ToArray())
        {
            job.MakeReady();
        }

        PassChecksOn(hand);
    }

    /// <summary>Assigns jobs, and returns everything that was decided since the last call.</summary>
    /// <param name="rearranges">True once per <see cref="WorkRules.Tick"/>.</param>
    public Decisions Decide(bool rearranges)
    {
        Assignment.Fill(Hands, Jobs);
        if (rearranges)
        {
            _tick++;
            EndOverdueReturns();
            Assignment.AvoidStragglers(Hands, _tick);
            Assignment.MakeRoom(Hands, Jobs, _tick);
            Assignment.Migrate(Hands, Jobs, _tick);
            Checkpoint();
        }

        Decisions decisions = _decisions;
        _decisions = new Decisions();
        decisions.Results.ForEach(result => result.By.Unsettled++);
        return decisions;
    }

    public void Note(JobEvent change, Func<JobId, JobRecord?> findPending)
    {
        if (change.Kind == JobEventKind.Changed)
        {
            if (findPending(change.Id) is { } changed)
            {
                Change(changed);
            }

            return;
        }

        if (Jobs.Find(change.Id) is not { } job)
        {
            return;
        }

        if (change.Kind == JobEventKind.Finished)
        {
            job.Queue.Credit(job);
            Forget(job);
        }
        else if (change.Kind == JobEventKind.Recalled
            && findPending(change.Id) is { } pending
            && pending.Done < job.FoundAt)
        {
            // An earlier leader has discovered that the progress known to this one is wrong.
            Forget(job);
            Jobs.Add(pending).MakeReady();
        }
    }

    /// <summary>Handles a worker's progress report. If that is a return, the worker has dropped these jobs.</summary>
    public void Advance(WorkerHand hand, IEnumerable<Job> progress, bool isReturn)
    {
        foreach (Job message in progress)
        {
            // If another worker has the job now, only that one's reports count.
            JobId id = JobId.From(message.Id);
            if (Jobs.Find(id) is not { } job
                || job.ChainId != id
                || job.IsFinished
                || hand.IsQuarantined
                || (job.Hand is not null && job.Hand != hand))
            {
                continue;
            }

            (Digest512 start, ulong startDone) = (job.Digest, job.Done);
            if (job.Advance(message, hand))
            {
                _unsaved.Add(job);
                if (job.IsPaused)
                {
                    _decisions.Commands.Add(job.Save());
                }

                Consider(new ChainPiece(job, start, startDone, job.Digest, job.Done, hand));
            }

            if (isReturn && job.ReturnsFrom == hand)
            {
                job.MakeReady();
            }
        }
    }

    public void Finish(WorkerHand hand, IEnumerable<Job> finished)
    {
        foreach (Job message in finished)
        {
            JobId id = JobId.From(message.Id);
            Digest512 result = Digest512.From(message.Digest.Span);
            DispatchedJob? job = Jobs.Find(id);
            if (hand.Checks.Remove(id, out ChainPiece? piece))
            {
                hand.Outbox.Settled.Add(message.Id);
                if (result == piece.End)
                {
                    Accept(piece);
                }
                else
                {
                    _decisions.Disputes.Add(new Dispute(piece, hand, result));
                }
            }
            else if (hand.IsQuarantined || (job is not null && job.ChainId != id))
            {
                hand.Outbox.Dropped.Add(message.Id);
            }
            else if (job is null)
            {
                // Assigned by an earlier leader. The state machine decides whether this result is still needed.
                _decisions.Results.Add((message, hand));
            }
            else if (job.IsFinished)
            {
                if (job.Result!.Value.By != hand)
                {
                    hand.Outbox.Dropped.Add(message.Id);
                }
            }
            else
            {
                Consider(new ChainPiece(job, job.Digest, job.Done, result, job.Iterations, hand));
                if (job.Hand == hand)
                {
                    hand.Remove(job);
                }

                job.Hand?.TakeBack(job);
                job.Withdraw();
                job.Result = (new Job(message) { Id = job.Id.ToBytes() }, hand);
                AcceptOrCheck(job);
            }
        }
    }

    /// <summary>Handles the confirmation that a result is in the log.</summary>
    public static void Settle(Job result, WorkerHand by)
    {
        by.Unsettled--;
        by.Outbox.Settled.Add(result.Id);
    }

    /// <summary>Returns the progress of a worker's jobs that have done more than this many iterations since the last
    /// checkpoint, or enough for the next point of their proof.</summary>
    public static IEnumerable<Command> TakeCheckpoints(WorkerHand hand, double iterations)
    {
        foreach (DispatchedJob job in hand.LongJobs.Where(
            job => job.Done - job.Checkpointed > Math.Min(iterations, job.CheckpointEvery)))
        {
            yield return job.Save();
        }
    }

    /// <summary>Puts these nodes in quarantine, and ends that of all others.</summary>
    public void Quarantine(IReadOnlySet<string> nodes)
    {
        foreach (WorkerHand hand in Hands)
        {
            bool isQuarantined = nodes.Contains(hand.Member.Id);
            if (isQuarantined && !hand.IsQuarantined)
            {
                Quarantine(hand);
            }

            hand.IsQuarantined = isQuarantined;
        }
    }

    /// <summary>Takes all work from a worker. Every chain that it has worked on is reset to where this leader first read
    /// it.</summary>
    public void Quarantine(WorkerHand hand)
    {
        hand.IsQuarantined = true;
        _decisions.Results.RemoveAll(result => result.By == hand);
        foreach (DispatchedJob job in Jobs.All.Where(job => job.DependsOn(hand)).ToArray())
        {
            StartAgain(job);
        }

        PassChecksOn(hand);
    }

    /// <summary>Settles a dispute with the leader's own result. If that differs from both, nobody is blamed.</summary>
    public void Judge(Dispute dispute, Digest512 truth)
    {
        (ChainPiece piece, WorkerHand other, Digest512 otherEnd) = dispute;
        bool isRight = truth == piece.End;
        if (isRight)
        {
            Accept(piece);
        }
        else if (piece.IsWanted)
        {
            StartAgain(piece.Job);
        }

        if (isRight || truth == otherEnd)
        {
            (WorkerHand wrong, WorkerHand right) = isRight ? (other, piece.By) : (piece.By, other);
            Quarantine(wrong);
            _decisions.Faulty.Add((
                wrong, $"Its result for job {piece.Job.Id} was wrong: {right.Member.ApiAddress} and the leader got another."));
        }
    }

    private void EndOverdueReturns()
    {
        foreach (DispatchedJob job in Hands.SelectMany(hand => hand.Returning)
            .Where(job => _tick - job.TakenAt > WorkRules.ReturnTimeoutTicks).ToArray())
        {
            job.MakeReady();
        }
    }

    /// <summary>Bounds the work that a crash loses. Preempted jobs are saved together, because those that take turns in a lane
    /// would otherwise fill the log.</summary>
    private void Checkpoint()
    {
        foreach (WorkerHand hand in Hands)
        {
            double laneRate = Math.Min(hand.Member.ChainRate, hand.Member.FullRate / Math.Max(1, hand.Member.Lanes));
            _decisions.Commands.AddRange(TakeCheckpoints(hand, WorkRules.CheckpointSeconds * laneRate));
        }

        _unsaved.RemoveWhere(job => job.IsFinished || job.SinceCheckpoint == 0);
        DispatchedJob[] preempted = [.. _unsaved.Where(job => job.Hand is null)];
        if (preempted.Sum(job => job.SinceCheckpoint)
            > WorkRules.PreemptedCheckpointSeconds * Hands.Sum(hand => hand.Member.FullRate))
        {
            _decisions.Commands.AddRange(preempted.Select(job => job.Save()));
        }
    }

    /// <summary>Handles a pending job that was paused or resumed, or has another priority. A short one that runs is finished
    /// sooner than it could be taken back.</summary>
    private void Change(JobRecord pending)
    {
        Jobs.QueueOf(pending).Rewind(pending.Place);
        if (Jobs.Find(new JobId(pending.Id)) is not { } job)
        {
            Jobs.ReadAgain(pending);
            return;
        }

        job.Change(pending);
        if (job.IsFinished || job.ReturnsFrom is not null)
        {
            return;
        }

        if (job.Hand is null)
        {
            job.Withdraw();
            job.MakeReady();
        }
        else if (job is { IsPaused: true, IsShort: false })
        {
            Assignment.TakeBack(job, _tick);
        }

        if (job.IsPaused && job.SinceCheckpoint > 0)
        {
            _decisions.Commands.Add(job.Save());
        }
    }

    private void Forget(DispatchedJob job)
    {
        Jobs.Remove(job);
        _unsaved.Remove(job);
        job.Hand?.TakeBack(job);
        job.Withdraw();
        job.Piece = null;
    }

    private void StartAgain(DispatchedJob job)
    {
        job.Result?.By.Drop(job.ChainId);
        Forget(job);
        Jobs.AddAgain(job);
        _decisions.Commands.Add(new Command { Recall = job.ToJob(job.Id) });
        job.MakeReady();
    }

    /// <summary>
    /// For some jobs (<c>--verify</c>), another node recomputes a random piece of the chain before the result counts. If the two
    /// differ, the leader computes the piece itself, with the readable code, and the worker that was wrong gets no more work.
    /// This chooses the piece, each with the same probability (reservoir sampling).
    /// </summary>
    private void Consider(ChainPiece piece)
    {
        DispatchedJob job = piece.Job;
        if (job.Hand == piece.By || job.ReturnsFrom == piece.By)
        {
            bool isChecked = job.Pieces++ == 0 ? random.NextDouble() < verifyShare : job.Piece is not null;
            job.Piece = isChecked && random.Next(job.Pieces) == 0 ? piece : job.Piece;
        }
    }

    /// <summary>Accepts a result, unless it must be checked and there is another worker to do that.</summary>
    private void AcceptOrCheck(DispatchedJob job)
    {
        if (job.Piece is { } piece
            && Hands.Where(hand => hand.CanWork && hand.Member.Id != piece.By.Member.Id)
                .MinBy(hand => (hand.IsStraggler, hand.Jobs.Count)) is { } other)
        {
            other.Give(piece);
        }
        else
        {
            _decisions.Results.Add(job.Result!.Value);
        }
    }

    private void PassChecksOn(WorkerHand hand)
    {
        foreach (ChainPiece piece in hand.TakeChecks())
        {
            AcceptOrCheck(piece.Job);
        }
    }

    /// <summary>Accepts the job's result after its piece was confirmed, unless the job was cancelled or restarted.</summary>
    private void Accept(ChainPiece piece)
    {
        if (piece.IsWanted)
        {
            _decisions.Results.Add(piece.Job.Result!.Value);
        }
    }
}
