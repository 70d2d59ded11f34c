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
    LivenessTracker sessions,
    ClusterMonitor monitor,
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

    public LivenessTracker Sessions => sessions;

    /// <summary>The last report, with all nodes and the current numbers of jobs, or null if there was none yet.</summary>
    public Report? Report
    {
        get
        {
            if (_report is not { } last)
            {
                return null;
            }

            Report report = jobs.Read(last.WithCurrentCounts);
            addEstimates(report);
            return report;
        }
    }

    /// <param name="action">What the loop should do.</param>
    /// <param name="canWait">Whether this gives no reason to assign jobs before the next tick.</param>
    public void Post(Action<Dispatcher> action, bool canWait = false) => _actions.Writer.TryWrite((action, canWait));

    /// <exception cref="LeaderLostException">This node is no longer the leader.</exception>
    public async Task<T> QueryAsync<T>(Func<Dispatcher, T> query, CancellationToken token, bool canWait = true)
    {
        var result = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        Post(
            dispatcher =>
            {
                try
                {
                    result.SetResult(query(dispatcher));
                }
                catch (Exception error)
                {
                    result.SetException(error);
                }
            },
            canWait);
        await Task.WhenAny(result.Task, _ended.Task).WaitAsync(token);
        return result.Task.IsCompleted ? await result.Task : throw new LeaderLostException(mayBeLogged: false);
    }

    public async Task RunAsync(CancellationToken leading)
    {
        await using ITimer ticks = time.CreateTimer(_ => Post(_ => _isTick = true), null, TimeSpan.Zero, SchedulingPolicy.Tick);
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
            monitor.Nodes = [];
            _actions.Writer.Complete();
            _ended.SetResult();
            foreach (Session session in sessions.Connected)
            {
                session.ToWorker.Writer.TryComplete();
            }
        }
    }

    /// <summary>Handles changes of the replicated state.</summary>
    public void OnChanged(IReadOnlyList<JobEvent> changes) => Post(dispatcher =>
    {
        foreach (JobEvent change in changes)
        {
            dispatcher.OnChanged(change, FindPending);
            if (change.Kind == JobEventKind.QuarantineChanged)
            {
                HashSet<string> nodes = jobs.Read(tables => tables.Quarantined.Select(known => known.Node).ToHashSet());
                dispatcher.Quarantine(nodes);
            }
        }
    });

    /// <summary>Adds a worker, which must <see cref="Leave(Session)"/> in the end. So this cannot be cancelled.</summary>
    public Task<Session> JoinAsync(FromWorker hello) => QueryAsync(
        dispatcher =>
        {
            if (sessions.Find(VoterName.Of(hello.Node)) is { } old)
            {
                Leave(dispatcher, old);
            }

            Session session = sessions.Add(hello.Node);
            session.Worker.IsQuarantined = jobs.Read(
                tables => tables.Quarantined.Exists(quarantined => quarantined.Node == hello.Node.Id));
            dispatcher.Join(session.Worker, hello.Held, FindPending);
            dispatcher.Finish(session.Worker, hello.Finished);
            return session;
        },
        CancellationToken.None,
        canWait: false);

    /// <summary>Handles a message. It waits for the loop, so that there is at most one message per worker on the way.</summary>
    /// <returns>False if the worker must join again.</returns>
    public async Task<bool> ReceiveAsync(Session session, FromWorker message, CancellationToken token)
    {
        sessions.Hear(session, message.Node);
        if (message.Progress.Count + message.Finished.Count > 0 || message.Node is { Draining: true })
        {
            bool isReturn = message.Node is null;
            await QueryAsync(
                dispatcher => Handle(dispatcher, session, message, isReturn),
                token,
                canWait: message.Finished.Count == 0 && !isReturn);
        }

        return session.IsConnected;
    }

    public void Leave(Session session) => Post(dispatcher => Leave(dispatcher, session));

    private static void Leave(Dispatcher dispatcher, Session session)
    {
        if (session.IsConnected)
        {
            session.IsConnected = false;
            session.ToWorker.Writer.TryComplete();
            dispatcher.Leave(session.Worker);
        }
    }

    private bool Handle(Dispatcher dispatcher, Session session, FromWorker message, bool isReturn)
    {
        if (session.IsConnected)
        {
            dispatcher.Advance(session.Worker, message.Progress, isReturn);
            dispatcher.Finish(session.Worker, message.Finished);
            if (message.Node is { Draining: true })
            {
                // It is about to stop, so replicate all of its progress.
                Propose(Dispatcher.TakeCheckpoints(session.Worker, 0));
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
            Post(_ => { });
        }

        Execute(dispatcher.Decide(rebalance: isTick));
        if (isTick)
        {
            Inform();
        }

        foreach (Session session in sessions.Connected)
        {
            while (session.Worker.TakeOutbox(urgentOnly: !isTick) is { } message)
            {
                foreach (Job assigned in message.Assigned.Where(job => job.Iterations > SchedulingPolicy.MaxShortIterations))
                {
                    // It may be a piece to check.
                    if (dispatcher.Jobs.Find(JobId.From(assigned.Id)) is { } job)
                    {
                        dispatcher.History.Record(job.Id, time.GetUtcNow().ToUnixTimeMilliseconds(), session.Worker.Member.ApiAddress);
                    }
                }

                session.ToWorker.Writer.TryWrite(message);
            }
        }
    }

    private void Execute(Decisions decisions)
    {
        foreach ((WorkerState worker, string reason) in decisions.Faulty)
        {
            LogFaulty(logger, worker.Member.Address, reason);
            decisions.Commands.Add(new Command { Quarantine = new Quarantine { Node = worker.Member.Id, Reason = reason } });
        }

        Propose(decisions.Commands);
        decisions.Disputes.ForEach(dispute => _ = ArbitrateAsync(dispute));
        foreach ((Job Message, WorkerState By)[] results in decisions.Results.Chunk(CommandsPerProposal))
        {
            _ = CommitResultsAsync(results);
        }
    }

    /// <summary>Tells all nodes, including this one, about the cluster.</summary>
    private void Inform()
    {
        monitor.Nodes = sessions.Nodes;
        foreach (Session session in sessions.Connected)
        {
            monitor.OldAdmission?.AddTo(session.Worker.Outbox, session.Worker.Member);
        }

        if (_ticksToReport-- == 0)
        {
            _ticksToReport = TicksPerReport - 1;
            _report = Describe();
            Report summary = _report.Summarize();
            foreach (Session session in sessions.Connected)
            {
                session.Worker.Outbox.Report = summary;
            }
        }
    }

    private void Propose(IEnumerable<Command> commands)
    {
        foreach (Command[] chunk in commands.Chunk(CommandsPerProposal))
        {
            // If this fails, the next leader will make the same decisions again.
            _ = proposer.ProposeAsync(chunk, CancellationToken.None).ContinueWith(
                task => _ = task.Exception, TaskScheduler.Default);
        }
    }

    /// <summary>Computes the piece on a thread of its own, because that may take a second.</summary>
    private async Task ArbitrateAsync(Dispute dispute)
    {
        Digest512 expected = await DedicatedThread.RunAsync(dispute.Segment.Recompute);
        Post(dispatcher => dispatcher.Arbitrate(dispute, expected));
    }

    private async Task CommitResultsAsync(IReadOnlyList<(Job Message, WorkerState By)> results)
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

        foreach (((Job message, WorkerState by), Outcome outcome) in results.Zip(outcomes))
        {
            if (outcome.Code == Code.DifferentResult)
            {
                LogDifferent(logger, by.Member.Address, JobId.From(message.Id));
            }
        }

        Post(_ =>
        {
            foreach ((Job message, WorkerState by) in results)
            {
                Dispatcher.Acknowledge(message, by);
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
            report.SetCounts(tables, (ulong)dispatcher.RunningCount);
            report.IterationsLeft = (double)tables.Pending.IterationsLeft;
            return (tables.Quarantined.ToDictionary(known => known.Node, known => known.Reason), LogProtocol.RequiredBy(tables));
        });
        report.IterationsLeft = Math.Max(0, report.IterationsLeft - dispatcher.SinceCheckpoints().Sum(job => job.Iterations));
        addEstimates(report);
        report.Members.Add(sessions.Describe(quarantined));
        DigestCheck.Compare(report.Members);
        string differing = string.Join(", ", report.Members
            .Where(member => member.Divergence.Length > 0).Select(member => member.Address));
        if (differing.Length > 0 && differing != _differing)
        {
            LogDifference(logger, differing);
        }

        _differing = differing;
        report.Totals = report.Members.Sum();
        LogProtocol.Negotiate(report, monitor.Admitted, used);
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
