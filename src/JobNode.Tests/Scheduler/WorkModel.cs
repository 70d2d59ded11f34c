using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// A randomized simulation of the real dispatcher and state machine, with runners whose messages are delayed but never reordered.
/// Nothing is hashed: a digest encodes the chain's number, its progress, and whether a runner has corrupted it.
/// </summary>
internal sealed class WorkModel(int seed, double verifyShare = 0) : IDispatchHost
{
    private readonly Random _random = new(seed);
    private readonly JobStateMachine _machine = new();
    private readonly Queue<(Command Command, RunnerState? By)> _log = new();
    private readonly Dictionary<string, ModelRunner> _runners = [];
    private Dispatcher _dispatcher = null!;
    private DispatchPass _pass = null!;
    private TimeSpan _now;
    private bool _checksLanes;
    private int _jobs;

    public HashSet<string> Quarantined { get; } = [];

    public JobTables Tables => _machine.Tables;

    /// <summary>Iterations of jobs with wrong results.</summary>
    public IEnumerable<ulong> WrongResults => QueueFixture.ListAll(Tables)
        .Where(job => job.State == JobState.Completed && IsWrong(job.Digest))
        .Select(job => job.Iterations);

    /// <summary>Starts a new leader with an empty dispatcher. The runners reconnect and report the jobs that they hold.</summary>
    public void StartLeader()
    {
        _dispatcher = new Dispatcher(() => verifyShare, _random);
        _pass = new DispatchPass(_dispatcher, this, _now);
        _dispatcher.SetQuarantined(Quarantined.ToHashSet());
        foreach ((string node, ModelRunner runner) in _runners)
        {
            Join(node, runner.WrongEvery);
        }
    }

    /// <param name="node">The node that joins or rejoins.</param>
    /// <param name="wrongEvery">The node corrupts about one in this many pieces; 0 for none.</param>
    public void Join(string node, int wrongEvery = 0)
    {
        Disconnect(node);
        if (!_runners.TryGetValue(node, out ModelRunner? runner))
        {
            uint threads = (uint)_random.Next(1, 4);
            _runners[node] = runner = new ModelRunner(new Member
            {
                Id = node,
                Threads = threads,
                Lanes = threads * (uint)(1 << _random.Next(5)),
                ChainRate = 1_000_000,
                FullRate = 1_000_000 * threads,
            });
        }

        runner.WrongEvery = wrongEvery;
        runner.State = new RunnerState(runner.Member);
        _dispatcher.Join(runner.State, [.. runner.Jobs.Values.Select(job => job.Clone())], FindPending);
        _dispatcher.Finish(runner.State, [.. runner.Unacked.Values.Select(job => job.Clone())]);
    }

    public void Disconnect(string node)
    {
        if (_runners.TryGetValue(node, out ModelRunner? runner) && runner.State is { } state)
        {
            runner.State = null;
            runner.ToLeader.Clear();
            runner.FromLeader.Clear();
            if (_dispatcher.Runners.Contains(state))
            {
                _dispatcher.Leave(state);
            }

            if (_random.Next(2) == 0)
            {
                // The process died, not just the connection.
                runner.Jobs.Clear();
                runner.Unacked.Clear();
            }
        }
    }

    public void AddJobs(int count)
    {
        for (int i = 0; i < count; i++)
        {
            int id = ++_jobs;
            int iterations = _random.Next(2) == 0 ? _random.Next(1, 2_000) : _random.Next(1, 20_000_000);
            _log.Enqueue((
                new Command
                {
                    Enqueue = new Job
                    {
                        Id = RandomCommands.Number(id),
                        Digest = Chain(id, 1, isWrong: false),
                        Iterations = (ulong)iterations,
                        Priority = (uint)Math.Max(0, _random.Next(-10, 10)),
                        Client = (uint)_random.Next(3),
                        IsGlobalPriority = _random.Next(10) == 0,
                    },
                },
                null));
        }
    }

    /// <summary>Simulates a random event.</summary>
    public void Step()
    {
        switch (_random.Next(13))
        {
            case 12 when _jobs > 0:
                Change((ChangeKind)_random.Next(1, 4), _random.Next(1, _jobs + 1));
                break;
            case 0:
                AddJobs(_random.Next(1, 40));
                break;
            case 1 when _jobs > 0:
                _log.Enqueue((new Command { Cancel = RandomCommands.Number(_random.Next(1, _jobs + 1)) }, null));
                break;
            case < 5:
                Dispatch();
                break;
            case < 7:
                Apply(_random.Next(1, 50));
                break;
            default:
                foreach (ModelRunner runner in _runners.Values.Where(runner => runner.State is not null))
                {
                    Deliver(runner, _random.Next(3));
                    Compute(runner);
                }

                break;
        }
    }

