using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// Nodes, named by letters, take turns with one chain. Each turn computes one step, and twice if its letter is a capital.
/// </summary>
public sealed class QuarantineTests
{
    /// <summary>Only every second step is checkpointed, so the log may be on either side of a rollback.</summary>
    private const ulong Step = 6_000_000;

    private readonly JobStateMachine _machine = new();
    private readonly HashSet<string> _quarantined = [];
    private Dispatcher _dispatcher = new(() => 0, new Random(1));

    public QuarantineTests()
    {
        var job = new Job { Id = RandomCommands.Number(1), Digest = RandomCommands.Digest(0), Iterations = 1_000 * Step };
        _machine.Apply(new Command { EnqueueWithProof = job }, 1);
    }

    private DispatchedJob Chain => Assert.Single(_dispatcher.Jobs.All);

    [Theory]
    [InlineData("xab", 0)]
    [InlineData("ax", 1)]
    [InlineData("abax", 3)]
    [InlineData("aaxbb", 2)]
    [InlineData("axaxa", 1)]
    [InlineData("XXXX", 4)]
    [InlineData("aXXB", 4)]
    [InlineData("xXXx", 3)]
    public void A_chain_returns_to_where_the_faulty_node_first_took_it_but_keeps_what_was_rechecked(string turns, int kept)
    {
        TakeTurns(turns);
        Quarantine('x');
        AssertSteps(kept);
    }

    [Theory]
    [InlineData('a', 0)]
    [InlineData('b', 1)]
    [InlineData('c', 4)]
    public void A_second_quarantine_discards_what_the_first_has_left_of_its_node(char second, int kept)
    {
        TakeTurns("abxc");
        Quarantine('x');
        TakeTurns("abc");
        Quarantine(second);
        AssertSteps(kept);
    }

    [Fact]
    public void A_node_that_has_reported_nothing_costs_nothing_and_the_progress_is_saved()
    {
        TakeTurns("a");
        Assert.Single(Join('x').Jobs);
        Quarantine('x');
        AssertSteps(1);
    }

    [Theory]
    [InlineData("", 0)]
    [InlineData("aba", 3)]
    [InlineData("axa", 1)]
    [InlineData("XXX", 3)]
    public void The_result_of_a_faulty_node_is_discarded_with_its_earlier_work(string turns, int kept)
    {
        TakeTurns(turns);
        Finish(Join('x'));
        Assert.Empty(Quarantine('x').Results);
        AssertSteps(kept);
    }

    [Fact]
    public void Progress_that_a_faulty_node_brings_along_when_it_reconnects_is_discarded()
    {
        TakeTurns("a");
        Join('x', NextStep());
        Assert.Equal(1 + (2 * Step), Chain.Done);
        Quarantine('x');
        AssertSteps(1);
    }

    [Theory]
    [InlineData("ax", "a")]
    [InlineData("xa", "b")]
    public void A_spot_check_draws_from_the_work_that_has_survived(string turns, string checkedNode)
    {
        _dispatcher = new Dispatcher(() => 1, new FirstPiece());
        TakeTurns(turns);
        Quarantine('x');
        Assert.Equal(checkedNode, FinishAndCheck('b').By.Member.Id);
    }

    [Fact]
    public void A_check_that_began_before_a_rollback_accepts_no_result()
    {
        _dispatcher = new Dispatcher(() => 1, new FirstPiece());
        TakeTurns("ax");
        ComputedPiece piece = FinishAndCheck('b');
        Quarantine('x');
        _dispatcher.Arbitrate(piece, new Ruling(IsConfirmed: true, Faulty: [], Reason: ""));
        Assert.Empty(Decide().Results);
    }

    [Fact]
    public void An_unconfirmed_piece_is_discarded_even_if_only_a_later_contributor_is_convicted()
    {
        _dispatcher = new Dispatcher(() => 1, new FirstPiece());
        TakeTurns("a");
        ComputedPiece piece = FinishAndCheck('x');
        _dispatcher.Arbitrate(piece, new Ruling(IsConfirmed: false, Faulty: [new Member { Id = "x" }], Reason: ""));
        Decide();
        AssertSteps(0);
    }

    [Theory]
    [InlineData("x", 0)]
    [InlineData("w", 3)]
    public void Rechecked_progress_is_discarded_only_if_the_reference_has_refuted_its_node(string convicted, int kept)
    {
        _dispatcher = new Dispatcher(() => 1, new FirstPiece());
        TakeTurns("XXX");
        ComputedPiece piece = FinishAndCheck('b');
        _dispatcher.Arbitrate(piece, new Ruling(IsConfirmed: false, Faulty: [new Member { Id = convicted }], Reason: ""));
        Decide();
        AssertSteps(kept);
    }

    private void AssertSteps(int steps)
    {
        (ulong, Digest512) expected = (1 + ((ulong)steps * Step), Digest512.From(RandomCommands.Digest(steps).Span));
        JobRecord logged = _machine.Tables.Jobs.Find(Chain.Id)!.Value;
        ProofPoint last = _machine.Tables.Jobs.Proofs.Read(logged)[^1];
        Assert.Equal(expected, (Chain.Done, Chain.Digest));
        Assert.Equal(expected, (logged.Done, logged.Digest));
        Assert.Equal(expected, (last.Position, last.Digest));
    }

    private void TakeTurns(string nodes)
    {
        foreach (char node in nodes)
        {
            RunnerState runner = Join(char.ToLowerInvariant(node));
            _dispatcher.Advance(runner, [new(NextStep()) { IsRechecked = char.IsUpper(node) }], isFinal: false);
            _dispatcher.Leave(runner);
        }
    }

    private ChainState NextStep() => new()
    {
        Id = Chain.ChainId.ToBytes(),
        Done = Chain.Done + Step,
        Digest = RandomCommands.Digest((int)(Chain.Done / Step) + 1),
    };

    private RunnerState Join(char node, params ChainState[] held)
    {
        var member = new Member { Id = $"{node}", Threads = 1, Lanes = 1, FullRate = 1_000_000, ChainRate = 1_000_000 };
        var runner = new RunnerState(member);
        _dispatcher.Join(runner, held, _ => null);
        Decide();
        return runner;
    }

    private void Finish(RunnerState runner) =>
        _dispatcher.Finish(runner, [new ChainState { Id = Chain.ChainId.ToBytes(), Digest = RandomCommands.Digest(99) }]);

    private ComputedPiece FinishAndCheck(char node)
    {
        RunnerState runner = Join(node);
        Join('w');
        Finish(runner);
        return Assert.Single(_dispatcher.Runners.SelectMany(witness => witness.SpotChecks.Values));
    }

    private Decisions Quarantine(char node)
    {
        _quarantined.Add($"{node}");
        _dispatcher.SetQuarantined(_quarantined.ToHashSet());
        return Decide();
    }

    private Decisions Decide()
    {
        _dispatcher.Jobs.Refill(_machine.Tables);
        Decisions decisions = _dispatcher.Decide(rebalance: false);
        ApplyResult applied = _machine.Apply(new Entry { Commands = { decisions.Commands } });
        applied.Events.ForEach(change => _dispatcher.OnChanged(change, id => _machine.Tables.Jobs.Find(id)));
        return decisions;
    }

    /// <summary>Makes the reservoir sampling keep the first piece that it is offered.</summary>
    private sealed class FirstPiece : Random
    {
        public override int Next(int maxValue) => maxValue - 1;

        public override long NextInt64() => 0;
    }
}
