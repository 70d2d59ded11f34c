using JobNode.Chaos.Checking;

namespace JobNode.Tests.Histories;

/// <summary>Short histories, each with and without an anomaly.</summary>
public sealed class HistoryCheckerTests
{
    private static readonly (double From, double To)[] s_alwaysQuiet = [(0, double.PositiveInfinity)];

    [Fact]
    public void An_empty_response_is_an_anomaly_if_a_result_was_available_throughout_the_request()
    {
        Assert.Single(new HistoryChecker([Send("a", 0, 1), Pull("k", 2, 3)]).FindSkipped());
        Assert.Empty(new HistoryChecker([Send("a", 0, 2.5), Pull("k", 2, 3)]).FindSkipped());
    }

    [Fact]
    public void An_empty_response_is_valid_if_another_consumer_may_have_held_the_result()
    {
        ClientOp sent = Send("a", 0, 1);
        ClientOp empty = Pull("k", 4, 5);
        Assert.Empty(new HistoryChecker([sent, Pull("other", 4.5, 9, "a"), empty]).FindSkipped());
        Assert.Empty(new HistoryChecker([sent, Pull("other", 2, double.PositiveInfinity), empty]).FindSkipped());
        Assert.Empty(new HistoryChecker([sent, Lease("other", 2, 3, "a"), empty]).FindSkipped());
        Assert.Single(new HistoryChecker([sent, Lease("other", 2, 3, "a"), Pull("k", 14, 15)]).FindSkipped());
    }

