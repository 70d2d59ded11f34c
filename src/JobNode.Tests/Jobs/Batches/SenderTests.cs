using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Batches;

public sealed class SenderTests
{
    private readonly JobStateMachine _machine = new();

    [Theory]
    [InlineData(7UL, 0)]
    [InlineData(9UL, 1)]
    [InlineData(0UL, 1)]
    public void Sending_a_source_again_makes_up_for_expired_jobs_only_if_all_were_its_own(ulong otherSource, long expired)
    {
        _machine.Apply(NameClients(), 1);
        Enqueue(id: 1, iterations: 1, otherSource);
        Enqueue(id: 2, iterations: 9, source: 7);
        _machine.Apply(new Command { Expire = new Expire { UnpulledBeforeMs = 2, Max = 9 } }, 2);
        _machine.Tables = JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(_machine.Tables))));
        _machine.Apply(new Command { AddSender = new Sender { BatchKey = Number(1), Client = "ana", SourceKey = 7 } }, 3);
        Assert.Equal(expired, _machine.Tables.ListingsOf(1, "ana").Single().Evicted.Count);
        Assert.Equal(expired, _machine.Tables.ListingsOf(1, client: null).Single().Evicted.Count);
    }

    private void Enqueue(int id, ulong iterations, ulong source)
    {
        var job = new Job
        {
            Id = Number(id),
            Digest = Digest(id),
            Iterations = iterations,
            BatchKey = Number(1),
            ClientName = "ana",
            SourceKey = source,
        };
        _machine.Apply(source == 0 ? new Command { Enqueue = job } : new Command { EnqueueFile = job }, 1);
    }
}
