using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

public sealed class DispatcherTests
{
    private const ulong Long = 100_000_000;

    private readonly JobStateMachine _machine = new();
    private Dispatcher _dispatcher = new(() => 0, new Random(1));
    private Decisions _decisions = new();

    [Theory]
    [Seeds(50, quick: 4, First = 0)]
    public void Every_result_is_correct_despite_random_joins_failures_and_leader_changes(int seed)
    {
        WorkModel model = Run(seed, 0, wrongEvery: 0);
        Assert.Empty(model.WrongResults);
        Assert.Equal(0UL, model.Tables.DifferentResults);
    }

    [Theory]
    [InlineData(true, SchedulingPolicy.MaxPrefetchedLocally + SchedulingPolicy.JobsPerLane)]
    [InlineData(false, 2_000)]
    public void A_runner_across_the_network_prefetches_more_tiny_jobs_than_the_leader(bool isLocal, int expected)
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1, isLocal);
        Enqueue(2_000, iterations: 40);
        Assign();
        Assert.Equal(expected, runner.JobCount);
    }

    [Fact]
    public void Tiny_jobs_that_take_turns_with_a_long_one_get_the_whole_window_on_the_leader_too()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1, isLocal: true);
        Enqueue(1, Long);
        Assign();
        Enqueue(2_000, iterations: 40);
        Assign();
        Assert.Equal(2_001, runner.JobCount);
    }

    [Fact]
    [SystemTest]
    public void A_runner_with_wrong_results_is_detected_and_no_other_is_blamed()
    {
        int found = 0;
        for (int seed = 0; seed < 100; seed++)
        {
            WorkModel model = Run(seed, seed % 2 == 0 ? 1 : 0.2, wrongEvery: 1 + (seed % 5));
            Assert.Subset(new HashSet<string> { "node1" }, model.Quarantined);
            found += model.Quarantined.Count;
        }

        Assert.InRange(found, 90, 100);
    }

    [Theory]
    [Seeds(25, quick: 2, First = 0)]
    public void With_every_job_spot_checked_no_wrong_result_of_a_short_job_is_committed(int seed)
    {
        var model = new WorkModel(seed, verifyShare: 1);
        model.StartLeader();
        model.Join("node1", wrongEvery: 1 + (seed % 4));
        model.Join("node2");
        model.Join("node3");
        model.AddJobs(500);
        model.Finish($"seed {seed}");
        Assert.DoesNotContain(model.WrongResults, iterations => iterations <= 2_000);
        Assert.Equal(["node1"], model.Quarantined);
    }

    [Fact]
    public void Jobs_that_are_paused_before_they_start_are_unloaded_and_run_once_resumed()
    {
        Enqueue(100, Long);
        Assign();
        Change(ChangeKind.Pause, first: 1, count: 100);
        Assign();
        Assert.Empty(_dispatcher.Jobs.All);

        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Change(ChangeKind.Resume, first: 7, count: 1);
        Assign();
        Assert.Equal(RandomCommands.Number(7), Assert.Single(runner.Jobs).Id.ToBytes());
    }

    [Fact]
    public void A_paused_job_is_checkpointed_frees_its_lane_and_resumes_from_the_checkpoint()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Enqueue(2, Long);
        Assign();
        runner.Outbox.Take();
        Change(ChangeKind.Pause, first: 1, count: 1);
        ConfirmRevoked(runner, done: 5_000);
        Assign();
        Assert.Equal(RandomCommands.Number(2), Assert.Single(runner.Jobs).Id.ToBytes());
        ChainState saved = Assert.Single(_decisions.Commands).Checkpoint;
        Assert.Equal((RandomCommands.Number(1), 5_000UL), (saved.Id, saved.Done));

        runner.Outbox.Take();
        Change(ChangeKind.Pause, first: 2, count: 1);
        ConfirmRevoked(runner, done: 6_000);
        Change(ChangeKind.Resume, first: 1, count: 1);
        Assign();
        Assert.Equal(5_000UL, Assert.Single(runner.Jobs).Done);
    }

    [Fact]
    public void Paused_jobs_do_not_block_the_queue_and_keep_their_position_when_resumed()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Enqueue(20_000, Long);
        for (int first = 1; first <= 20_000; first += 4_000)
        {
            Change(ChangeKind.Pause, first, 4_000);
        }

        Enqueue(1, Long);
        Assign();
        Assert.Equal(RandomCommands.Number(20_001), Assert.Single(runner.Jobs).Id.ToBytes());
        Assert.InRange(_machine.Tables.Queues.Pending[Limits.MaxPriority]!.ScanSteps, 0, 1_000);

        Change(ChangeKind.Cancel, first: 20_001, count: 1);
        Change(ChangeKind.Resume, first: 9, count: 2);
        Assign();
        Assert.Equal(RandomCommands.Number(9), Assert.Single(runner.Jobs).Id.ToBytes());
    }

    [Fact]
    public void A_queued_job_runs_next_once_its_priority_is_raised()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Enqueue(1, Long);
        Assign();
        Enqueue(5, Long);
        Assign();
        Change(ChangeKind.Priority, first: 5, count: 1, priority: 3);
        Change(ChangeKind.Cancel, first: 1, count: 1);
        Assign();
        Assert.Equal(RandomCommands.Number(5), Assert.Single(runner.Jobs).Id.ToBytes());
    }

    [Fact]
    public void Jobs_spread_over_all_threads_before_they_share_lanes_and_their_number_is_limited()
    {
        RunnerState[] runners = [Join("a", threads: 2, lanes: 16), Join("b", threads: 2, lanes: 16)];
        Enqueue(4, Long);
        Assign();
        Assert.Equal([2, 2], runners.Select(runner => runner.JobCount));
        Enqueue(28, Long);
        Assign();
        Assert.Equal([16, 16], runners.Select(runner => runner.JobCount));
        Enqueue(100, Long);
        Assign();
        Assert.Equal([16, 16], runners.Select(runner => runner.JobCount));

        // Short jobs have separate capacity.
        Enqueue(1, 1_000);
        Assign();
        Assert.Equal(1, runners.Sum(runner => runner.Jobs.Count(job => job.IsShort)));
    }

    [Fact]
    public void A_node_that_joins_gets_the_waiting_jobs_at_once_and_then_its_share_of_the_running_ones()
    {
        RunnerState first = Join("a", threads: 1, lanes: 16, isOneCore: true);
        Enqueue(24, Long);
        Assign();
        RunnerState second = Join("b", threads: 1, lanes: 16, isOneCore: true);
        Assign();
        Assert.Equal((16, 8), (first.JobCount, second.JobCount));

        first.Outbox.Take();
        Rebalance();
        ConfirmRevoked(first, 7_000_000);
        Assign();
        Assert.Equal((13, 11), (first.JobCount, second.JobCount));
        Assert.Equal(3, second.Outbox.Take()!.Assigned.Count(job => job.Done == 7_000_000));
        Rebalance();
        Assert.Null(second.Outbox.Take());
    }

    [Fact]
    public void A_straggler_loses_its_jobs_even_without_confirming_and_gets_new_ones_once_it_recovers()
    {
        RunnerState starved = Join("a", threads: 2, lanes: 2);
        Enqueue(1, Long);
        Enqueue(1, 1_000);
        Assign();
        starved.Outbox.Take();
        RunnerState other = Join("b", threads: 2, lanes: 2);
        Member healthy = starved.Member;
        starved.Member = new Member(healthy) { IsStarved = true, ChainRate = 2_000, FullRate = 4_000 };
        for (int tick = 0; tick <= SchedulingPolicy.RevokeTimeoutTicks + 2; tick++)
        {
            Rebalance();
        }

        Assert.Equal((0, 2), (starved.JobCount, other.JobCount));
        Enqueue(5, Long);
        Assign();
        Assert.Empty(starved.Jobs);

        starved.Member = healthy;
        Rebalance();
        Assign();
        Assert.Equal(2, starved.JobCount);
    }

    [Fact]
    public void Jobs_that_have_a_thread_each_are_not_migrated()
    {
        RunnerState first = Join("a", threads: 4, lanes: 16);
        Enqueue(4, Long);
        Assign();
        first.Outbox.Take();
        Join("b", threads: 4, lanes: 16);
        Rebalance();
        Assert.Null(first.Outbox.Take());
    }

    [Fact]
    public void A_lone_short_job_stays_at_the_leader_and_several_spread_over_all_nodes()
    {
        RunnerState[] runners = [Join("a", 2, 16), Join("b", 2, 16, isLocal: true), Join("c", 2, 16)];
        Enqueue(1, 1_000);
        Assign();
        Assert.Equal([0, 1, 0], runners.Select(runner => runner.JobCount));
        Enqueue(5, 1_000);
        Assign();
        Assert.Equal([2, 2, 2], runners.Select(runner => runner.JobCount));
    }

    [Fact]
    public void Running_jobs_are_listed_with_their_nodes()
    {
        Enqueue(9, Long);
        RunnerState runner = Join("a", threads: 1, lanes: 4);
        runner.Member.ApiAddress = "10.0.0.1:5000";
        Assign();
        JobId[] running = _dispatcher.ListRunning();
        Assert.Equal([1, 2, 3, 4], running.Select(id => (int)id.Value).Order());
        Assert.All(_dispatcher.FindProgress(running).Values, job => Assert.Equal("10.0.0.1:5000", job.Node.ApiAddress));
    }

    [Fact]
    public void A_job_is_listed_as_running_while_it_moves_to_another_node()
    {
        RunnerState first = Join("a", threads: 1, lanes: 16, isOneCore: true);
        Enqueue(24, Long);
        Assign();
        Join("b", threads: 1, lanes: 16, isOneCore: true);
        Assign();
        first.Outbox.Take();

        Rebalance();

        Assert.NotEmpty(first.Revoked);
        Assert.Equal(Enumerable.Range(1, 24), _dispatcher.ListRunning().Select(id => (int)id.Value).Order());
    }

    [Fact]
    public void The_highest_priority_goes_first_and_then_short_jobs_before_long_ones()
    {
        Enqueue(1, Long);
        Enqueue(1, 1_000);
        Enqueue(1, Long, priority: 9);
        Enqueue(1, 1_000, priority: 9);
        RunnerState runner = Join("a", threads: 1, lanes: 4);
        Assign();
        Assert.Equal([4, 3, 2, 1], runner.Outbox.Take()!.Assigned.Select(job => Number(job.Id)));
    }

    [Theory]
    [InlineData(1_000, 4)]
    [InlineData(Long, 2)]
    public void Clients_get_fair_shares_regardless_of_job_count_and_priority(ulong iterations, int share)
    {
        Enqueue(20_000, iterations, priority: 9, client: 1);
        RunnerState runner = Join("a", threads: 1, lanes: 4);
        Assign();
        Enqueue(10, iterations, client: 2);

        // Finish one job at a time, so that the next one is assigned.
        for (int turn = 0; turn < 8; turn++)
        {
            DispatchedJob job = runner.Jobs.MinBy(job => job.Id)!;
            _dispatcher.Finish(runner, [new ChainState { Id = job.ChainId.ToBytes(), Digest = RandomCommands.Digest(0) }]);
            Assign();
        }

        Assert.Equal(share, runner.Jobs.Count(job => Number(job.Id.ToBytes()) > 20_000));
    }

    [Fact]
    public void A_client_with_one_long_job_gets_a_lane_although_another_has_a_thousand()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Enqueue(1_000, Long, priority: 9, client: 1);
        Assign();
        Enqueue(1, Long, client: 2);
        Assign();
        Assert.DoesNotContain(runner.Jobs, job => job.Priority == 0);

        Advance(runner, 1, SchedulingPolicy.SliceIterations + 1);
        Rebalance();
        Assert.Contains(runner.Jobs, job => job.Priority == 0);
    }

    [Fact]
    public void Jobs_that_may_overtake_go_before_all_others()
    {
        Enqueue(100, 1_000, priority: 9, client: 1);
        Enqueue(1, 1_000, priority: 1, client: 2, isGlobalPriority: true);
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Assign();
        Assert.Equal(101, Number(runner.Outbox.Take()!.Assigned[0].Id));
    }

    [Fact]
    public void A_short_job_is_found_behind_any_number_of_long_ones()
    {
        Enqueue(SchedulingPolicy.ReadyLowWatermark + (3 * SchedulingPolicy.JobsPerRead), Long);
        Enqueue(1, 1_000);
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Assign();
        Assert.Single(runner.Jobs, job => job.IsShort);
    }

    [Fact]
    public void A_job_is_preempted_by_a_smaller_one_after_its_time_slice_and_resumes_without_losing_progress()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Enqueue(1, Long);
        Assign();
        Enqueue(1, Long / 2);
        Assign();
        runner.Outbox.Take();
        Rebalance();
        Assert.Null(runner.Outbox.Take());

        Advance(runner, 1, SchedulingPolicy.SliceIterations + 1);
        Rebalance();
        FromLeader message = runner.Outbox.Take()!;
        Assert.Equal((1, 2), (Number(Assert.Single(message.Dropped)), Number(Assert.Single(message.Assigned).Id)));

        // The job is not reassigned until this runner has reported its final progress.
        RunnerState other = Join("b", threads: 1, lanes: 1);
        Assign();
        Assert.Null(other.Outbox.Take());
        ConfirmRevoked(runner, 5_000_000);
        Assign();
        Assert.Equal(5_000_000UL, Assert.Single(other.Outbox.Take()!.Assigned).Done);
    }

    [Fact]
    public void A_draining_runner_gets_no_new_jobs_and_its_jobs_resume_elsewhere_from_its_last_report()
    {
        RunnerState leaving = Join("a", threads: 1, lanes: 1);
        Enqueue(3, Long);
        Assign();
        Advance(leaving, 1, 2_000_000);
        leaving.Member = new Member(leaving.Member) { Draining = true };
        leaving.Outbox.Take();
        Rebalance();
        Assert.Null(leaving.Outbox.Take());
        Assert.Equal(2_000_000UL, Assert.Single(Checkpoints.TakeAll(leaving)).Checkpoint.Done);

        _dispatcher.Leave(leaving);
        RunnerState other = Join("b", threads: 3, lanes: 3);
        Assign();
        Assert.Equal(
            [2_000_000UL, 1UL, 1UL],
            other.Outbox.Take()!.Assigned.OrderBy(job => Number(job.Id)).Select(job => job.Done));
    }

    [Fact]
    public void A_job_with_a_proof_has_more_checkpoints()
    {
        RunnerState runner = Join("a", threads: 2, lanes: 2);
        Enqueue(1, Long);
        Enqueue(1, Long, hasProof: true);
        Assign();
        var saved = new List<ulong>();
        for (ulong done = 2_000_000; done < Long; done += 2_000_000)
        {
            Advance(runner, 1, done);
            Advance(runner, 2, done);
            Rebalance();
            saved.AddRange(_decisions.Commands.ConvertAll(command => (ulong)Number(command.Checkpoint.Id)));
        }

        // One checkpoint per ten seconds of work without a proof; one per twentieth of the chain with a proof.
        Assert.Equal((8, 16), (saved.Count(job => job == 1), saved.Count(job => job == 2)));
    }

    [Fact]
    public void A_job_reassigned_before_it_was_sent_is_sent_only_to_its_new_runner()
    {
        RunnerState busy = Join("a", threads: 1, lanes: 4, isOneCore: true);
        Enqueue(2, Long);
        Assign();
        RunnerState idle = Join("b", threads: 1, lanes: 4);
        Rebalance();
        Assign();
        Assert.Single(idle.Outbox.Take()!.Assigned);
        FromLeader message = busy.Outbox.Take()!;
        Assert.Equal((0, 1), (message.Dropped.Count, message.Assigned.Count));
    }

    [Fact]
    public void Results_of_a_runner_in_quarantine_are_ignored_and_it_gets_no_work()
    {
        RunnerState faulty = Join("a", threads: 1, lanes: 1);
        _dispatcher.SetQuarantined(new HashSet<string> { "a" });
        Enqueue(1, Long);
        _dispatcher.Finish(faulty, [new ChainState { Id = RandomCommands.Number(1), Digest = RandomCommands.Digest(0) }]);
        Assign();
        Assert.Empty(_decisions.Results);
        FromLeader message = faulty.Outbox.Take()!;
        Assert.Equal((1, 0), (message.Dropped.Count, message.Assigned.Count));
    }

    [Fact]
    public void A_chain_touched_by_a_faulty_runner_restarts_and_late_reports_of_it_are_ignored()
    {
        RunnerState faulty = Join("a", threads: 1, lanes: 1);
        Enqueue(1, Long);
        Assign();
        Advance(faulty, 1, 2_000_000);
        _dispatcher.Leave(faulty);
        RunnerState good = Join("b", threads: 1, lanes: 1);
        Assign();
        good.Outbox.Take();

        _dispatcher.SetQuarantined(new HashSet<string> { "a" });
        Advance(good, 1, 3_000_000);
        Assign();
        Assert.Equal(1UL, Assert.Single(_decisions.Commands).Recall.Done);
        FromLeader message = good.Outbox.Take()!;
        Assert.Equal((1, 1UL), (Number(Assert.Single(message.Dropped)), Assert.Single(message.Assigned).Done));
    }

    [Fact]
    public void A_witness_that_is_wrong_gets_no_work_even_if_it_rejoins_before_the_log_has_quarantined_it()
    {
        (RunnerState witness, ComputedPiece piece, Ruling ruling) = FailSpotCheck();
        _dispatcher.Leave(witness);
        _dispatcher.Arbitrate(piece, ruling);
        _dispatcher.SetQuarantined(new HashSet<string> { "another" });
        witness = Join("witness", threads: 9, lanes: 9);
        Enqueue(9, Long);
        Assign();
        Assert.Equal("witness", Assert.Single(_decisions.Faulty).Node.Id);
        Assert.Single(_decisions.Results);
        Assert.Empty(witness.Jobs);
    }

    [Fact]
    public void A_confirmed_piece_does_not_save_a_chain_that_its_faulty_witness_has_contributed_to()
    {
        (_, ComputedPiece piece, Ruling ruling) = FailSpotCheck(doneByWitness: 2_000_000);
        _dispatcher.Arbitrate(piece, ruling);
        Assign();
        Assert.Empty(_decisions.Results);
        Assert.Equal(1UL, Assert.Single(piece.By.Jobs).Done);
    }

    [Fact]
    public void A_checkpoint_is_due_after_ten_seconds_of_work_in_a_lane()
    {
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        Enqueue(1, Long);
        Assign();
        Advance(runner, 1, 9_000_000);
        Rebalance();
        Assert.Empty(_decisions.Commands);
        Assert.Equal(8_999_999, Assert.Single(_dispatcher.SinceCheckpoints()).Iterations);
        Advance(runner, 1, 10_000_002);
        Rebalance();
        Assert.Equal(10_000_002UL, Assert.Single(_decisions.Commands).Checkpoint.Done);
        Rebalance();
        Assert.Empty(_decisions.Commands);
        Assert.Empty(_dispatcher.SinceCheckpoints());
    }

    [Fact]
    public void A_job_never_stands_by_behind_one_that_an_earlier_leader_has_sent_ahead()
    {
        Enqueue(2, Long);
        RunnerState runner = Join("a", threads: 1, lanes: 1);
        _dispatcher.Leave(runner);
        _dispatcher.Join(
            runner,
            [.. ((int[])[1, 2]).Select(
                id => new ChainState { Id = RandomCommands.Number(id), Digest = RandomCommands.Digest(0), Done = 1 })],
            id => _machine.Tables.Jobs.Find(id));
        Enqueue(1, Long, priority: 1);
        Assign();
        foreach (int id in (int[])[1, 2])
        {
            Advance(runner, id, SchedulingPolicy.SliceIterations + 1);
            Rebalance();
        }

        ChainState urgent = Assert.Single(runner.Outbox.Take()!.Assigned);
        Assert.Equal((3, false), (Number(urgent.Id), urgent.IsStandby));
    }

    private static int Number(Google.Protobuf.ByteString id) => (int)JobId.From(id).Value;

    private RunnerState Join(string node, uint threads, uint lanes, bool isLocal = false, bool isOneCore = false)
    {
        var runner = new RunnerState(new Member
        {
            Id = node,
            Threads = threads,
            Lanes = lanes,
            FullRate = 1_000_000 * (isOneCore ? 1 : lanes),
            ChainRate = 1_000_000,
        })
        {
            IsLocal = isLocal,
        };
        _dispatcher.Join(runner, [], _ => null);
        return runner;
    }

    private void Enqueue(
        int count, ulong iterations, uint priority = 0, uint client = 0, bool isGlobalPriority = false, bool hasProof = false)
    {
        for (; count > 0; count--)
        {
            var job = new Job
            {
                Id = RandomCommands.Number(_machine.Tables.Jobs.Count + 1),
                Digest = RandomCommands.Digest(0),
                Iterations = iterations,
                Priority = priority,
                Client = client,
                IsGlobalPriority = isGlobalPriority,
            };
            _machine.Apply(hasProof ? new Command { EnqueueWithProof = job } : new Command { Enqueue = job }, 1);
        }
    }

    private void Change(ChangeKind kind, int first, int count, uint priority = 0)
    {
        var change = new Change
        {
            Kind = kind,
            Jobs = { Enumerable.Range(first, count).Select(RandomCommands.Number) },
            Priority = priority,
        };
        ApplyResult applied = _machine.Apply(new Entry { Commands = { new Command { Change = change } } });
        applied.Events.ForEach(changed => _dispatcher.OnChanged(changed, id => _machine.Tables.Jobs.Find(id)));
    }

    private void Assign()
    {
        while (!_dispatcher.Jobs.Refill(_machine.Tables))
        {
        }

        _decisions = _dispatcher.Decide(rebalance: false);
    }

    /// <summary>A sound node finishes a job, and its witness computes a wrong digest.</summary>
    private (RunnerState Witness, ComputedPiece Piece, Ruling Ruling) FailSpotCheck(ulong doneByWitness = 0)
    {
        _dispatcher = new Dispatcher(verifyFraction: () => 1, new Random(1));
        Enqueue(1, Long);
        Assign();
        RunnerState witness = Join("witness", threads: 1, lanes: 1);
        Advance(witness, 1, doneByWitness);
        witness.IsStraggler = true;
        RunnerState sound = Join("sound", threads: 1, lanes: 1);
        Assign();
        _dispatcher.Finish(sound, [new ChainState { Id = RandomCommands.Number(1), Digest = RandomCommands.Digest(2) }]);
        ChainState check = Assert.Single(witness.Outbox.Take()!.Assigned);
        _dispatcher.Finish(witness, [new ChainState { Id = check.Id, Digest = RandomCommands.Digest(3) }]);
        Assign();
        (ComputedPiece piece, Dispute dispute) = Assert.Single(_decisions.Disputes);
        return (witness, piece, dispute.Settle(reference: piece.End));
    }

    private void Rebalance() => _decisions = _dispatcher.Decide(rebalance: true);

    private void Advance(RunnerState runner, int id, ulong done) => _dispatcher.Advance(
        runner,
        [new ChainState { Id = RandomCommands.Number(id), Digest = RandomCommands.Digest(1), Done = done }],
        isFinal: false);

    /// <summary>Reports the final progress of all jobs that were revoked from the runner.</summary>
    private void ConfirmRevoked(RunnerState runner, ulong done) => _dispatcher.Advance(
        runner,
        [.. runner.Revoked.Select(job => new ChainState(job.ToMessage(job.ChainId)) { Done = done })],
        isFinal: true);

    private static WorkModel Run(int seed, double verifyShare, int wrongEvery)
    {
        var random = new Random(seed);
        var model = new WorkModel(seed, verifyShare);
        model.StartLeader();
        for (int step = 0; step < 300; step++)
        {
            string node = $"node{random.Next(1, 5)}";
            int wrong = node == "node1" ? wrongEvery : 0;
            switch (random.Next(25))
            {
                case 0:
                    model.Disconnect(node);
                    break;
                case 1 or 2:
                    model.Join(node, wrong);
                    break;
                case 3 when random.Next(4) == 0:
                    model.StartLeader();
                    break;
                case 4:
                    model.DeliverAll();
                    break;
                default:
                    model.Step();
                    break;
            }
        }

        model.Join("node2");
        model.Join("node3");
        model.Finish($"seed {seed}");
        return model;
    }
}