    /// <summary>Runs until no work is left.</summary>
    public void Finish(string where)
    {
        Change(ChangeKind.Resume, 1);
        for (int turn = 0; Tables.Queues.Pending.Count > 0 || _log.Count > 0; turn++)
        {
            Assert.True(turn < 5_000, $"{where}: {Tables.Queues.Pending.Count} jobs never finish");
            DeliverAll();
            Dispatch();
            _runners.Values.Where(runner => runner.State is not null).ToList().ForEach(Compute);
        }
    }

    /// <summary>Delivers all messages, and checks that each runner has the jobs that the leader assigned to it.</summary>
    public void DeliverAll()
    {
        do
        {
            Apply(int.MaxValue);
            foreach (ModelRunner runner in _runners.Values.Where(runner => runner.State is not null))
            {
                Deliver(runner, int.MaxValue);
            }

            SendOutboxes();
        }
        while (_log.Count > 0 || _runners.Values.Any(runner => runner.FromLeader.Count + runner.ToLeader.Count > 0));

        foreach (ModelRunner runner in _runners.Values.Where(runner => runner.State is not null))
        {
            // A runner may hold an extra job if its result crossed a reassignment of that job in flight.
            bool IsWanted(JobId id) => runner.State!.SpotChecks.ContainsKey(id)
                || _dispatcher.FindRunning(id) is { Stage: not Stage.Finished };
            Assert.DoesNotContain(runner.State!.LongJobs, job => Tables.Jobs.Find(job.Id) is { IsPaused: true });
            Assert.Equal(
                runner.State!.Jobs.Select(job => job.ChainId).Concat(runner.State.SpotChecks.Keys).Order(),
                runner.Jobs.Keys.Select(JobId.From).Where(IsWanted).Order());
        }
    }

    bool IDispatchHost.Refill(bool isRepeat)
    {
        bool isLoaded = _dispatcher.Jobs.Refill(Tables);
        _checksLanes &= isLoaded;
        return isLoaded;
    }

    void IDispatchHost.Execute(Decisions decisions)
    {
        if (_checksLanes)
        {
            AssertNoLaneIsIdle();
        }

        foreach ((Member node, string reason) in decisions.Faulty)
        {
            Quarantined.Add(node.Id);
            Propose([new Command { Quarantine = new Quarantine { Node = node.Id, Reason = reason } }]);
        }

        Propose(decisions.Commands);
        decisions.Disputes.ForEach(failed => _dispatcher.Arbitrate(failed.Piece, failed.Dispute.Settle(Recompute(failed.Piece))));
        decisions.Results.ForEach(result => _log.Enqueue((result.ToCommand(), result.By)));
    }

    void IDispatchHost.Send(RunnerState runner, FromLeader message) => _runners[runner.Member.Id].FromLeader.Enqueue(message);

    /// <summary>Pauses, resumes or reprioritizes all jobs from the given one on.</summary>
    private void Change(ChangeKind kind, int first) => _log.Enqueue((
        new Command
        {
            Change = new Change
            {
                Kind = kind,
                Jobs =
                {
                    Enumerable.Range(first, _jobs + 1 - first).Select(RandomCommands.Number).Take(Limits.MaxJobsPerCommand),
                },
                Priority = (uint)_random.Next(Limits.MaxPriority + 1),
            },
        },
        null));

    private static ByteString Chain(int id, ulong done, bool isWrong)
    {
        byte[] bytes = new byte[Digest512.SizeBytes];
        BitConverter.TryWriteBytes(bytes, id);
        BitConverter.TryWriteBytes(bytes.AsSpan(8), done);
        bytes[^1] = isWrong ? (byte)1 : (byte)0;
        return ByteString.CopyFrom(bytes);
    }

    private static bool IsWrong(Digest512 digest) => digest.Bytes[^1] != 0;

    /// <summary>Returns the end digest that a correct runner would compute for the piece.</summary>
    private static Digest512 Recompute(ComputedPiece piece)
    {
        Digest512 digest = piece.Chain.Digest;
        BitConverter.TryWriteBytes(digest.Bytes[8..], piece.Chain.Iterations);
        return digest;
    }

    private JobRecord? FindPending(JobId id) => Tables.Jobs.Find(id) is { State: JobState.Pending } job ? job : null;

