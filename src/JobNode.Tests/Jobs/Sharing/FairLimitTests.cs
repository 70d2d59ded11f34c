using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Sharing;

/// <summary>No client can use up a limit that others need, and the report names every limit that is reached.</summary>
public sealed class FairLimitTests
{
    private const int MaxJobs = 200_000;
    private const int Quota = MaxJobs / 2;

    private readonly JobStateMachine _machine = new(MaxJobs);
    private int _lastId;
    private long _timeMs = 1;

    public FairLimitTests() => Apply(NameClients());

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [SystemTest]
    public void A_client_that_pulls_all_its_results_leaves_room_for_others(bool hasBatchPerOrder)
    {
        Apply(new Command { UseFairLimits = true });
        while (Enqueue("ana", hasBatchPerOrder ? _lastId + 1 : 0) == Code.Ok)
        {
            if (_lastId % 1_000 == 0)
            {
                Apply(new Command { Pull = new Pull { Key = Number(_lastId), Top = 1_000 } });
            }
        }

        Assert.InRange(_lastId, LegacyRules.MaxBatches + 2, MaxJobs);
        AssertRefuses("One client holds most");
        Assert.Equal(Code.Ok, Enqueue("ben", batch: -1));

        // The advice works, and costs one command no more than a few evictions.
        int jobs = _machine.Tables.Jobs.Count;
        _timeMs += Limits.MinPulledRetentionMs + 1;
        Assert.Equal(Code.Ok, Enqueue("ana", batch: -2));
        Assert.InRange(_machine.Tables.Jobs.Count, jobs - 100, jobs);
        Assert.Empty(Refusals.Of(_machine.Tables, Quota, MaxJobs));
    }

    [Fact]
    public void The_limit_on_batches_ends_with_the_migration()
    {
        while (Enqueue("ana", _lastId + 1) == Code.Ok)
        {
            Assert.InRange(_lastId, 0, LegacyRules.MaxBatches);
        }

        Assert.Equal(Code.TooManyBatches, Enqueue("ana", batch: -1));
        Apply(new Command { UseFairLimits = true });
        Assert.Empty(Refusals.Of(_machine.Tables, Quota, MaxJobs));
        Assert.Equal(Code.Ok, Enqueue("ana", batch: -1));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_paused_batches_of_one_client_block_no_other_pause(bool byOperator)
    {
        Apply(new Command { UseFairLimits = true });
        for (int batch = 1; Pause("ana", batch, byOperator) == Code.Ok; batch++)
        {
            Assert.InRange(batch, 0, Limits.MaxPausesPerClient);
        }

        AssertRefuses("Some new pauses are refused");
        Assert.Equal(
            [Code.Ok, Code.Ok, Code.Ok, Code.Ok],
            (Code[])[Pause("ben", 1, byOperator), Pause("ana", -1, !byOperator), Pause("ana", 0, true), Pause("", 0, true)]);

        Apply(new Command { Resume = new Pause { BatchKey = Number(1), ByOperator = byOperator } });
        Assert.Empty(Refusals.Of(_machine.Tables, Quota, MaxJobs));
        Assert.Equal(Code.Ok, Pause("ana", -2, byOperator));

        // The checksum does not visit the rules.
        long before = GC.GetAllocatedBytesForCurrentThread();
        UInt128 checksum = _machine.Tables.Checksum;
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 10_000);
        using var snapshot = new MemoryStream(QueueFixture.Write(new JobSnapshot(_machine.Tables)));
        Assert.Equal(checksum, JobSnapshot.Read(snapshot).Checksum);
    }

    [Fact]
    public void The_senders_of_one_client_block_no_other_sender()
    {
        for (int batch = 1; Send("ana", batch) == Code.Ok; batch++)
        {
            Assert.InRange(batch, 0, Limits.MaxSendersPerClient);
        }

        AssertRefuses("Some new folders are refused");
        Assert.Equal(Code.Ok, Send("ben", 1));

        Code Send(string client, int batch) =>
            Apply(new Command { AddSender = new Sender { BatchKey = Number(batch), Client = client } });
    }

    [Fact]
    public void The_limits_on_clients_and_on_their_jobs_are_reported()
    {
        Enqueue("ana", batch: 0);
        Assert.Contains("for 1 client at the limit", Assert.Single(Refusals.Of(_machine.Tables, 1)), StringComparison.Ordinal);
        while (Enqueue($"client{_lastId}", batch: 0) == Code.Ok)
        {
            Assert.InRange(_lastId, 0, Limits.MaxClients);
        }

        AssertRefuses("New clients are refused");
    }

    private void AssertRefuses(string start) =>
        Assert.StartsWith(start, Assert.Single(Refusals.Of(_machine.Tables, Quota, MaxJobs)), StringComparison.Ordinal);

    private Code Pause(string client, int batch, bool byOperator) =>
        Apply(new Command { Pause = new Pause { ClientName = client, BatchKey = Number(batch), ByOperator = byOperator } });

    private Code Enqueue(string client, int batch) => Apply(new Command
    {
        Enqueue = new Job
        {
            Id = Number(++_lastId),
            Digest = Digest(0),
            Iterations = 1,
            ClientName = client,
            ClientJobsMax = Quota,
            BatchKey = Number(batch),
        },
    });

    private Code Apply(Command command) => _machine.Apply(command, _timeMs).Code;
}
