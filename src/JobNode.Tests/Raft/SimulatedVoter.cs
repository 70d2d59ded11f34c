using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Raft;

/// <summary>A voter's state machine and clocks. Its log is a list shared with the other voters.</summary>
internal sealed class SimulatedVoter
{
    private readonly List<Entry> _log;
    private JobStateMachine _machine = new();
    private int _applied;

    public SimulatedVoter(FakeTimeProvider real, List<Entry> log)
    {
        _log = log;
        Wall = new JumpingClock(real);
        Clock = new EntryClock(new DebouncedClock(Wall));
    }

    public JumpingClock Wall { get; }

    public EntryClock Clock { get; private set; }

    public JobTables Tables => _machine.Tables;

    public void Restart() => (_machine, _applied, Clock) = (new(), 0, new EntryClock(new DebouncedClock(Wall)));

    /// <returns>The outcome of the last applied command, or null if there was nothing to apply.</returns>
    public Outcome? CatchUp()
    {
        Outcome? last = null;
        for (; _applied < _log.Count; _applied++)
        {
            last = _machine.Apply(_log[_applied]).Outcomes[^1];
            Clock.OnApplied(Tables.LastTimeMs);
        }

        return last;
    }

    /// <summary>Commits a command as the leader.</summary>
    public Outcome Propose(Command command, TimeSpan commitLatency = default)
    {
        CatchUp();
        var entry = new Entry { Commands = { command } };
        Clock.Stamp(entry, Tables);
        _log.Add(entry);
        Wall.Advance(commitLatency);
        return CatchUp()!;
    }
}
