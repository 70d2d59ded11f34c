using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Delivery;

public sealed class PullOperationTests
{
    private const int Seeds = 4_000;

    private readonly JobStateMachine _machine = new();
    private int _jobs;

    [Fact]
    public void No_delay_of_any_message_loses_a_result_of_a_once_key_even_behind_a_proxy() =>
        Assert.DoesNotContain(Enumerable.Range(0, Seeds), seed => LosesResults(seed, PullKeyKind.Once, seesDisconnects: false));

    [Fact]
    public void A_reusable_key_loses_no_results_if_its_node_detects_disconnects() =>
        Assert.DoesNotContain(
            Enumerable.Range(0, Seeds), seed => LosesResults(seed, PullKeyKind.Reusable, seesDisconnects: true));

    /// <summary>This is the limitation documented in the manual. It also shows that the random search can find a loss.</summary>
    [Fact]
    public void Behind_a_proxy_a_delayed_duplicate_with_a_reusable_key_looks_like_a_new_poll() =>
        Assert.Contains(Enumerable.Range(0, Seeds), seed => LosesResults(seed, PullKeyKind.Reusable, seesDisconnects: false));

    [Theory]
    [InlineData(0)]
    [InlineData(1_000)]
    public void A_client_can_poll_with_a_reusable_key_until_there_are_results(uint leaseMs)
    {
        Assert.Empty(Request(PullKeyKind.Reusable, leaseMs));
        Assert.Empty(Request(PullKeyKind.Reusable, leaseMs));
        Complete();
        Assert.Equal([1], Request(PullKeyKind.Reusable, leaseMs));
        Complete();
        Assert.Equal([1], Request(PullKeyKind.Reusable, leaseMs));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1_000)]
    public void An_empty_response_to_a_once_key_is_final(uint leaseMs)
    {
        Assert.Empty(Request(PullKeyKind.Once, leaseMs));
        Complete();
        Assert.Empty(Request(PullKeyKind.Once, leaseMs));
        Assert.Empty(Request(PullKeyKind.Once, leaseMs));
    }

    [Fact]
    public void Once_its_lease_has_ended_only_a_reusable_key_takes_results_again()
    {
        Complete();
        Assert.Equal([1], Request(PullKeyKind.Once, leaseMs: 1_000, atMs: 10_000));
        Assert.Equal([1], Request(PullKeyKind.Once, leaseMs: 1_000, atMs: 10_900));
        Assert.Empty(Request(PullKeyKind.Once, leaseMs: 1_000, atMs: 12_000));
        Assert.Empty(Request(PullKeyKind.Once, leaseMs: 1_000, atMs: 12_001));
        for (long atMs = 20_000; atMs < 50_000; atMs += 10_000)
        {
            Assert.Equal([1], Request(PullKeyKind.Reusable, leaseMs: 1_000, atMs));
            Assert.Equal([1], Request(PullKeyKind.Reusable, leaseMs: 1_000, atMs + 500));
        }
    }

    [Fact]
    public void A_long_poll_that_loses_a_race_still_gets_the_next_result()
    {
        var operation = new PullOperation(new Pull { Key = Number(1), Top = 9 }, leaseMs: 0, PullKeyKind.Once);
        Assert.Equal(PullStep.Wait, operation.Handle(_machine.Apply(operation.Next(isLast: false), 1)));
        Complete();
        Assert.Single(_machine.Apply(operation.Next(isLast: false), 1).Jobs);
    }

    /// <summary>
    /// Simulates a client that retries with one key until it gets a response, while results arrive and a competing consumer pulls
    /// them. Any step may be delayed arbitrarily, and a node may resend a command after a leader change.
    /// </summary>
    private static bool LosesResults(int seed, PullKeyKind key, bool seesDisconnects)
    {
        var random = new Random(seed);
        var test = new PullOperationTests();
        JobStateMachine machine = test._machine;
        List<Action> steps = [];
        int attempts = 0;
        int? response = null;
        steps.AddRange([test.Complete, test.Complete, CompetingPull, Retry, Retry]);
        Retry();
        while (steps.Count > 0)
        {
            int next = random.Next(steps.Count);
            Action step = steps[next];
            steps.RemoveAt(next);
            step();
        }

        int slot = machine.Tables.Deliveries.Pulls.Records.Find(1);
        return response != (slot < 0 ? 0 : machine.Tables.Deliveries.Pulls.Records[slot].JobCount);

        void CompetingPull() => machine.Apply(new Command { Pull = new Pull { Key = Number(2), Top = 9 } }, 1);

        void Retry()
        {
            if (response is null)
            {
                int attempt = ++attempts;
                steps.Add(() => Send(new PullOperation(new Pull { Key = Number(1), Top = 9 }, leaseMs: 0, key), attempt));
            }
        }

        void Send(PullOperation operation, int attempt)
        {
            if (seesDisconnects && attempt < attempts)
            {
                return;
            }

            Command command = operation.Next(isLast: random.Next(2) == 0);
            if (random.Next(4) == 0)
            {
                Propose(command.Clone(), _ => { });
                command.Pull.MayForget = false;
            }

            Propose(command, outcome =>
            {
                if (operation.Handle(outcome) != PullStep.Respond)
                {
                    Send(operation, attempt);
                }
                else if (attempt == attempts)
                {
                    response = outcome.Jobs.Count;
                }
            });
        }

        void Propose(Command command, Action<Outcome> handle) => steps.Add(() =>
        {
            Outcome? shortCircuited = new PullPreview(machine.Tables, 1).ShortCircuit(command);
            steps.Add(() =>
            {
                Outcome outcome = shortCircuited ?? machine.Apply(command, 1);
                steps.Add(() => handle(outcome));
            });
        });
    }

    private void Complete() =>
        _machine.Apply(new Command { Enqueue = new Job { Id = Number(++_jobs), Digest = Digest(0), Iterations = 1 } }, 1);

    /// <returns>The IDs of the results.</returns>
    private int[] Request(PullKeyKind key, uint leaseMs, long atMs = 1)
    {
        var operation = new PullOperation(new Pull { Key = Number(1), Top = 9 }, leaseMs, key);
        for (int attempt = 1; ; attempt++)
        {
            Assert.InRange(attempt, 1, 3);
            Command command = operation.Next(isLast: true);
            Outcome outcome = new PullPreview(_machine.Tables, atMs).ShortCircuit(command) ?? _machine.Apply(command, atMs);
            if (operation.Handle(outcome) == PullStep.Respond)
            {
                return [.. outcome.Jobs.Select(job => (int)job.Id.ToUInt128())];
            }
        }
    }
}
