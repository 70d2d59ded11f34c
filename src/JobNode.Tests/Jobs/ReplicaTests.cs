using System.Globalization;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs;

/// <summary>
/// The digest covers only what later commands depend on, so these tests compare what the API reads. They try many short logs;
/// <see cref="Api.RestoredAnswerTests"/> compares the responses themselves.
/// </summary>
public sealed class ReplicaTests
{
    [Fact]
    public void Replay_snapshot_and_restore_give_the_same_answers()
    {
        var kinds = new HashSet<Command.KindOneofCase> { Command.KindOneofCase.None };
        for (int seed = 0; seed < 40; seed++)
        {
            var commands = new RandomCommands(seed)
            {
                IsMostlyNacks = seed % 4 == 1,
                HasSecretAndLongJobs = seed % 4 == 2,
                IsMostlyChains = seed % 8 == 3,
            };
            int maxJobs = seed % 3 == 0 ? 30 : 1_000;
            (JobStateMachine replayed, JobStateMachine resumed) = (new(maxJobs), new(maxJobs));
            for (int step = 1; step <= 240; step++)
            {
                (long timeMs, Command command) =
                    (commands.NextTimeMs(), step % 12 == 0 ? commands.NextConfigChange() : commands.Next());
                kinds.Add(command.KindCase);
                Assert.Equal(replayed.Apply(command, timeMs), resumed.Apply(command, timeMs));
                if (step % 60 == 0)
                {
                    string[] expected = [.. Answers(replayed.Tables)];
                    AssertSame(expected, resumed.Tables, $"seed {seed}, step {step}");

                    // A snapshot of a restored state must lose nothing either.
                    resumed.Tables = Restore(Restore(resumed.Tables));
                    AssertSame(expected, resumed.Tables, $"seed {seed}, step {step}, restored");
                }
            }
        }

        Assert.Empty(Enum.GetValues<Command.KindOneofCase>().Except(kinds));
    }

    /// <summary>Written by 0.8.2, which stored the fields of a newer leader's Pause command without hashing them.</summary>
    [Fact]
    public void The_snapshot_of_an_older_voter_opens_after_a_newer_leader_has_paused_a_batch()
    {
        byte[] old = Convert.FromBase64String(
            "XAj2uNKYqzQwAUIQFcqBlcBTVrvSZiMeNXalekoFCI8DGAFQAVgBag0IJxIJMTI3LjAuMC4xggEkEhAybbLJ8fOyIHciDiPSihGTGg5pbiBiYXRj"
            + "aCBuaWdodCgBawoQAaKzFIFAdGG5bDKYhqMMvhJApKvURIxJVi2CgRXROh/M6pJ/UrTVRZKX+LQ+QtqJI4vBNibkPcs43bCCSIkn7JBPtCBXRDmD"
            + "6IWFF51QVRr+YhgBIICglKWNHTgBQOKC0pirNGAnsAEBGwoQMm2yyfHzsiB3Ig4j0ooRkxIFbmlnaHQgASQKEAGisxSBQHRhuWwymIajDL4aEDJt"
            + "ssnx87IgdyIOI9KKEZM=");
        Assert.False(Assert.Single(JobSnapshot.Read(new MemoryStream(old)).Pauses.All).ByOperator);
    }