    private void Dispatch()
    {
        bool isTick = _random.Next(2) == 0;
        _checksLanes = !isTick && _random.Next(3) == 0;
        _now += SchedulingPolicy.Tick;
        _pass.Run(isTick, _now);
        DispatchedJob[] assigned = [.. _dispatcher.Runners.SelectMany(runner => runner.Jobs)];
        Assert.Equal(assigned.Length, assigned.Distinct().Count());
        IReadOnlyCollection<(JobId Id, double Iterations)> unsaved = _dispatcher.SinceCheckpoints();
        Assert.Equal(unsaved.Sum(job => job.Iterations), _dispatcher.Jobs.UnsavedIterations);
        int[] clients = [.. Tables.Clients.All.Select(client => client.Number)];
        Assert.True(unsaved.ToHashSet().SetEquals(_dispatcher.SinceCheckpoints(clients)), "the clients' unsaved jobs differ");
    }

    /// <summary>A short job may be better off waiting than in a slow lane.</summary>
    private void AssertNoLaneIsIdle()
    {
        List<JobRecord> waiting = QueueFixture.ListAll(Tables).FindAll(job =>
            job is { State: JobState.Pending, IsPaused: false } && _dispatcher.FindRunning(new JobId(job.Id)) is null);
        bool hasLong = waiting.Exists(job => !SchedulingPolicy.IsShort(job.Iterations, job.Function));
        Assert.All(
            _dispatcher.Runners.Where(runner => !runner.IsQuarantined && (runner.IsSlow ? hasLong : waiting.Count > 0)),
            runner => Assert.True(runner.JobCount >= runner.Member.Lanes, "a lane is idle while jobs wait"));
    }

    private void SendOutboxes()
    {
        foreach (ModelRunner runner in _runners.Values)
        {
            while (runner.State?.Outbox.Take() is { } message)
            {
                runner.FromLeader.Enqueue(message);
            }
        }
    }

    private void Propose(IEnumerable<Command> commands) =>
        commands.ToList().ForEach(command => _log.Enqueue((command.Clone(), null)));

    private void Apply(int max)
    {
        for (; max > 0 && _log.TryDequeue(out (Command Command, RunnerState? By) next); max--)
        {
            ApplyResult applied = _machine.Apply(new Entry { TimeMs = 1, Commands = { next.Command } });
            if (next.By is { } runner)
            {
                runner.OnResultCommitted(JobId.From(next.Command.Complete.Id));
            }

            applied.Events.ForEach(change => _dispatcher.OnChanged(change, FindPending));
        }
    }

    private void Deliver(ModelRunner runner, int max)
    {
        for (int left = max; left > 0 && runner.FromLeader.TryDequeue(out FromLeader? message); left--)
        {
            runner.Receive(message);
        }

        for (int left = max; left > 0 && runner.ToLeader.TryDequeue(out FromRunner? message); left--)
        {
            _pass.Receive(runner.State!, message);
        }
    }

    private void Compute(ModelRunner runner)
    {
        var message = new FromRunner { Node = runner.Member };
        foreach (ChainState job in runner.Jobs.Values.Where(_ => _random.Next(3) > 0).ToArray())
        {
            (int id, bool isWrong) = (BitConverter.ToInt32(job.Digest.Span), job.Digest[^1] != 0);
            job.Done = Math.Min(job.Iterations, job.Done + (ulong)_random.Next(2_000, 3_000_000));
            job.Digest = Chain(id, job.Done, isWrong || (runner.WrongEvery > 0 && _random.Next(runner.WrongEvery) == 0));
            if (job.Done == job.Iterations)
            {
                runner.Jobs.Remove(job.Id);
                runner.Unacked.Add(job.Id, job);
                message.Finished.Add(job.Clone());
            }
            else
            {
                message.Progress.Add(job.Clone());
            }
        }

        runner.ToLeader.Enqueue(message);
    }

    private sealed class ModelRunner(Member member)
    {
        public Member Member { get; } = member;

        public int WrongEvery { get; set; }

        /// <summary>Null while disconnected.</summary>
        public RunnerState? State { get; set; }

        public Dictionary<ByteString, ChainState> Jobs { get; } = [];

        public Dictionary<ByteString, ChainState> Unacked { get; } = [];

        public Queue<FromLeader> FromLeader { get; } = new();

        public Queue<FromRunner> ToLeader { get; } = new();

        /// <summary>Handles a message the way <see cref="JobNode.Runner.RunnerSession"/> does.</summary>
        public void Receive(FromLeader message)
        {
            var reply = new FromRunner();
            message.Acked.ToList().ForEach(id => Unacked.Remove(id));
            foreach (ByteString id in message.Dropped)
            {
                Unacked.Remove(id);
                if (Jobs.Remove(id, out ChainState? job))
                {
                    reply.Progress.Add(job);
                }
            }

            foreach (ChainState job in message.Assigned)
            {
                if (Unacked.TryGetValue(job.Id, out ChainState? result))
                {
                    reply.Finished.Add(result);
                }
                else
                {
                    Jobs.TryAdd(job.Id, job.Clone());
                }
            }

            ToLeader.Enqueue(reply);
        }
    }
}
