using JobNode.Chaos.Checking;
using JobNode.Membership;

namespace JobNode.Tests.Histories;

/// <summary>Histories of a few calls, each with and without a fault.</summary>
public sealed class HistoryJudgeTests
{
    private static readonly (double From, double To)[] s_alwaysCalm = [(0, double.PositiveInfinity)];

    [Fact]
    public void An_empty_answer_is_wrong_if_a_result_was_there_during_the_whole_call()
    {
        Assert.Single(new HistoryJudge([Send("a", 0, 1), Pull("k", 2, 3)]).FindPassedOver());
        Assert.Empty(new HistoryJudge([Send("a", 0, 2.5), Pull("k", 2, 3)]).FindPassedOver());
    }

    [Fact]
    public void An_empty_answer_is_right_if_somebody_may_have_had_the_result()
    {
        ClientCall sent = Send("a", 0, 1);
        ClientCall empty = Pull("k", 4, 5);
        Assert.Empty(new HistoryJudge([sent, Pull("other", 4.5, 9, "a"), empty]).FindPassedOver());
        Assert.Empty(new HistoryJudge([sent, Pull("other", 2, double.PositiveInfinity), empty]).FindPassedOver());
        Assert.Empty(new HistoryJudge([sent, Lease("other", 2, 3, "a"), empty]).FindPassedOver());
        Assert.Single(new HistoryJudge([sent, Lease("other", 2, 3, "a"), Pull("k", 14, 15)]).FindPassedOver());
    }

    [Fact]
    public void An_empty_answer_may_come_from_an_earlier_call_with_the_same_key()
    {
        ClientCall lost = Pull("k", 0, double.PositiveInfinity);
        Assert.Empty(new HistoryJudge([lost, Send("a", 1, 2), Pull("k", 3, 4)]).FindPassedOver());
        Assert.Single(new HistoryJudge([lost, Send("a", 1, 2), Pull("k", 3, 4), Pull("k", 5, 6)]).FindPassedOver());
    }

    [Fact]
    public void A_call_may_have_held_results_itself_if_it_took_longer_than_its_lease()
    {
        ClientCall sent = Send("a", 0, 1);
        ClientCall other = Pull("other", 5, 6);
        Assert.Empty(new HistoryJudge([sent, Lease("k", 2, 13), other]).FindPassedOver());
        Assert.Equal(2, new HistoryJudge([sent, Lease("k", 2, 11), other]).FindPassedOver().Count());
    }

    [Fact]
    public void An_empty_batch_says_nothing_about_others()
    {
        ClientCall sent = Send("a", 0, 1) with { Batch = "one" };
        Assert.Single(new HistoryJudge([sent, Pull("k", 2, 3) with { Batch = "one" }]).FindPassedOver());
        Assert.Empty(new HistoryJudge([sent, Pull("k", 2, 3) with { Batch = "two" }]).FindPassedOver());
    }

    [Fact]
    public void A_result_whose_lease_has_ended_comes_before_newer_ones()
    {
        ClientCall[] calls = [Send("old", 0, 1), Lease("dead", 2, 3, "old"), Send("new", 4, 5), Send("newer", 6, 7)];
        ClientCall pull = Pull("k", 20, 21, "new") with { Top = 1 };
        Assert.Single(new HistoryJudge([.. calls, pull]).FindPassedOver());
        Assert.Empty(new HistoryJudge([.. calls, pull with { Jobs = ["old"] }]).FindPassedOver());
        Assert.Single(new HistoryJudge([.. calls, pull with { Jobs = ["new", "old"], Top = 2 }]).FindDisorder());
        Assert.Empty(new HistoryJudge([.. calls, pull with { Jobs = ["old", "new"], Top = 2 }]).FindDisorder());
        Assert.Empty(new HistoryJudge([.. calls, pull with { Jobs = ["new", "old"], Top = 2, Batch = "b" }]).FindDisorder());
    }

