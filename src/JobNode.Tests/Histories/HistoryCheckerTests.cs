using JobNode.Chaos.Checking;

namespace JobNode.Tests.Histories;

/// <summary>Histories of a few calls, each with and without a fault.</summary>
public sealed class HistoryCheckerTests
{
    private static readonly (double From, double To)[] s_alwaysCalm = [(0, double.PositiveInfinity)];

    [Fact]
    public void An_empty_answer_is_wrong_if_a_result_was_there_during_the_whole_call()
    {
        Assert.Single(new HistoryChecker([Send("a", 0, 1), Pull("k", 2, 3)]).FindSkipped());
        Assert.Empty(new HistoryChecker([Send("a", 0, 2.5), Pull("k", 2, 3)]).FindSkipped());
    }

    [Fact]
    public void An_empty_answer_is_right_if_somebody_may_have_had_the_result()
    {
        ClientOp sent = Send("a", 0, 1);
        ClientOp empty = Pull("k", 4, 5);
        Assert.Empty(new HistoryChecker([sent, Pull("other", 4.5, 9, "a"), empty]).FindSkipped());
        Assert.Empty(new HistoryChecker([sent, Pull("other", 2, double.PositiveInfinity), empty]).FindSkipped());
        Assert.Empty(new HistoryChecker([sent, Lease("other", 2, 3, "a"), empty]).FindSkipped());
        Assert.Single(new HistoryChecker([sent, Lease("other", 2, 3, "a"), Pull("k", 14, 15)]).FindSkipped());
    }

    [Fact]
    public void An_empty_answer_may_come_from_an_earlier_call_with_the_same_key()
    {
        ClientOp lost = Pull("k", 0, double.PositiveInfinity);
        Assert.Empty(new HistoryChecker([lost, Send("a", 1, 2), Pull("k", 3, 4)]).FindSkipped());
        Assert.Single(new HistoryChecker([lost, Send("a", 1, 2), Pull("k", 3, 4), Pull("k", 5, 6)]).FindSkipped());
    }

