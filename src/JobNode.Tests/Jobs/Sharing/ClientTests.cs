using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Sharing;

public sealed class ClientTests
{
    private readonly JobStateMachine _machine = new();
    private int _lastId;

    private JobTables Tables => _machine.Tables;

    [Fact]
    public void Named_clients_have_separate_quotas_and_pauses_although_they_share_a_bucket()
    {
        NameClients();
        Apply(new Command { Pause = new Pause { Client = 7, ClientName = "production" } });
        Assert.Equal(Code.Ok, Enqueue("production", quota: 1).Code);
        Assert.Equal(Code.ClientFull, Enqueue("production", quota: 1).Code);
        Assert.Equal(Code.Ok, Enqueue("dev", quota: 1).Code);
        Assert.Equal([("production", 1), ("dev", 0)], Tables.Clients.All.Select(client => (client.Name, client.Paused)));
    }

    [Fact]
    public void The_migration_names_buckets_with_jobs_and_keeps_the_jobs_of_a_shared_one_together()
    {
        Enqueue("gone", bucket: 1);
        Apply(new Command { Cancel = Number(1) });
        ExpireAll();
        Enqueue("production");
        Apply(new Command { Pause = new Pause { Client = 7 } });
        Enqueue("dev");
        Enqueue("2001:db8::1", bucket: 9);
        Enqueue("2001:db8::2", bucket: 9);
        Enqueue("the token in line 1", bucket: 10);
        Enqueue("the token in line 1", bucket: 11);
        Enqueue("", bucket: 12);

        NameClients();

        string[] names = ["dev or production", "2001:db8::/64", "the token in line 1", "the token in line 1 (11)", ""];
        Assert.Equal(names, Tables.Clients.All.Select(client => client.Name));
        Assert.Equal(names, Restore().Clients.All.Select(client => client.Name));
        Assert.Equal("production", Assert.Single(Tables.Pauses.All).ClientName);
    }

    /// <summary>Names were not part of the digest, so nothing ensured that the voters agree on them.</summary>
    [Fact]
    public void Voters_that_knew_different_names_agree_after_the_migration()
    {
        var other = new JobStateMachine();
        other.Apply(new Command { Enqueue = new Job { Id = Number(1), Digest = Digest(0), Iterations = 9, Client = 7 } }, 1);
        Enqueue("ana");
        other.Apply(NameClients(), 1);
        Assert.Equal(Tables.Checksum, other.Tables.Checksum);
    }

    [Fact]
    public void The_limit_refuses_only_new_clients_until_one_is_forgotten()
    {
        NameClients();
        for (int client = 0; client < Limits.MaxClients; client++)
        {
            Enqueue($"client {client}");
        }

        Assert.Equal(new Outcome { Code = Code.QueueFull, TooManyClients = true }, Enqueue("one more"));
        Assert.Equal(Code.Ok, Enqueue("client 59999").Code);
        Apply(new Command { Cancel = Number(5) });
        ExpireAll();
        Assert.Null(Tables.Clients.Find("client 4"));

        _machine.Tables = Restore();
        Assert.Equal(Code.Ok, Enqueue("one more").Code);
        Assert.Equal(4, Tables.Clients.Find("one more")!.Number);
        Assert.Equal(2, new JobPages(Tables, new JobFilter(Clients: [59_999])).Read(10, default).Jobs.Count);
    }

    [Fact]
    public void A_client_pulls_its_own_results_without_scanning_those_of_others()
    {
        NameClients();
        Enqueue("ana", iterations: 1);
        for (int i = 0; i < 5_000; i++)
        {
            Enqueue("ben", iterations: 1);
        }

        Enqueue("ana", iterations: 1);
        long before = ScanSteps();
        var pull = new Pull { Key = Number(1), Top = 10, Owner = new Owner { Name = "ana" } };
        Outcome outcome = Apply(new Command { Pull = pull });
        Assert.Equal([Number(1), Number(5_002)], outcome.Jobs.Select(job => job.Id));
        Assert.InRange(ScanSteps() - before, 0, 20);

        long ScanSteps() => Tables.Queues.Completed.ScanSteps + Tables.Clients.All.Sum(client => client.Results.Queue.ScanSteps);
    }

    [Fact]
    public void A_cancelled_job_names_who_cancelled_it_also_after_a_restore()
    {
        string[] callers = ["ana", "ana", "", "ben"];
        foreach (string caller in callers)
        {
            Enqueue("ana");
            Apply(new Command { Cancel = Number(_lastId), Caller = caller });
        }

        Cancellations restored = Restore().Queues.Cancellations;
        Assert.Equal(callers, Enumerable.Range(0, 4).Select(sequence => restored.CallerOf((ulong)sequence) ?? ""));
    }

    [Theory]
    [InlineData("muller", "Müller.txt", true)]
    [InlineData("muller", "Mu\u0308ller.txt", true)]
    [InlineData("MÜLLER", "mu\u0308ller.txt", true)]
    [InlineData("lodz", "Łódź", true)]
    [InlineData("viet", "Việt", true)]
    [InlineData("müller", "Muller.txt", false)]
    [InlineData("miller", "Müller.txt", false)]
    public void A_search_without_accents_finds_names_with_them(string text, string name, bool isMatch) =>
        Assert.Equal(isMatch, new JobSearch(text).MatchesName(name.ToCharArray()));

    private Command NameClients()
    {
        Command command = Tables.Clients.Buckets!.ToCommand();
        Apply(command);
        return command;
    }

    private Outcome Enqueue(string client, uint bucket = 7, uint quota = 0, ulong iterations = 9) => Apply(new Command
    {
        Enqueue = new Job
        {
            Id = Number(++_lastId),
            Digest = Digest(0),
            Iterations = iterations,
            Client = bucket,
            ClientName = client,
            ClientJobsMax = quota,
        },
    });

    private void ExpireAll() => Apply(new Command { Expire = new Expire { FinishedBeforeMs = 2, Max = 100 } });

    private Outcome Apply(Command command) => _machine.Apply(command, 1);

    private JobTables Restore() => JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(Tables))));
}
