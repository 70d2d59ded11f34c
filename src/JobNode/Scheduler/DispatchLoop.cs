using System.Threading.Channels;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Runtime;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// The event loop that owns the <see cref="Dispatcher"/> for one term of leadership. Other threads post actions to it, so none of
/// them, least of all the apply thread, blocks on scheduling.
/// </summary>
internal sealed partial class DispatchLoop(
    Dispatcher dispatcher,
    Func<RecheckRule> recheck,
    ExpectedRunners expectedRunners,
    ReplicatedJobs jobs,
    Proposer proposer,
    TimeProvider time,
    TimeProvider failureClock,
    ILogger logger) : IDispatchHost
{
    private const int CommandsPerProposal = Proposer.BackgroundCommandsPerEntry / 4;

    /// <summary>While messages are batched, so are passes. Each costs a wake-up, and a sync on every voter.</summary>
    private static readonly TimeSpan MinBatchInterval = TimeSpan.FromMilliseconds(16);

    private readonly Channel<(Action<Dispatcher> Action, bool CanWait)> _actions =
        Channel.CreateUnbounded<(Action<Dispatcher>, bool)>();

    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _reconnected = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Dictionary<RunnerLink, RunnerState> _runners = [];
    private readonly Dictionary<RunnerState, RunnerLink> _links = [];
    private readonly TimeSpan _startedAt = time.GetElapsedTime(0);
    private bool _isTick;
    private double _unsavedIterations;

    /// <summary><see cref="LoadedJobs.UnsavedIterations"/> as of the last pass. Any thread may read it.</summary>
    public double UnsavedIterations => Volatile.Read(ref _unsavedIterations);

    private DispatchPass Pass => field ??= new DispatchPass(dispatcher, this, _startedAt);

    /// <param name="action">Runs on the loop.</param>
    /// <param name="canWait">True if the action needs no scheduling pass before the next tick.</param>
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
        if (!result.Task.IsCompleted)
        {
            throw new LeaderLostException(mayBeLogged: false);
        }

        return await result.Task;
    }

    /// <summary>Returns the running jobs, once the <see cref="ExpectedRunners"/> have reconnected or timed out.</summary>
    /// <exception cref="LeaderLostException">This node is no longer the leader.</exception>
    public async Task<JobId[]> ListRunningAsync(CancellationToken token)
    {
        await Task.WhenAny(_reconnected.Task, _ended.Task).WaitAsync(token);
        return await QueryAsync(RunningJobs.ListRunning, token);
    }

    public async Task RunAsync(CancellationToken leading)
    {
        await using ITimer ticks = time.CreateTimer(_ => Post(_ => _isTick = true), null, TimeSpan.Zero, SchedulingPolicy.Tick);
        await using ITimer gracePeriod = failureClock.CreateTimer(
            _ => _reconnected.TrySetResult(), null, ExpectedRunners.GracePeriod, Timeout.InfiniteTimeSpan);
        try
        {
            ReadQuarantined();
            while (await _actions.Reader.WaitToReadAsync(leading))
            {
                RunPass();
                if (dispatcher.Pacing.IsBatching)
                {
                    await DedicatedThread.RunAsync(() => RunBatches(leading));
                }
            }
        }
        catch (OperationCanceledException) when (leading.IsCancellationRequested)
        {
            // The runners reconnect to the next leader, which may be this node again.
        }
        finally
        {
            _actions.Writer.Complete();
            _ended.SetResult();
            foreach (RunnerLink link in _runners.Keys)
            {
                link.Dispose();
            }
        }
    }

    /// <summary>Forwards state machine events to the dispatcher.</summary>
    public void OnChanged(IReadOnlyList<JobEvent> changes) => Post(dispatcher =>
    {
        Func<JobId, JobRecord?> findPending = FindPending;
        foreach (JobEvent change in changes)
        {
            dispatcher.OnChanged(change, findPending);
            if (change.Kind == JobEventKind.QuarantineChanged)
            {
                ReadQuarantined();
            }
        }
    });

    /// <summary>
    /// Adds a runner, replacing its previous link. This cannot be canceled, because the caller must always follow up
    /// with <see cref="Leave"/>.
    /// </summary>
    public Task JoinAsync(RunnerLink link, RunnerState runner, FromRunner hello) => QueryAsync(
        dispatcher =>
        {
            // A newer link of the same runner may have overtaken this one.
            if (!link.IsConnected)
            {
                return false;
            }

            if (_runners.Keys.FirstOrDefault(other => other.Name == link.Name) is { } previous)
            {
                Remove(previous);
            }

            _runners.Add(link, runner);
            _links.Add(runner, link);
            dispatcher.Join(runner, hello.Assigned, FindPending, time.GetUtcNow().ToUnixTimeMilliseconds());
            dispatcher.Finish(runner, hello.Finished);
            return true;
        },
        CancellationToken.None,
        canWait: false);

    /// <summary>Queues a runner's message. The caller applies backpressure with <see cref="FlushAsync"/>.</summary>
    public void Receive(RunnerLink link, FromRunner message) =>
        Post(_ => Handle(link, message), canWait: message is { Node: not null, Finished.Count: 0 });

    /// <summary>Waits until all that has been posted so far is handled.</summary>
    public Task FlushAsync(CancellationToken token) => QueryAsync(_ => true, token);

    public void Leave(RunnerLink link) => Post(_ => Remove(link));

    private void RunPass()
    {
        dispatcher.SetRecheck(recheck());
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

        Volatile.Write(ref _unsavedIterations, dispatcher.Jobs.UnsavedIterations);
    }

    /// <summary>A large cluster can keep the loop busy for hours. On the thread pool, requests would queue behind it.</summary>
    private void RunBatches(CancellationToken leading)
    {
        while (dispatcher.Pacing.IsBatching && !leading.IsCancellationRequested)
        {
            long startedAt = time.GetTimestamp();
            RunPass();

            // A timer would wake two more threads for every pass.
            TimeSpan rest = MinBatchInterval - time.GetElapsedTime(startedAt);
            if (rest > TimeSpan.Zero)
            {
                leading.WaitHandle.WaitOne(rest);
            }
        }
    }

    private void Remove(RunnerLink link)
    {
        if (_runners.Remove(link, out RunnerState? runner))
        {
            _links.Remove(runner);
            link.Dispose();
            dispatcher.Leave(runner);
        }
    }

    private void Handle(RunnerLink link, FromRunner message)
    {
        if (_runners.TryGetValue(link, out RunnerState? runner))
        {
            Pass.Receive(runner, message);
        }
    }

    private void Dispatch()
    {
        bool isTick = _isTick;
        _isTick = false;
        if (!Pass.Run(isTick, time.GetElapsedTime(0), time.GetUtcNow().ToUnixTimeMilliseconds()))
        {
            // Resume the refill after the actions that were posted meanwhile.
            Post(_ => { });
        }

        if (isTick)
        {
            CheckReconnected();
        }
    }

    private void CheckReconnected()
    {
        if (!_reconnected.Task.IsCompleted && !expectedRunners.MayHaveOtherJobs(dispatcher.Runners, dispatcher.Jobs.Runnable))
        {
            _reconnected.TrySetResult();
        }
    }

    bool IDispatchHost.Refill(bool isRepeat) =>
        isRepeat ? jobs.ReadAfterOthers(dispatcher.Jobs.Refill) : jobs.Read(dispatcher.Jobs.Refill);

    void IDispatchHost.Send(RunnerState runner, FromLeader message) => _links[runner].Send(message);

    void IDispatchHost.Execute(Decisions decisions)
    {
        foreach ((Member node, string reason) in decisions.Faulty)
        {
            LogFaulty(logger, node.Address, reason);
            decisions.Commands.Add(new Command { Quarantine = new Quarantine { Node = node.Id, Reason = reason } });
        }

        Propose(decisions.Commands);
        decisions.Disputes.ForEach(failed => _ = ArbitrateAsync(failed.Piece, failed.Dispute));
        for (int first = 0; first < decisions.Results.Count; first += CommandsPerProposal)
        {
            _ = CommitResultsAsync(decisions.Results[first..Math.Min(first + CommandsPerProposal, decisions.Results.Count)]);
        }
    }

    private void Propose(IEnumerable<Command> commands)
    {
        foreach (Command[] chunk in commands.Chunk(CommandsPerProposal))
        {
            // A failed proposal is not retried: the next leader makes the same decisions.
            _ = proposer.ProposeInBackgroundAsync(chunk).ContinueWith(task => _ = task.Exception, TaskScheduler.Default);
        }
    }

    private async Task ArbitrateAsync(ComputedPiece piece, Dispute dispute)
    {
        Digest512 reference = await DedicatedThread.RunAsync(dispute.Recompute);
        Post(dispatcher => dispatcher.Arbitrate(piece, dispute.Settle(reference)));
    }

    private async Task CommitResultsAsync(List<ComputedResult> results)
    {
        IReadOnlyList<Outcome> outcomes;
        try
        {
            outcomes = await proposer.ProposeInBackgroundAsync(results.Select(result => result.ToCommand()));
        }
        catch (LeaderLostException)
        {
            // The runners keep unacknowledged results and resend them to the next leader.
            return;
        }

        for (int i = 0; i < results.Count; i++)
        {
            if (outcomes[i].Code == Code.DifferentResult)
            {
                LogDifferent(logger, results[i].By.Member.Address, results[i].Id);
            }
        }

        Post(_ => results.ForEach(result => result.By.OnResultCommitted(result.Id)));
    }

    private void ReadQuarantined() =>
        dispatcher.SetQuarantined(jobs.Read(tables => tables.Quarantines.All.Select(known => known.Node).ToHashSet()));

    private JobRecord? FindPending(JobId id) =>
        jobs.Read(tables => tables.Jobs.Find(id)) is { State: JobState.Pending } job ? job : null;

    [LoggerMessage(1, LogLevel.Error, "{Address} computed a wrong result and is quarantined. {Reason}",
        EventName = "LogFaulty")]
    private static partial void LogFaulty(ILogger logger, string address, string reason);

    [LoggerMessage(2, LogLevel.Error,
        "{Address} and an earlier node disagree on the result of job {Job}. Check it with 'jobnode verify'.",
        EventName = "LogDifferent")]
    private static partial void LogDifferent(ILogger logger, string address, JobId job);
}