    [Fact]
    public void A_call_may_have_held_results_itself_if_it_took_longer_than_its_lease()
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
    public void A_result_whose_lease_has_ended_comes_before_newer_ones()
    {
        ClientOp[] calls = [Send("old", 0, 1), Lease("dead", 2, 3, "old"), Send("new", 4, 5), Send("newer", 6, 7)];
        ClientOp pull = Pull("k", 20, 21, "new") with { Top = 1 };
        Assert.Single(new HistoryChecker([.. calls, pull]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. calls, pull with { Jobs = ["old"] }]).FindSkipped());
        Assert.Single(new HistoryChecker([.. calls, pull with { Jobs = ["new", "old"], Top = 2 }]).FindOutOfOrder());
        Assert.Empty(new HistoryChecker([.. calls, pull with { Jobs = ["old", "new"], Top = 2 }]).FindOutOfOrder());
        Assert.Empty(new HistoryChecker([.. calls, pull with { Jobs = ["new", "old"], Top = 2, Batch = "b" }]).FindOutOfOrder());
    }

    [Fact]
    public void Two_consumers_never_have_the_same_result()
    {
        ClientOp first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryChecker([first, Lease("two", 4, 5, "a")]).FindDuplicates());
        Assert.Single(new HistoryChecker([first, Pull("two", 4, 5, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, Lease("one", 4, 5, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, Lease("two", 11, 13, "a")]).FindDuplicates());
    }

    [Fact]
    public void A_lease_lasts_at_least_its_duration_whoever_leads()
    {
        ClientOp first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryChecker([first, Lease("two", 11, 11.9, "a")], [(4, 5)]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, Lease("two", 11, 12, "a")], [(4, 5)]).FindDuplicates());
    }

    [Fact]
    public void A_new_leader_may_count_a_lease_in_full_again_but_no_longer()
    {
        ClientOp[] calls = [Send("a", 0, 1), Lease("dead", 2, 3, "a")];
        Assert.Single(new HistoryChecker([.. calls, Pull("k", 29, 30)]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. calls, Pull("k", 29, 30)], [(5, 20)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. calls, Pull("k", 32, 33)], [(5, 20)]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. calls, Pull("k", 32, 33)], [(5, 20), (25, 26)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. calls, Pull("k", 15, 16)], [(0, 1)]).FindSkipped());
    }

    [Fact]
    public void No_leader_renews_a_lease_whose_end_is_in_the_log()
    {
        ClientOp[] calls = [Send("a", 0, 1), Lease("dead", 2, 3, "a"), Pull("k", 22, 23)];
        ClientOp logged = Pull("other", 15, 16, "b") with { Batch = "other" };
        Assert.Empty(new HistoryChecker(calls, [(20, 21)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. calls, logged], [(20, 21)]).FindSkipped());
        Assert.Empty(new HistoryChecker([.. calls, logged with { Begin = 12 }], [(20, 21)]).FindSkipped());
    }

    [Fact]
    public void An_election_excuses_no_pull_that_passes_over_a_result_without_a_lease() =>
        Assert.Single(new HistoryChecker([Send("a", 0, 1), Pull("k", 4, 5)], [(2, 6)]).FindSkipped());

    [Fact]
    public void A_plain_key_must_look_again_after_an_empty_answer_and_a_final_one_need_not()
    {
        Assert.Single(new HistoryChecker([Pull("k", 0, 1), Send("a", 2, 3), Pull("k", 4, 5)]).FindSkipped());
        Assert.Empty(new HistoryChecker([Pull("once:k", 0, 1), Send("a", 2, 3), Pull("once:k", 4, 5)]).FindSkipped());
        Assert.Single(new HistoryChecker([Send("a", 2, 3), Pull("once:k", 4, 5)]).FindSkipped());
    }

    [Fact]
    public void A_call_that_was_given_up_may_end_a_poll_only_for_a_moment()
    {
        ClientOp[] calls = [Pull("k", 0, double.PositiveInfinity), Send("a", 1, 2), Pull("k", 3, 4)];
        Assert.Empty(new HistoryChecker([.. calls, Pull("k", 4.1, 5)]).FindSkipped());
        Assert.Single(new HistoryChecker([.. calls, Pull("k", 4.6, 5)]).FindSkipped());
    }

    [Fact]
    public void A_late_copy_may_hold_results_only_under_a_lease()
    {
        ClientOp sent = Send("a", 0, 1);
        ClientOp late = Lease("once:late", 2, 3) with { IsLateDuplicate = true };
        Assert.Empty(new HistoryChecker([sent, late, Pull("k", 4, 5)]).FindSkipped());
        Assert.Single(new HistoryChecker([sent, late, Pull("k", 20, 21)]).FindSkipped());
        Assert.Single(new HistoryChecker([sent, late with { Lease = double.PositiveInfinity }, Pull("k", 4, 5)]).FindSkipped());
    }

    [Fact]
    public void A_confirmed_acknowledgement_counts_for_ever()
    {
        ClientOp confirmed = new(OpKind.Acknowledge, 4, 5) { Key = "ack", Jobs = ["a"] };
        ClientOp first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryChecker([first, confirmed, Lease("two", 1_000, 1_001, "a")]).FindDuplicates());
        Assert.Empty(new HistoryChecker([first, confirmed with { End = double.PositiveInfinity }, Lease("two", 20, 21, "a")])
            .FindDuplicates());
    }

    [Fact]
    public void A_waiting_pull_returns_a_result_within_a_second_unless_another_one_takes_it()
    {
        ClientOp sent = Send("a", 5, 6);
        ClientOp deaf = Pull("k", 0, 10) with { Wait = 10 };
        Assert.Single(new HistoryChecker([sent, deaf]).FindStalled(s_alwaysCalm));
        Assert.Single(new HistoryChecker([sent, deaf with { Jobs = ["a"] }]).FindStalled(s_alwaysCalm));
        Assert.Empty(new HistoryChecker([sent, deaf with { Jobs = ["a"], End = 6.9 }]).FindStalled(s_alwaysCalm));
        Assert.Empty(new HistoryChecker([sent, deaf, Pull("other", 6.5, 7, "a")]).FindStalled(s_alwaysCalm));
        Assert.Empty(new HistoryChecker([sent, deaf]).FindStalled([(0, 6.5), (9.5, 20)]));
    }

    /// <summary>A thousand results wait all the time, and every tenth consumer dies. If each call were compared with all
    /// others, this would take minutes.</summary>
    [Fact]
    public void A_long_history_can_be_judged()
    {
        var calls = new List<ClientOp>();
        for (int i = 0; i < 50_000; i++)
        {
            calls.Add(Send($"{i}", i, i + 1));
            calls.Add(Lease($"lease {i}", i + 1_000, i + 1_001, $"{i}") with { Top = 1 });
            calls.Add(i % 10 == 0
                ? Lease($"again {i}", i + 1_020, i + 1_021, $"{i}") with { Top = 1 }
                : new ClientOp(OpKind.Acknowledge, i + 1_002, i + 1_003) { Key = $"ack {i}", Jobs = [$"{i}"] });
        }

        var judge = new HistoryChecker(calls);
        Assert.Empty(judge.FindDuplicates());
        Assert.Empty(judge.FindOutOfOrder());
    }

    /// <summary>A job with one iteration, which has its result at once.</summary>
    private static ClientOp Send(string job, double begin, double end) =>
        new(OpKind.Enqueue, begin, end) { Jobs = [job], HasResult = true };

    private static ClientOp Pull(string key, double begin, double end, params string[] jobs) =>
        new(OpKind.Pull, begin, end) { Key = key, Jobs = jobs };

    private static ClientOp Lease(string key, double begin, double end, params string[] jobs) =>
        Pull(key, begin, end, jobs) with { Lease = 10 };
}
