using System.Security.Cryptography;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runner;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Jobs;
using JobNode.Tests.Runner;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// The real state machine, dispatcher and runners. Bits flip in random lanes, while jobs are revoked, nodes reconnect, and
/// leaders change.
/// </summary>
public sealed class BitFlipTests : IDispatchHost
{
    private const int Jobs = 6;
    private const int Turns = 2_500;

    private readonly JobStateMachine _machine = new();
    private readonly Node[] _nodes = [new("a", 1), new("b", 2)];

    /// <summary>Each job's right digests, from its first iteration on.</summary>
    private readonly List<Digest512>[] _chains =
        [.. Enumerable.Range(1, Jobs).Select(job => new List<Digest512> { Digest512.From(RandomCommands.Digest(job).Span) })];

    private readonly ulong[] _logged = new ulong[Jobs];
    private readonly List<Command> _proposed = [];
    private readonly HashSet<string> _faults = [];
    private Dispatcher _dispatcher = null!;
    private int _quarantines;

    [Theory]
    [Seeds(24, quick: 3)]
    public void No_wrong_point_reaches_the_log_and_no_confirmed_one_leaves_it(int seed)
    {
        Run(seed, new RecheckRule(100));

        Assert.Empty(_faults);
        Assert.InRange(_quarantines, 3, Turns);
        Assert.All(_logged, done => Assert.True(done >= 500, $"a chain has reached only {done}"));
    }

    [Fact]
    public void Without_the_recheck_the_same_faults_spoil_the_log()
    {
        Run(seed: 1, RecheckRule.Never);
        Assert.Contains("a wrong point", _faults);
    }

    bool IDispatchHost.Refill(bool isRepeat) => _dispatcher.Jobs.Refill(_machine.Tables);

    void IDispatchHost.Execute(Decisions decisions) =>
        _proposed.AddRange([.. decisions.Commands, .. decisions.Results.Select(result => result.ToCommand())]);

    void IDispatchHost.Send(RunnerState runner, FromLeader message)
    {
        LocalQueue queue = _nodes.Single(node => node.State == runner).Runner.Queue;
        queue.Drop(message.Dropped);
        queue.Add(message.Assigned);
    }

    private void Run(int seed, RecheckRule rule)
    {
        var random = new Random(seed);
        for (int job = 1; job <= Jobs; job++)
        {
            // Half of them end during the test.
            ulong iterations = job % 2 == 0 ? 1UL << 50 : 500 * (ulong)job;
            var chain = new Job { Id = RandomCommands.Number(job), Digest = RandomCommands.Digest(job), Iterations = iterations };
            _machine.Apply(new Command { EnqueueWithProof = chain }, 1);
        }

        DispatchPass pass = Elect(rule);
        for (int turn = 0; turn < Turns; turn++)
        {
            Node node = _nodes[random.Next(_nodes.Length)];
            Lanes lanes = node.Runner.Threads[random.Next(node.Runner.Threads.Count)];
            switch (random.Next(400))
            {
                case < 4 when lanes.Active > 0:
                    SteppedRunner.FlipBit(lanes, random);
                    break;
                case 4:
                    pass = Elect(rule);
                    break;
                case 5:
                    _dispatcher.Leave(node.State!);
                    Connect(node);
                    break;
                case 6 or 7:
                    Change(ChangeKind.Pause, job: 1 + random.Next(Jobs));
                    break;
                case >= 380:
                    _proposed.Add(new Command { Release = node.Id });
                    Enumerable.Range(1, Jobs).ToList().ForEach(job => Change(ChangeKind.Resume, job));
                    break;
            }

            Array.ForEach(_nodes, each => Compute(each, pass, isHeartbeat: turn % 10 == 0));
            pass.Run(isTick: turn % 30 == 0, turn * SteppedRunner.CallTime);
            if (random.Next(3) == 0)
            {
                Commit();
            }
        }
    }

    private void Change(ChangeKind kind, int job) =>
        _proposed.Add(new Command { Change = new() { Kind = kind, Jobs = { RandomCommands.Number(job) } } });

    /// <summary>What the old leader has proposed stays in flight, and commits under the new one.</summary>
    private DispatchPass Elect(RecheckRule rule)
    {
        _dispatcher = new Dispatcher(() => 0, new Random(1));
        _dispatcher.SetRecheck(rule);
        ReadQuarantined();
        Array.ForEach(_nodes, Connect);
        return new DispatchPass(_dispatcher, this, TimeSpan.Zero);
    }

    private void Connect(Node node)
    {
        // The rates are so low that a chain is checkpointed every few reports.
        uint threads = (uint)node.Runner.Threads.Count;
        node.State = new(new Member { Id = node.Id, Threads = threads, Lanes = 2 * threads, FullRate = 40, ChainRate = 20 });
        FromRunner hello = node.Runner.Queue.CreateHello(node.State.Member);
        _dispatcher.Join(node.State, hello.Assigned, FindPending);
        _dispatcher.Finish(node.State, hello.Finished);
    }

    private void Compute(Node node, DispatchPass pass, bool isHeartbeat)
    {
        LocalQueue queue = node.Runner.Queue;
        node.Runner.Run(turns: 1);
        pass.Receive(node.State!, queue.TakeFinished());
        if (isHeartbeat)
        {
            pass.Receive(node.State!, new FromRunner { Node = node.State!.Member, Progress = { queue.TakeProgress() } });
        }

        if (queue.Miscalculations.TryRead(out _))
        {
            _proposed.Add(new Command { Quarantine = new() { Node = node.Id } });
            _quarantines++;
        }
    }

    private void Commit()
    {
        foreach (Command command in _proposed)
        {
            _machine.Apply(new Entry { Commands = { command } })
                .Events.ForEach(change => _dispatcher.OnChanged(change, FindPending));
            ReadQuarantined();
            for (int job = 0; job < Jobs; job++)
            {
                Inspect(job);
            }
        }

        _proposed.Clear();
    }

    private void Inspect(int job)
    {
        JobRecord record = _machine.Tables.Jobs.Find(new JobId((UInt128)(job + 1)))!.Value;
        List<Digest512> chain = _chains[job];
        while ((ulong)chain.Count < record.Done)
        {
            chain.Add(Digest512.From(SHA512.HashData(chain[^1].ToBytes().Span)));
        }

        if (_machine.Tables.Jobs.Proofs.Read(record).Any(point => point.Digest != chain[(int)point.Position - 1])
            || record.Digest != chain[(int)record.Done - 1])
        {
            _faults.Add("a wrong point");
        }

        if (record.Done < _logged[job])
        {
            _faults.Add("a lost point");
        }

        _logged[job] = record.Done;
    }

    private void ReadQuarantined() =>
        _dispatcher.SetQuarantined(_machine.Tables.Quarantines.All.Select(known => known.Node).ToHashSet());

    private JobRecord? FindPending(JobId id) => _machine.Tables.Jobs.Find(id) is { State: JobState.Pending } job ? job : null;

    private sealed class Node(string id, int threads)
    {
        public string Id => id;

        public SteppedRunner Runner { get; } = new(threads);

        public RunnerState? State { get; set; }
    }
}
