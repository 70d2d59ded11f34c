using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Forwarding;

public sealed class ComputeOnlyCommandsTests
{
    /// <summary>What workers have proposed since 0.26, the first version with compute-only certificates, beside their probe.
    /// </summary>
    private static readonly string[] OfWorkers =
    [
        "enqueue", "enqueue_with_proof", "enqueue_with_hash", "enqueue_file", "enqueue_files", "cancel", "pull", "lease",
        "acknowledgement", "nack", "nack_ahead", "quarantine",
    ];

    [Fact]
    public void Of_all_kinds_only_those_of_a_workers_own_routes_are_allowed()
    {
        RandomCommands[] sources =
        [
            new(1), new(2) { IsMostlyNacks = true }, new(3) { HasSecretAndLongJobs = true }, new(4) { IsMostlyChains = true },
        ];
        ILookup<int, Command> byKind = Enumerable.Range(0, 5_000).Select(i => sources[i % sources.Length].Next())
            .Append(sources[0].NextConfigChange())
            .ToLookup(command => (int)command.KindCase);

        Assert.All(Command.Descriptor.Oneofs[0].Fields, kind =>
            Assert.Equal([OfWorkers.Contains(kind.Name)], byKind[kind.FieldNumber].Select(Allows).Distinct()));
        Assert.True(Allows(new Command { Release = "probe" }));
        Assert.True(Allows(new Command { Cancel = new JobId(0).ToBytes() }));
        Assert.False(Allows(new Command()));
    }

    [Theory]
    [InlineData("0123456789abcdef", true)]
    [InlineData("", false)]
    [InlineData("..", false)]
    [InlineData("a'; reboot '", false)]
    public void Only_what_could_be_a_nodes_ID_is_quarantined(string node, bool isAllowed) =>
        Assert.Equal(isAllowed, Allows(new Command { Quarantine = new Quarantine { Node = node } }));

    [Fact]
    public void A_command_that_an_older_voter_would_halt_at_is_refused()
    {
        var nack = new Nack { Key = Number(1), Jobs = { Number(2) } };

        Assert.True(ComputeOnlyCommands.Allows(new Command { NackAhead = nack }, LogProtocol.Oldest));
        Assert.False(ComputeOnlyCommands.Allows(new Command { Nack = nack, Protocol = LogProtocol.Current }, LogProtocol.Oldest));
        Assert.True(ComputeOnlyCommands.Allows(new Command { Cancel = Number(1), IsConfined = true }, protocol: 0));
    }

    [Theory]
    [Seeds(10, quick: 4)]
    public void A_spoiled_command_that_is_allowed_can_be_applied_and_restored(int seed)
    {
        var random = new Random(seed);
        var commands = new RandomCommands(seed)
        {
            IsMostlyNacks = seed % 4 == 0,
            IsMostlyRuns = seed % 4 == 1,
            HasSecretAndLongJobs = seed % 4 == 2,
        };
        var machine = new JobStateMachine();
        machine.Apply(RandomCommands.NameClients(), commands.NextTimeMs());
        for (int step = 1; step <= 2_000; step++)
        {
            Command command = commands.Next();
            if (Allows(command))
            {
                Command spoiled = command.Clone();
                OddFields.Spoil(spoiled, random);
                command = Allows(spoiled) ? spoiled : command;
            }

            var entry = new Entry { TimeMs = commands.NextTimeMs(), Commands = { command } };
            CommandPreparer.Prepare(machine.Tables, entry, LogProtocol.Current);
            machine.Apply(entry);
            if (step % 100 == 0)
            {
                using var snapshot = new MemoryStream(QueueFixture.Write(new JobSnapshot(machine.Tables)));
                Assert.Equal(machine.Tables.Checksum, JobSnapshot.Read(snapshot).Checksum);
            }
        }
    }

    private static bool Allows(Command command) => ComputeOnlyCommands.Allows(command, LogProtocol.Current);
}
