using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Protocol;

namespace JobNode.Tests.Jobs.Legacy;

/// <summary>A 0.8.2 node proposes a single command per pull and returns its outcome to the client.</summary>
public sealed class PullAgeTests
{
    private readonly JobStateMachine _machine = new();

    [Fact]
    public void A_legacy_client_can_poll_with_one_key_and_a_stale_request_takes_nothing()
    {
        Assert.Empty(Pull(openMs: 0, atMs: 1_000).Jobs);
        JobStateMachineTests.Fill(_machine, 1, iterations: 1);

        Assert.Equal(new Outcome { IsOver = true }, Pull(openMs: 500, atMs: 1_200));
        Assert.Single(Pull(openMs: 100, atMs: 1_200).Jobs);
        Assert.Single(Pull(openMs: 900, atMs: 1_300).Jobs);
    }

    private Outcome Pull(uint openMs, long atMs)
    {
        var command = new Command { Pull = new Pull { Key = RandomCommands.Number(1), Top = 1, OpenMs = openMs } };
        return new PullPreview(_machine.Tables, atMs).ShortCircuit(command) ?? _machine.Apply(command, atMs);
    }
}