    [Fact]
    public void Taking_a_snapshot_visits_no_batch()
    {
        var machine = new JobStateMachine();
        machine.Apply(NameClients(), 1);
        for (int id = 1; id <= 5_000; id++)
        {
            var job = new Job { Id = Number(id), Digest = Digest(0), Iterations = 1, BatchKey = Number(id), SourceKey = 1 };
            machine.Apply(new Command { EnqueueFile = job }, 1);
        }

        new JobSnapshot(machine.Tables).Dispose();
        long before = GC.GetAllocatedBytesForCurrentThread();
        using var snapshot = new JobSnapshot(machine.Tables);
        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, 0, 20_000);
    }

    private static void AssertSame(string[] expected, JobTables tables, string where)
    {
        string[] actual = [.. Answers(tables)];
        if (!expected.SequenceEqual(actual))
        {
            Assert.Fail($"{where}:\n{expected.Zip(actual).FirstOrDefault(pair => pair.First != pair.Second)}");
        }
    }

    private static JobTables Restore(JobTables tables) =>
        JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(tables))));

    private static IEnumerable<string> Answers(JobTables tables)
    {
        var report = new Report();
        report.SetCounts(tables, running: 0, unsavedIterations: 0, quota: 9);
        yield return $"{report} {tables.Queues.Pending.IterationsLeft} {tables.Capacity.Load} "
            + $"{LogProtocol.RequiredBy(tables)} {tables.Checksum}";
        yield return Join(tables.Quarantines.All) + Join(tables.Pauses.All) + tables.Config.Current;
        foreach (JobRecord job in QueueFixture.ListAll(tables))
        {
            yield return $"{Describe(job)} {tables.Labels.Of(job.Id)} {tables.Clients.NameOf(job.ClientNumber)} "
                + $"{Join(tables.Jobs.Proofs.Read(job))} {tables.Deliveries.Leases.DeliveriesOf(job.Id)} "
                + $"{tables.Labels.IsSuperseded(job.Id)} "
                + (job.State == JobState.Cancelled ? tables.Queues.Cancellations.CallerOf(job.Sequence) : "")
                + (tables.Deliveries.FindPull(job) is { } pull
                    ? $"{pull.TimeMs} {pull.Kind} {tables.Deliveries.Pulls.Consumers.NameOf(pull.Consumer)}"
                    : "");
        }

        yield return Join(Enumerable.Range(1, 12).Select(key => tables.Jobs.FindByKey((UInt128)key)?.Id));
        string[] clients = [.. Enumerable.Range(0, 5).Select(number => $"client{number}")];
        foreach (ClientAccount client in clients.SelectMany(tables.Clients.NumbersOf).Select(number => tables.Clients[number]))
        {
            yield return $"{PropertiesOf(client)} {client.Results.Queue.Count} {tables.Batches.CountParts(client.Number)}";
        }

        foreach (string? client in clients.Append(null))
        {
            var filter = new JobFilter(Clients: client is null ? null : tables.Clients.NumbersOf(client));
            yield return Join(QueueFixture.ListAll(tables, filter).Select(job => job.Id));
            yield return Join(tables.ReadBatchKeys(client, first: 0, limit: 9).Keys);
        }

        for (UInt128 key = 0; key < 4; key++)
        {
            yield return tables.Batches.Find(key) is { } batch
                ? $"{tables.Batches.NameOf(key)} {tables.Jobs.LastClientOf(batch)} {Join(batch.Parts.Keys.Order())}"
                : "";
            yield return Join(tables.Senders.Of(key, client: null).Select(sender => $"{sender}").Order(StringComparer.Ordinal));
            var filter = new JobFilter(Batches: key == 0 ? null : [key], IsChronological: true);
            yield return Join(QueueFixture.ListAll(tables, filter).Select(job => job.Id));
            yield return $"{new JobPages(tables, filter with { IsChronological = false }).Read(3, default).Next}";
            foreach (string? client in clients.Append(null))
            {
                yield return Join(tables.ListingsOf(key, client).Select(Describe));
                Owner? owner = client is null ? null : new Owner { Name = client };
                yield return $"{new PullPreview(tables, nowMs: 0).HasResults([key], owner)}";
            }
        }
    }

    private static string Describe(JobRecord job) => $"{job.Id} {job.Hash()}";

    private static string Describe(Listing listing) =>
        $"{PropertiesOf(listing)} {PropertiesOf(listing.All)} {listing.Evicted} {listing.Superseded.Retained} "
        + Join(Enum.GetValues<JobState>().Select(state => listing[state]));

    /// <summary>By reflection, so that a new counter is compared too.</summary>
    private static string PropertiesOf(object item) => Join(item.GetType().GetProperties()
        .Where(property => property.PropertyType.IsPrimitive && property.GetIndexParameters().Length == 0)
        .Select(property => string.Create(CultureInfo.InvariantCulture, $"{property.Name}={property.GetValue(item)}")));

    private static string Join<T>(IEnumerable<T> items) => string.Join(' ', items);
}
