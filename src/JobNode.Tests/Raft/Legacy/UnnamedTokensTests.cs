using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Legacy;
using JobNode.Settings;
using JobNode.Settings.Legacy;
using JobNode.Tests.Jobs;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft.Legacy;

public sealed class UnnamedTokensTests
{
    private const string OldName = "the token in line 2";

    private static readonly TokenFile.Token Token = new("ana-0123456789abcdef", ["enqueue"], Label: "");
    private static readonly uint Bucket = (uint)LegacyBuckets.Of(Token);

    private readonly JobStateMachine _machine = new();
    private readonly UnnamedTokens _tokens = new(() => [new("other-0123456789abcdef", ["enqueue"], Label: ""), Token]);

    private JobTables Tables => _machine.Tables;

    [Theory]
    [InlineData(0, false)]
    [InlineData(7, false)]
    [InlineData(0, true)]
    public void The_migration_keeps_the_pause_and_the_jobs_of_a_token_without_a_name(int batch, bool hasUsedNewerNode)
    {
        EnqueueAndPause(batch);
        Enqueue(2, hasUsedNewerNode ? Token.Name : "the token in line 3", batch);

        Apply(_tokens.NameClients(Tables.Clients.Buckets!, Tables.LegacyRules.PausesOfBuckets));

        Assert.True(Enqueue(3, Token.Name, batch).IsPaused);
        Assert.Equal(batch == 0, Enqueue(4, Token.Name, batch: 8).IsPaused);
        Assert.Equal(Token.Name, Assert.Single(Tables.Clients.All).Name);
        Assert.Equal($"of client {Token.Name}", Assert.Single(Tables.Pauses.All).Name);
    }

    [Fact]
    public void A_pause_that_an_earlier_migration_left_behind_applies_again()
    {
        EnqueueAndPause(batch: 0);
        Apply([Tables.Clients.Buckets!.ToCommand()]);

        Apply(_tokens.RepairPauses(Tables));

        Assert.True(Enqueue(2, Token.Name, batch: 0).IsPaused);
        Assert.Equal(Token.Name, Assert.Single(Tables.Pauses.All).ClientName);
    }

    [Fact]
    public void A_revoked_token_keeps_its_old_name()
    {
        EnqueueAndPause(batch: 0);
        Apply(new UnnamedTokens(() => []).NameClients(Tables.Clients.Buckets!, Tables.LegacyRules.PausesOfBuckets));
        Assert.Equal((OldName, OldName), (Assert.Single(Tables.Clients.All).Name, Assert.Single(Tables.Pauses.All).ClientName));
    }

    private void EnqueueAndPause(int batch)
    {
        Enqueue(1, OldName, batch);
        Apply([new Command { Pause = new Pause { Client = Bucket, BatchKey = Number(batch), Name = $"of client {OldName}" } }]);
    }

    private JobRecord Enqueue(int id, string client, int batch)
    {
        var job = new Job { Id = Number(id), Digest = Digest(0), Iterations = 9, BatchKey = Number(batch) };
        Apply([new Command { Enqueue = new Job(job) { Client = Bucket, ClientName = client } }]);
        return Tables.Jobs.Find(new JobId((UInt128)id))!.Value;
    }

    private void Apply(List<Command> commands) => commands.ForEach(command => _machine.Apply(command, 1));
}