    [Fact]
    public void Two_consumers_never_have_the_same_result()
    {
        ClientCall first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryJudge([first, Lease("two", 4, 5, "a")]).FindShared());
        Assert.Single(new HistoryJudge([first, Pull("two", 4, 5, "a")]).FindShared());
        Assert.Empty(new HistoryJudge([first, Lease("one", 4, 5, "a")]).FindShared());
        Assert.Empty(new HistoryJudge([first, Lease("two", 11, 13, "a")]).FindShared());
    }

    [Fact]
    public void A_lease_lasts_at_least_its_duration_whoever_leads()
    {
        ClientCall first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryJudge([first, Lease("two", 11, 11.9, "a")], [(4, 5)]).FindShared());
        Assert.Empty(new HistoryJudge([first, Lease("two", 11, 12, "a")], [(4, 5)]).FindShared());
    }

    [Fact]
    public void A_new_leader_may_count_a_lease_in_full_again_but_no_longer()
    {
        ClientCall[] calls = [Send("a", 0, 1), Lease("dead", 2, 3, "a")];
        Assert.Single(new HistoryJudge([.. calls, Pull("k", 29, 30)]).FindPassedOver());
        Assert.Empty(new HistoryJudge([.. calls, Pull("k", 29, 30)], [(5, 20)]).FindPassedOver());
        Assert.Single(new HistoryJudge([.. calls, Pull("k", 32, 33)], [(5, 20)]).FindPassedOver());
        Assert.Empty(new HistoryJudge([.. calls, Pull("k", 32, 33)], [(5, 20), (25, 26)]).FindPassedOver());
        Assert.Single(new HistoryJudge([.. calls, Pull("k", 15, 16)], [(0, 1)]).FindPassedOver());
    }

    [Fact]
    public void No_leader_renews_a_lease_whose_end_is_in_the_log()
    {
        ClientCall[] calls = [Send("a", 0, 1), Lease("dead", 2, 3, "a"), Pull("k", 22, 23)];
        ClientCall logged = Pull("other", 15, 16, "b") with { Batch = "other" };
        Assert.Empty(new HistoryJudge(calls, [(20, 21)]).FindPassedOver());
        Assert.Single(new HistoryJudge([.. calls, logged], [(20, 21)]).FindPassedOver());
        Assert.Empty(new HistoryJudge([.. calls, logged with { Begin = 12 }], [(20, 21)]).FindPassedOver());
    }

    [Fact]
    public void An_election_excuses_no_pull_that_passes_over_a_result_without_a_lease() =>
        Assert.Single(new HistoryJudge([Send("a", 0, 1), Pull("k", 4, 5)], [(2, 6)]).FindPassedOver());

    [Fact]
    public void A_plain_key_must_look_again_after_an_empty_answer_and_a_final_one_need_not()
    {
        Assert.Single(new HistoryJudge([Pull("k", 0, 1), Send("a", 2, 3), Pull("k", 4, 5)]).FindPassedOver());
        Assert.Empty(new HistoryJudge([Pull("once:k", 0, 1), Send("a", 2, 3), Pull("once:k", 4, 5)]).FindPassedOver());
        Assert.Single(new HistoryJudge([Send("a", 2, 3), Pull("once:k", 4, 5)]).FindPassedOver());
    }

    [Fact]
    public void A_call_that_was_given_up_may_end_a_poll_only_for_a_moment()
    {
        ClientCall[] calls = [Pull("k", 0, double.PositiveInfinity), Send("a", 1, 2), Pull("k", 3, 4)];
        Assert.Empty(new HistoryJudge([.. calls, Pull("k", 4.1, 5)]).FindPassedOver());
        Assert.Single(new HistoryJudge([.. calls, Pull("k", 4.6, 5)]).FindPassedOver());
    }

    [Fact]
    public void A_late_copy_may_hold_results_only_under_a_lease()
    {
        ClientCall sent = Send("a", 0, 1);
        ClientCall late = Lease("once:late", 2, 3) with { IsLateCopy = true };
        Assert.Empty(new HistoryJudge([sent, late, Pull("k", 4, 5)]).FindPassedOver());
        Assert.Single(new HistoryJudge([sent, late, Pull("k", 20, 21)]).FindPassedOver());
        Assert.Single(new HistoryJudge([sent, late with { Lease = double.PositiveInfinity }, Pull("k", 4, 5)]).FindPassedOver());
    }

    [Fact]
    public void A_confirmed_acknowledgement_counts_for_ever()
    {
        ClientCall confirmed = new(CallKind.Acknowledge, 4, 5) { Key = "ack", Jobs = ["a"] };
        ClientCall first = Lease("one", 2, 3, "a");
        Assert.Single(new HistoryJudge([first, confirmed, Lease("two", 1_000, 1_001, "a")]).FindShared());
        Assert.Empty(new HistoryJudge([first, confirmed with { End = double.PositiveInfinity }, Lease("two", 20, 21, "a")])
            .FindShared());
    }

    [Fact]
    public void A_waiting_pull_returns_a_result_within_a_second_unless_another_one_takes_it()
    {
        ClientCall sent = Send("a", 5, 6);
        ClientCall deaf = Pull("k", 0, 10) with { Wait = 10 };
        Assert.Single(new HistoryJudge([sent, deaf]).FindLate(s_alwaysCalm));
        Assert.Single(new HistoryJudge([sent, deaf with { Jobs = ["a"] }]).FindLate(s_alwaysCalm));
        Assert.Empty(new HistoryJudge([sent, deaf with { Jobs = ["a"], End = 6.9 }]).FindLate(s_alwaysCalm));
        Assert.Empty(new HistoryJudge([sent, deaf, Pull("other", 6.5, 7, "a")]).FindLate(s_alwaysCalm));
        Assert.Empty(new HistoryJudge([sent, deaf]).FindLate([(0, 6.5), (9.5, 20)]));
    }

    /// <summary>A thousand results wait all the time, and every tenth consumer dies. If each call were compared with all
    /// others, this would take minutes.</summary>
    [Fact]
    public void A_long_history_can_be_judged()
    {
        var calls = new List<ClientCall>();
        for (int i = 0; i < 50_000; i++)
        {
            calls.Add(Send($"{i}", i, i + 1));
            calls.Add(Lease($"lease {i}", i + 1_000, i + 1_001, $"{i}") with { Top = 1 });
            calls.Add(i % 10 == 0
                ? Lease($"again {i}", i + 1_020, i + 1_021, $"{i}") with { Top = 1 }
                : new ClientCall(CallKind.Acknowledge, i + 1_002, i + 1_003) { Key = $"ack {i}", Jobs = [$"{i}"] });
        }

        var judge = new HistoryJudge(calls);
        Assert.Empty(judge.FindShared());
        Assert.Empty(judge.FindDisorder());
    }

    /// <summary>A job with one iteration, which has its result at once.</summary>
    private static ClientCall Send(string job, double begin, double end) =>
        new(CallKind.Enqueue, begin, end) { Jobs = [job], HasResult = true };

    private static ClientCall Pull(string key, double begin, double end, params string[] jobs) =>
        new(CallKind.Pull, begin, end) { Key = key, Jobs = jobs };

    private static ClientCall Lease(string key, double begin, double end, params string[] jobs) =>
        Pull(key, begin, end, jobs) with { Lease = 10 };
}
