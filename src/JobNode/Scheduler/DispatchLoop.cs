using System.Threading.Channels;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Scheduler;

/// <summary>
/// Assigns work as long as this node is the leader. A single loop owns the dispatcher. Everybody else sends it actions, so that
/// nobody, least of all the thread that applies the log, ever waits for a decision.
/// </summary>
internal sealed partial class DispatchLoop(
    Dispatcher dispatcher,
    Sessions sessions,
    Roster roster,
    ReplicatedJobs jobs,
    Proposer proposer,
    Action<Report> addEstimates,
    TimeProvider time,
    ILogger logger)
{
    private const int CommandsPerProposal = 4_096;
    private const int TicksPerReport = 10;

    private readonly Channel<(Action<Dispatcher> Action, bool CanWait)> _actions =
        Channel.CreateUnbounded<(Action<Dispatcher>, bool)>();

    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile Report? _report;
    private bool _isTick;
    private int _ticksToReport;
    private string _differing = "";

    public Sessions Sessions => sessions;

    /// <summary>The last report, with all nodes and the current numbers of jobs, or null if there was none yet.</summary>
    public Report? Report
    {
        get
        {
            if (_report is not { } last)
            {
                return null;
            }

            Report report = jobs.Read(last.Renew);
            addEstimates(report);
            return report;
        }
    }

    /// <param name="action">What the loop should do.</param>
    /// <param name="canWait">Whether this gives no reason to assign jobs before the next tick.</param>
    public void Tell(Action<Dispatcher> action, bool canWait = false) => _actions.Writer.TryWrite((action, canWait));

    /// <exception cref="LeaderLostException">This node is no longer the leader.</exception>
    public async Task<T> AskAsync<T>(Func<Dispatcher, T> question, CancellationToken token, bool canWait = true)
    {
        var answer = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Tell(
            dispatcher =>
            {
                try
                {
                    answer.SetResult(question(dispatcher));
                }
                catch (Exception error)
                {
                    answer.SetException(error);
                }
            },
            canWait);
        await Task.WhenAny(answer.Task, _ended.Task).WaitAsync(token);
        return answer.Task.IsCompleted ? await answer.Task : throw new LeaderLostException(mayBeLogged: false);
    }

    public async Task RunAsync(CancellationToken leading)
    {
        await using ITimer ticks = time.CreateTimer(_ => Tell(_ => _isTick = true), null, TimeSpan.Zero, WorkRules.Tick);
        try
        {
            while (await _actions.Reader.WaitToReadAsync(leading))
            {
                bool canWait = true;
                for (int left = _actions.Reader.Count; left > 0; left--)
                {
                    _actions.Reader.TryRead(out (Action<Dispatcher> Action, bool CanWait) next);
                    next.Action(dispatcher);
                    canWait &= next.CanWait;
                }

                if (!canWait)
                {
                    Dispatch();
                }
            }
        }
        catch (OperationCanceledException) when (leading.IsCancellationRequested)
        {
            // The workers will join the next leader, which may be this node again.
        }
        finally
        {
            roster.Nodes = [];
            _actions.Writer.Complete();
            _ended.SetResult();
            foreach (Session session in sessions.Connected)
            {
                session.ToWorker.Writer.TryComplete();
            }
        }
    }

    /// <summary>Handles changes of the replicated state.</summary>
    public void Note(IReadOnlyList<JobEvent> changes) => Tell(dispatcher =>
    {
        foreach (JobEvent change in changes)
        {
            dispatcher.Note(change, FindPending);
            if (change.Kind == JobEventKind.Quarantine)
            {
                HashSet<string> nodes = jobs.Read(tables => tables.Quarantined.Select(known => known.Node).ToHashSet());
                dispatcher.Quarantine(nodes);
            }
        }
    });

    /// <summary>Adds a worker, which must <see cref="Leave(Session)"/> in the end. So this cannot be cancelled.</summary>
    public Task<Session> JoinAsync(FromWorker hello) => AskAsync(
        dispatcher =>
        {
            if (sessions.Find(VoterName.Of(hello.Me)) is { } old)
            {
                Leave(dispatcher, old);
            }

            Session session = sessions.Add(hello.Me);
            session.Hand.IsQuarantined = jobs.Read(
                tables => tables.Quarantined.Exists(quarantined => quarantined.Node == hello.Me.Id));
            dispatcher.Join(session.Hand, hello.Held, FindPending);
            dispatcher.Finish(session.Hand, hello.Finished);
            return session;
        },
        CancellationToken.None,
        canWait: false);

    /// <summary>Handles a message. It waits for the loop, so that there is at most one message per worker on the way.</summary>
    /// <returns>False if the worker must join again.</returns>
    public async Task<bool> HearAsync(Session session, FromWorker message, CancellationToken token)
    {
        sessions.Hear(session, message.Me);
        if (message.Progress.Count + message.Finished.Count > 0 || message.Me is { Draining: true })
        {
            bool isReturn = message.Me is null;
            await AskAsync(
                dispatcher => Handle(dispatcher, session, message, isReturn),
                token,
                canWait: message.Finished.Count == 0 && !isReturn);
        }

        return session.IsConnected;
    }

    public void Leave(Session session) => Tell(dispatcher => Leave(dispatcher, session));

    private static void Leave(Dispatcher dispatcher, Session session)
    {
        if (session.IsConnected)
        {
            session.IsConnected = false;
            session.ToWorker.Writer.TryComplete();
            dispatcher.Leave(session.Hand);
        }
    }

    private bool Handle(Dispatcher dispatcher, Session session, FromWorker message, bool isReturn)
    {
        if (session.IsConnected)
        {
            dispatcher.Advance(session.Hand, message.Progress, isReturn);
            dispatcher.Finish(session.Hand, message.Finished);
            if (message.Me is { Draining: true })
            {
                // It is about to stop, so replicate all of its progress.
                Propose(Dispatcher.TakeCheckpoints(session.Hand, 0));
            }
        }

        return session.IsConnected;
    }

    private void Dispatch()
    {
        bool isTick = _isTick;
        _isTick = false;
        if (!jobs.Read(dispatcher.Jobs.Refill))
        {
            // Continue after handling what has happened meanwhile.
            Tell(_ => { });
        }

        CarryOut(dispatcher.Decide(rearranges: isTick));
        if (isTick)
        {
            Inform();
        }

        foreach (Session session in sessions.Connected)
        {
            while (session.Hand.TakeOutbox(isHurried: !isTick) is { } message)
            {
                foreach (Job given in message.Assigned.Where(job => job.Iterations > WorkRules.ShortIterationsMax))
                {
                    // It may be a piece to check.
                    if (dispatcher.Jobs.Find(JobId.From(given.Id)) is { } job)
                    {
                        dispatcher.Stops.Note(job.Id, time.GetUtcNow().ToUnixTimeMilliseconds(), session.Hand.Member.ApiAddress);
                    }
                }

                session.ToWorker.Writer.TryWrite(message);
            }
        }
    }

    private void CarryOut(Decisions decisions)
    {
        foreach ((WorkerHand hand, string reason) in decisions.Faulty)
        {
            LogFaulty(logger, hand.Member.Address, reason);
            decisions.Commands.Add(new Command { Quarantine = new Quarantine { Node = hand.Member.Id, Reason = reason } });
        }

        Propose(decisions.Commands);
        decisions.Disputes.ForEach(dispute => _ = JudgeAsync(dispute));
        foreach ((Job Message, WorkerHand By)[] results in decisions.Results.Chunk(CommandsPerProposal))
        {
            _ = SettleAsync(results);
        }
    }

    /// <summary>Tells all nodes, including this one, about the cluster.</summary>
    private void Inform()
    {
        roster.Nodes = sessions.Nodes;
        foreach (Session session in sessions.Connected)
        {
            roster.OldAdmission?.AddTo(session.Hand.Outbox, session.Hand.Member);
        }

        if (_ticksToReport-- == 0)
        {
            _ticksToReport = TicksPerReport - 1;
            _report = Describe();
            Report summary = _report.Summarize();
            foreach (Session session in sessions.Connected)
            {
                session.Hand.Outbox.Report = session.Hand.Member.Protocol == 0 ? _report : summary;
            }
        }
    }

    private void Propose(IEnumerable<Command> commands)
    {
        foreach (Command[] some in commands.Chunk(CommandsPerProposal))
        {
            // If this fails, the next leader will make the same decisions again.
            _ = proposer.ProposeAsync(some, CancellationToken.None).ContinueWith(
                task => _ = task.Exception, TaskScheduler.Default);
        }
    }

    /// <summary>Computes the piece on a thread of its own, because that may take a second.</summary>
    private async Task JudgeAsync(Dispute dispute)
    {
        Digest512 truth = await OwnThread.RunAsync(dispute.Piece.Recompute);
        Tell(dispatcher => dispatcher.Judge(dispute, truth));
    }

    private async Task SettleAsync(IReadOnlyList<(Job Message, WorkerHand By)> results)
    {
        IReadOnlyList<Outcome> outcomes;
        try
        {
            outcomes = await proposer.ProposeAsync(
                [.. results.Select(result => new Command { Complete = result.Message })], CancellationToken.None);
        }
        catch (LeaderLostException)
        {
            // The workers keep the results and send them to the next leader.
            return;
        }

        foreach (((Job message, WorkerHand by), Outcome outcome) in results.Zip(outcomes))
        {
            if (outcome.Code == Code.DifferentResult)
            {
                LogDifferent(logger, by.Member.Address, JobId.From(message.Id));
            }
        }

        Tell(_ =>
        {
            foreach ((Job message, WorkerHand by) in results)
            {
                Dispatcher.Settle(message, by);
            }
        });
    }

    private JobRecord? FindPending(JobId id) =>
        jobs.Read(tables => tables.Find(id)) is { State: JobState.Pending } job ? job : null;

    private Report Describe()
    {
        var report = new Report();
        (Dictionary<string, string> quarantined, uint used) = jobs.Read(tables =>
        {
            report.Count(tables, (ulong)dispatcher.RunningCount);
            report.IterationsLeft = (double)tables.Pending.IterationsLeft;
            return (tables.Quarantined.ToDictionary(known => known.Node, known => known.Reason), LogProtocol.NeededBy(tables));
        });
        report.IterationsLeft = Math.Max(0, report.IterationsLeft - dispatcher.SinceCheckpoints().Sum(job => job.Iterations));
        addEstimates(report);
        report.Members.Add(sessions.Describe(quarantined));
        Agreement.Judge(report.Members);
        string differing = string.Join(", ", report.Members
            .Where(member => member.Difference.Length > 0).Select(member => member.Address));
        if (differing.Length > 0 && differing != _differing)
        {
            LogDifference(logger, differing);
        }

        _differing = differing;
        report.Totals = report.Members.Sum();
        LogProtocol.Decide(report, roster.Admitted, used);
        return report;
    }

    [LoggerMessage(1, LogLevel.Error, "{Address} computed a wrong result and gets no more work. {Reason}",
        EventName = "LogFaulty")]
    private static partial void LogFaulty(ILogger logger, string address, string reason);

    [LoggerMessage(2, LogLevel.Error,
        "{Address} has another result for job {Job} than an earlier worker. One is wrong: check it with 'jobnode verify'.",
        EventName = "LogDifferent")]
    private static partial void LogDifferent(ILogger logger, string address, JobId job);

    [LoggerMessage(3, LogLevel.Error,
        "The data of {Addresses} differs from that of other voters. 'jobnode status' says what to do.",
        EventName = "LogDifference")]
    private static partial void LogDifference(ILogger logger, string addresses);
}