    [Fact]
    public void A_result_that_was_handed_back_is_available_after_its_delay_and_not_before()
    {
        ClientOp[] leased = [Send("a", 0, 1), Lease("k", 2, 3, "a")];
        Assert.Empty(new HistoryChecker([.. leased, Nack(delay: null), Pull("next", 4, 4.5, "a")]).FindDuplicates());
        Assert.Single(new HistoryChecker([.. leased, Nack(delay: null), Pull("next", 4, 4.5)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. leased, Nack(delay: 30), Pull("next", 20, 21, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([.. leased, Nack(delay: 30), Pull("next", 20, 21)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. leased, Nack(delay: 30), Pull("next", 40, 41)]).FindSkipped());

        ClientOp unanswered = Nack(delay: 30) with { End = double.PositiveInfinity };
        Assert.Empty(new HistoryChecker([.. leased, unanswered, Pull("next", 20, 21, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([.. leased, unanswered, Pull("next", 20, 21)]).FindSkipped());
    }

    [Theory]
    [InlineData(null, "a", "b", 1)]
    [InlineData(0.0, "b", "a", 2)]
    public void Only_a_failure_costs_a_result_its_place_and_a_delivery(double? delay, string first, string second, int count)
    {
        ClientOp[] ops = [Send("a", 0, 0.5), Send("b", 1, 1.5), Lease("k", 2, 3, "a") with { Counts = [1] }, Nack(delay)];
        Assert.Empty(new HistoryChecker([.. ops, Pull("next", 6, 7, first, second)]).FindOutOfOrder());
        Assert.Single(new HistoryChecker([.. ops, Pull("next", 6, 7, second, first)]).FindOutOfOrder());
        Assert.Empty(new HistoryChecker([.. ops, Lease("next", 6, 7, "a") with { Counts = [count] }]).FindMiscounted());
        Assert.Single(new HistoryChecker([.. ops, Lease("next", 6, 7, "a") with { Counts = [3 - count] }]).FindMiscounted());
    }

    [Fact]
    public void An_empty_response_may_replay_an_earlier_attempt_with_the_same_key()
    {
        ClientOp lost = Pull("k", 0, double.PositiveInfinity);
        Assert.Empty(new HistoryChecker([lost, Send("a", 1, 2), Pull("k", 3, 4)]).FindSkipped());
        Assert.Single(new HistoryChecker([lost, Send("a", 1, 2), Pull("k", 3, 4), Pull("k", 5, 6)]).FindSkipped());
    }

    [Fact]
    public void A_request_may_have_held_results_itself_if_it_took_longer_than_its_lease()
    {
        ClientOp sent = Send("a", 0, 1);
        ClientOp other = Pull("other", 5, 6);
        Assert.Empty(new HistoryChecker([sent, Lease("k", 2, 13), other]).FindSkipped());
        Assert.Equal(2, new HistoryChecker([sent, Lease("k", 2, 11), other]).FindSkipped().Count());
    }

    [Fact]
    public void An_empty_batch_says_nothing_about_others()
    {
        ClientOp sent = Send("a", 0, 1) with { Batch = "one" };
        Assert.Single(new HistoryChecker([sent, Pull("k", 2, 3) with { Batch = "one" }]).FindSkipped());
        Assert.Empty(new HistoryChecker([sent, Pull("k", 2, 3) with { Batch = "two" }]).FindSkipped());
    }

    [Fact]
    public void A_result_whose_lease_has_expired_comes_before_newer_ones()
    {
        ClientOp[] ops = [Send("old", 0, 1), Lease("dead", 2, 3, "old"), Send("new", 4, 5), Send("newer", 6, 7)];
        ClientOp pull = Pull("k", 20, 21, "new") with { Top = 1 };
        Assert.Single(new HistoryChecker([.. ops, pull]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. ops, pull with { Jobs = ["old"] }]).FindSkipped());
        Assert.Single(new HistoryChecker([.. ops, pull with { Jobs = ["new", "old"], Top = 2 }]).FindOutOfOrder());
        Assert.Empty(new HistoryChecker([.. ops, pull with { Jobs = ["old", "new"], Top = 2 }]).FindOutOfOrder());
        Assert.Empty(new HistoryChecker([.. ops, pull with { Jobs = ["new", "old"], Top = 2, Batch = "b" }]).FindOutOfOrder());
    }

    [Fact]
    public void Two_consumers_never_hold_the_same_result()
    {
        ClientOp first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryChecker([first, Lease("two", 4, 5, "a")]).FindDuplicates());
        Assert.Single(new HistoryChecker([first, Pull("two", 4, 5, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, Lease("one", 4, 5, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, Lease("two", 11, 13, "a")]).FindDuplicates());
    }

    [Fact]
    public void A_lease_lasts_at_least_its_duration_across_leader_changes()
    {
        ClientOp first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryChecker([first, Lease("two", 11, 11.9, "a")], [(4, 5)]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, Lease("two", 11, 12, "a")], [(4, 5)]).FindDuplicates());
    }

    [Fact]
    public void A_new_leader_may_restart_a_lease_but_not_extend_it_further()
    {
        ClientOp[] ops = [Send("a", 0, 1), Lease("dead", 2, 3, "a")];
        Assert.Single(new HistoryChecker([.. ops, Pull("k", 29, 30)]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. ops, Pull("k", 29, 30)], [(5, 20)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. ops, Pull("k", 32, 33)], [(5, 20)]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. ops, Pull("k", 32, 33)], [(5, 20), (25, 26)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. ops, Pull("k", 15, 16)], [(0, 1)]).FindSkipped());
    }

    [Fact]
    public void No_leader_renews_a_lease_whose_expiry_is_in_the_log()
    {
        ClientOp[] ops = [Send("a", 0, 1), Lease("dead", 2, 3, "a"), Pull("k", 22, 23)];
        ClientOp logged = Pull("other", 15, 16, "b") with { Batch = "other" };
        Assert.Empty(new HistoryChecker(ops, [(20, 21)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. ops, logged], [(20, 21)]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. ops, logged with { Begin = 12 }], [(20, 21)]).FindSkipped());
    }

    [Fact]
    public void An_election_does_not_excuse_skipping_an_unleased_result() =>
        Assert.Single(new HistoryChecker([Send("a", 0, 1), Pull("k", 4, 5)], [(2, 6)]).FindSkipped());

    [Fact]
    public void A_plain_key_must_poll_again_after_an_empty_response_but_a_once_key_need_not()
    {
        Assert.Single(new HistoryChecker([Pull("k", 0, 1), Send("a", 2, 3), Pull("k", 4, 5)]).FindSkipped());
        Assert.Empty(new HistoryChecker([Pull("once:k", 0, 1), Send("a", 2, 3), Pull("once:k", 4, 5)]).FindSkipped());
        Assert.Single(new HistoryChecker([Send("a", 2, 3), Pull("once:k", 4, 5)]).FindSkipped());
    }

    [Fact]
    public void An_aborted_request_excuses_an_empty_poll_only_briefly()
    {
        ClientOp[] ops = [Pull("k", 0, double.PositiveInfinity), Send("a", 1, 2), Pull("k", 3, 4)];
        Assert.Empty(new HistoryChecker([.. ops, Pull("k", 4.1, 5)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. ops, Pull("k", 4.6, 5)]).FindSkipped());
    }

    [Fact]
    public void A_late_duplicate_may_hold_results_only_under_a_lease()
    {
        ClientOp sent = Send("a", 0, 1);
        ClientOp late = Lease("once:late", 2, 3) with { IsLateDuplicate = true };
        Assert.Empty(new HistoryChecker([sent, late, Pull("k", 4, 5)]).FindSkipped());
        Assert.Single(new HistoryChecker([sent, late, Pull("k", 20, 21)]).FindSkipped());
        Assert.Single(new HistoryChecker([sent, late with { Lease = double.PositiveInfinity }, Pull("k", 4, 5)]).FindSkipped());
    }

    [Fact]
    public void A_confirmed_acknowledgment_is_permanent()
    {
        ClientOp confirmed = new(OpKind.Acknowledge, 4, 5) { Key = "ack", Jobs = ["a"] };
        ClientOp first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryChecker([first, confirmed, Lease("two", 1_000, 1_001, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, confirmed with { End = double.PositiveInfinity }, Lease("two", 20, 21, "a")])
            .FindDuplicates());
    }

    [Fact]
    public void A_long_poll_returns_a_result_within_a_second_unless_another_one_takes_it()
    {
        ClientOp sent = Send("a", 5, 6);
        ClientOp stalled = Pull("k", 0, 10) with { Wait = 10 };
        Assert.Single(new HistoryChecker([sent, stalled]).FindStalled(s_alwaysQuiet));
        Assert.Single(new HistoryChecker([sent, stalled with { Jobs = ["a"] }]).FindStalled(s_alwaysQuiet));
        Assert.Empty(new HistoryChecker([sent, stalled with { Jobs = ["a"], End = 6.9 }]).FindStalled(s_alwaysQuiet));
        Assert.Empty(new HistoryChecker([sent, stalled, Pull("other", 6.5, 7, "a")]).FindStalled(s_alwaysQuiet));
        Assert.Empty(new HistoryChecker([sent, stalled]).FindStalled([(0, 6.5), (9.5, 20)]));
    }

    /// <summary>
    /// The backlog is always 1,000 results, and every tenth consumer dies. A quadratic checker would take minutes.
    /// </summary>
    [Fact]
    public void A_long_history_is_checked_quickly()
    {
        var ops = new List<ClientOp>();
        for (int i = 0; i < 50_000; i++)
        {
            ops.Add(Send($"{i}", i, i + 1));
            ops.Add(Lease($"lease {i}", i + 1_000, i + 1_001, $"{i}") with { Top = 1 });
            ops.Add(i % 10 == 0
                ? Lease($"again {i}", i + 1_020, i + 1_021, $"{i}") with { Top = 1 }
                : new ClientOp(OpKind.Acknowledge, i + 1_002, i + 1_003) { Key = $"ack {i}", Jobs = [$"{i}"] });
        }

        var checker = new HistoryChecker(ops);
        Assert.Empty(checker.FindDuplicates());
        Assert.Empty(checker.FindOutOfOrder());
    }

    /// <summary>Enqueues a job with one iteration, which completes immediately.</summary>
    private static ClientOp Nack(double? delay) => new(OpKind.Nack, 3.1, 3.2) { Key = "k", Jobs = ["a"], Delay = delay };

    private static ClientOp Send(string job, double begin, double end) =>
        new(OpKind.Enqueue, begin, end) { Jobs = [job], HasResult = true };

    private static ClientOp Pull(string key, double begin, double end, params string[] jobs) =>
        new(OpKind.Pull, begin, end) { Key = key, Jobs = jobs };

    private static ClientOp Lease(string key, double begin, double end, params string[] jobs) =>
        Pull(key, begin, end, jobs) with { Lease = 10 };
}
