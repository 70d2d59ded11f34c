using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Delivery;

public sealed class ConsumerTests
{
    private readonly JobStateMachine _machine = new();

    [Fact]
    public void Every_result_records_its_consumer()
    {
        Deliver(_machine);
        string[] consumers = NameConsumers(_machine.Tables);
        Assert.Equal(["ana", "ana", "eve", "ben", "unknown", "unknown"], consumers);
        Assert.Equal(consumers, NameConsumers(Restore(_machine.Tables)));
    }

    /// <summary>During a rolling upgrade, older voters ignore the client field.</summary>
    [Fact]
    public void Outcomes_and_the_digest_do_not_depend_on_the_consumer()
    {
        var legacy = new JobStateMachine();
        Assert.Equal(Deliver(legacy, readsClients: false), Deliver(_machine));
        Assert.Equal(legacy.Tables.Checksum, _machine.Tables.Checksum);
        Assert.All(NameConsumers(Restore(legacy.Tables)), name => Assert.Equal("unknown", name));
    }

    [Fact]
    public void A_consumer_is_forgotten_with_its_last_pull()
    {
        Deliver(_machine);
        _machine.Apply(new Command { Expire = new Expire { FinishedBeforeMs = 2_000, Max = 100 } }, 1_000);
        Assert.Equal(["ben"], _machine.Tables.Deliveries.Pulls.Consumers.All.Select(consumer => consumer.Name));
    }

    /// <summary>Delivers six results to several clients, in ID order.</summary>
    private static Outcome[] Deliver(JobStateMachine machine, bool readsClients = true)
    {
        QueueFixture.Fill(machine, 6, iterations: 1);
        var lease = new Pull { Key = Number(2), Top = 2, Client = Client(7, "ben") };
        var acknowledgement = new Acknowledgement { Key = Number(3), Jobs = { Number(3) }, Client = Client(1023, "eve") };
        Command[] commands =
        [
            new() { Pull = new Pull { Key = Number(1), Top = 2, Client = Client(7, "ana") } },
            new() { Lease = new Lease { Pull = lease, DurationMs = 9 } },
            new() { Acknowledgement = acknowledgement },
            new() { Pull = new Pull { Key = Number(4), Top = 1 } },
            new() { Pull = new Pull { Key = Number(5), Top = 1, Client = Client(7, "") } },
        ];
        return [.. commands.Select(command => machine.Apply(command, 1_000))];

        ClientName? Client(uint number, string name) => readsClients ? new() { Client = number, Name = name } : null;
    }

    /// <summary>Returns the name of each result's consumer, in ID order.</summary>
    private static string[] NameConsumers(JobTables tables) =>
    [
        .. Enumerable.Range(1, 6).Select(id =>
            tables.Deliveries.Pulls.Consumers.NameOf(
                tables.Deliveries.FindPull(tables.Jobs.Find(JobId.From(Number(id)))!.Value)!.Value.Consumer) ?? "unknown"),
    ];

    private static JobTables Restore(JobTables tables) =>
        JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(tables))));
}
