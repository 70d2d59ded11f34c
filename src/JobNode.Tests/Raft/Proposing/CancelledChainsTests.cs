using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Proposing;
using JobNode.Tests.Jobs;
using Microsoft.Extensions.Time.Testing;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft.Proposing;

public sealed class CancelledChainsTests
{
    private static readonly Command Cancel = new() { Cancel = Number(1) };

    private readonly JobStateMachine _machine = new();

    private JobTables Tables => _machine.Tables;

    private JobRecord Only => Assert.Single(QueueFixture.ListAll(Tables));

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_file_that_is_sent_again_takes_over_the_proof_of_its_cancelled_job(bool isInBulk)
    {
        Log([Send(1), Checkpoint(30), Checkpoint(60), Cancel]);
        ProofPoint[] proof = [.. Tables.Jobs.Proofs.Read(Only).Select(point => point with { Job = 2 })];
        Command again = isInBulk ? LogProtocol.ToEnqueue(FileJobsOf(Send(2).EnqueueFile)) : Send(2);

        Assert.Equal(LogProtocol.CancelledChains, Log([again]));

        Assert.Equal((2, JobState.Pending, 60UL), ((int)Only.Id, Only.State, Only.Done));
        Assert.Equal(proof, Tables.Jobs.Proofs.Read(Only));
        Assert.Equal(3, Tables.Jobs.Proofs.Points.Count);
        Assert.False(again.NewJobSettings!.Continues);
        Assert.Equal("0.30", LogProtocol.VersionOf(LogProtocol.RequiredBy(Tables)).ToString());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void It_does_so_even_if_the_same_entry_cancels_that_job(bool isByFilter)
    {
        Log([Send(1), Checkpoint(60)]);
        Log([isByFilter ? new Command { Change = new Change { Jobs = { Number(1) } } } : Cancel, Send(2)]);
        Assert.Equal((2, 60UL), ((int)Only.Id, Only.Done));
    }

    [Theory]
    [InlineData(false, 60, LogProtocol.Current)]
    [InlineData(true, 1, LogProtocol.Current)]
    [InlineData(true, 60, LogProtocol.CancelledChains - 1)]
    public void Without_a_proof_a_checkpoint_or_new_voters_it_starts_from_zero(bool hasProof, ulong done, uint protocol)
    {
        Log([Send(1, hasProof), Checkpoint(done), Cancel]);
        Assert.Equal(0U, Log([Send(2, hasProof)], protocol));
        Assert.Equal((2, 1UL), ((int)Only.Id, Only.Done));
    }

    [Fact]
    public void Repeating_a_chain_that_still_runs_needs_no_new_protocol()
    {
        Log([Send(1), Checkpoint(60)]);
        Assert.Equal(0U, Log([new Command { Cancel = Number(7) }, Send(2)]));
    }

    [Fact]
    public void A_full_queue_neither_evicts_a_chain_for_its_own_continuation_nor_refuses_that()
    {
        Log([Send(1), Checkpoint(60), Cancel]);
        var time = new FakeTimeProvider();
        var admission = new AdmissionControl(
            new EarlyEviction(new SimulatedVoter(time, []).Clock),
            new EvictionGrace(time),
            () => LogProtocol.Current,
            ownRoom: Tables.Footprint.Bytes);

        Assert.Null(admission.MakeRoom(Tables, [Send(2)]));
        Assert.Single(admission.Admit(Tables, [Send(2)]).Logged);
    }

    private static Command Send(int id, bool hasProof = true) => LogProtocol.ToEnqueue(
        new Job { Id = Number(id), Key = Number(9), Digest = Digest(0), Iterations = 99, HasProof = hasProof, SourceKey = 1 });

    private static Command Checkpoint(ulong done) =>
        new() { Checkpoint = new ChainState { Id = Number(1), Digest = Digest((int)done), Done = done } };

    /// <returns>The protocol that the entry names.</returns>
    private uint Log(Command[] commands, uint protocol = LogProtocol.Current)
    {
        var entry = new Entry { TimeMs = 1, Commands = { commands } };
        CommandPreparer.Prepare(Tables, entry, protocol);
        _machine.Apply(entry);
        return entry.Commands.Max(command => command.Protocol);
    }
}
