using JobNode.Api;
using JobNode.Cli.Extending;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Extending;

public sealed class ExtensionPlanTests
{
    private const ulong Endless = ChainJob.Endless;

    /// <summary>The total of a finite chain, which may have as many points as any.</summary>
    private const ulong Total = 1_000_000_000_000;

    [Fact]
    public void The_newer_points_of_a_job_are_appended_at_their_place_in_the_chain()
    {
        ChainJob job = Job([20, 25, 30, 40]);
        var plan = ExtensionPlan.Of(Proof(1, 10, 20, 30), [job], Endless);

        AssertPoints([1, 10, 20, 30, 40], plan);
        AssertJobs(plan, runner: job);
    }

    [Fact]
    public void A_proof_without_news_is_not_rewritten()
    {
        ChainProof saved = Proof(1, 10);

        Assert.Same(saved, ExtensionPlan.Of(saved, [Job([1, 10])], Endless).Proof);
    }

    [Theory]
    [InlineData(JobStates.Cancelled)]
    [InlineData(JobStates.Completed)]
    [InlineData(JobStates.Pulled)]
    public void An_ended_job_gives_its_last_points_and_leaves_the_chain_without_a_runner(string state)
    {
        var plan = ExtensionPlan.Of(Proof(1, 10), [Job([1, 10, 20], state, goal: 20)], Endless);

        AssertPoints([1, 10, 20], plan);
        AssertJobs(plan);
    }

    [Fact]
    public void A_job_that_has_completed_since_it_was_listed_is_no_runner() =>
        AssertJobs(ExtensionPlan.Of(Proof(1), [Job([1, 20], goal: 20)], total: 20));

    [Fact]
    public void An_old_copy_catches_up_through_the_jobs_that_followed_each_other()
    {
        ChainJob last = Job([30, 40]);
        var plan = ExtensionPlan.Of(
            Proof(1, 10), [Job([1, 20], JobStates.Cancelled), Job([20, 30], JobStates.Cancelled), last], Endless);

        AssertPoints([1, 10, 20, 30, 40], plan);
        AssertJobs(plan, runner: last);
    }

    [Theory]
    [InlineData(25UL)]
    [InlineData(5UL)]
    public void A_job_without_a_common_point_is_neither_merged_nor_cancelled_nor_doubled(ulong start)
    {
        ChainJob job = Job([start, 40]);
        var plan = ExtensionPlan.Of(Proof(1, 10), [job], Endless);

        AssertPoints([1, 10], plan);
        AssertJobs(plan, conflict: job);
    }

    [Fact]
    public void A_job_without_a_common_point_does_not_stop_a_chain_that_has_its_own()
    {
        ChainJob own = Job([1, 20]);
        ChainJob other = Job([25, 40]);

        AssertJobs(ExtensionPlan.Of(Proof(1, 10), [own, other], Endless), runner: own, unused: other);
    }

    [Theory]
    [InlineData(1UL)]
    [InlineData(3UL)]
    public void A_continuation_that_is_behind_the_proof_is_cancelled(ulong start)
    {
        ChainJob job = Job([start, 5]);

        AssertJobs(ExtensionPlan.Of(Proof(1, 10), [job], Endless), obsolete: job);
    }

    [Fact]
    public void Of_two_jobs_the_one_that_is_ahead_stays()
    {
        ChainJob behind = Job([1, 15]);
        ChainJob ahead = Job([10, 20]);

        AssertJobs(ExtensionPlan.Of(Proof(1, 10), [behind, ahead], Endless), runner: ahead, obsolete: behind);
    }

    [Fact]
    public void Of_two_equal_jobs_the_older_stays_unless_it_is_paused()
    {
        ChainJob older = Job([1, 10]);
        ChainJob paused = Job([1, 10], isPaused: true);
        ChainJob newer = Job([10]);

        AssertJobs(ExtensionPlan.Of(Proof(1, 10), [older, newer], Endless), runner: older, obsolete: newer);
        AssertJobs(ExtensionPlan.Of(Proof(1, 10), [paused, newer], Endless), runner: newer, obsolete: paused);
    }

    [Theory]
    [InlineData(1UL, 30UL)]
    [InlineData(10UL, 30UL)]
    [InlineData(10UL, 15UL)]
    public void A_job_that_contradicts_the_proof_is_left_to_the_user(ulong wrongFrom, ulong end)
    {
        ChainJob job = Job([1, 10, end], wrongFrom: wrongFrom);
        var plan = ExtensionPlan.Of(Proof(1, 10, 20), [job], Endless);

        AssertPoints([1, 10, 20], plan);
        AssertJobs(plan, conflict: job);
    }

    [Fact]
    public void A_job_from_other_data_contradicts_even_a_proof_of_one_point()
    {
        ChainJob job = Job([1, 10], wrongFrom: 1);
        var plan = ExtensionPlan.Of(Proof(1), [job], Endless);

        AssertPoints([1], plan);
        AssertJobs(plan, conflict: job);
    }

    [Fact]
    public void A_result_that_contradicts_the_proof_is_reported_but_a_cancelled_job_is_not()
    {
        ChainJob completed = Job([1, 10, 30], JobStates.Completed, goal: 30, wrongFrom: 10);
        var plan = ExtensionPlan.Of(Proof(1, 10), [completed, Job([1, 10, 40], JobStates.Cancelled, wrongFrom: 10)], Endless);

        AssertPoints([1, 10], plan);
        AssertJobs(plan, unused: completed);
    }

    [Fact]
    public void A_job_that_was_cancelled_for_a_wrong_point_stays_unused_once_that_point_is_thinned_out()
    {
        ChainJob wrong = Job([1, 10, 900], JobStates.Cancelled, wrongFrom: 10);
        ChainJob right = Job([11, 20, 30]);

        AssertPoints([1, 11, 20, 30], ExtensionPlan.Of(Proof(1, 11, 20), [wrong, right], Endless));
    }

    [Fact]
    public void A_short_chain_of_the_same_file_does_not_hide_the_progress_of_a_cancelled_job() => AssertPoints(
        [1, 10, 20],
        ExtensionPlan.Of(Proof(1, 10), [Job([1, 20], JobStates.Cancelled), Job([1, 5], JobStates.Completed, goal: 5)], Endless));

    [Theory]
    [InlineData(Endless)]
    [InlineData(Total)]
    public void An_ordinary_job_of_the_file_is_adopted(ulong goal)
    {
        ChainJob job = Job([1, 20], goal: goal, isContinuation: false);
        var plan = ExtensionPlan.Of(Proof(1, 10), [job], Endless);

        AssertPoints([1, 10, 20], plan);
        AssertJobs(plan, runner: job);
    }

    [Fact]
    public void An_ordinary_job_that_is_behind_is_cancelled_only_if_it_is_endless()
    {
        ChainJob endless = Job([1, 5], isContinuation: false);
        ChainJob finite = Job([1, 5], goal: Total, isContinuation: false);

        AssertJobs(ExtensionPlan.Of(Proof(1, 10), [endless, finite], Endless), obsolete: endless, unused: finite);
    }

    [Theory]
    [InlineData(Total, Endless)]
    [InlineData(Endless, Total)]
    public void A_continuation_for_another_total_is_replaced_without_losing_its_points(ulong goal, ulong total)
    {
        ChainJob job = Job([1, 20], goal: goal);
        var plan = ExtensionPlan.Of(Proof(1, 10), [job], total);

        AssertPoints([1, 10, 20], plan);
        AssertJobs(plan, obsolete: job);
    }

    [Fact]
    public void A_job_that_is_past_the_total_gives_only_earlier_points_and_keeps_running()
    {
        ChainJob job = Job([1, 20, 40]);
        var plan = ExtensionPlan.Of(Proof(1), [job], total: 30);

        AssertPoints([1, 20], plan);
        AssertJobs(plan, unused: job);
    }

    /// <summary>The state machine thins the job's own proof, so the two may share no point but the job's first.</summary>
    [Theory]
    [SystemTest]
    [InlineData(1, 0)]
    [InlineData(2, 0.02)]
    [InlineData(3, 0.5)]
    public void After_ten_years_of_nights_the_proof_is_small_and_even_and_has_never_lost_its_job(int seed, double cancelsPerNight)
    {
        const ulong PerHalfDay = 43_200 * 20_000_000UL;
        var random = new Random(seed);
        ChainProof proof = Proof(1);
        for (int night = 0; night < 3650;)
        {
            ulong offset = proof.Iterations - 1;
            var proofs = new Proofs();
            var record = new JobRecord { Id = 1, Done = 1, Iterations = Endless - offset, HasProof = true };
            proofs.Add(record, previous: 0);
            do
            {
                // The user skips some nights, and the test many more.
                for (int nights = random.Next(1, 20); nights > 0; nights--, night++)
                {
                    for (int checkpoint = 0; checkpoint < 2; checkpoint++)
                    {
                        ulong previous = record.Done;
                        record = record with { Done = previous + (ulong)random.NextInt64(1, (long)PerHalfDay) };
                        proofs.Add(record, previous);
                    }
                }

                ChainJob job = Job([.. proofs.Read(record).Select(point => point.Position + offset)]);
                var plan = ExtensionPlan.Of(proof, [job], Endless);
                proof = plan.Proof;
                AssertJobs(plan, runner: job);
                Assert.Equal(job.End, proof.Iterations);
                Assert.Contains(proof.Points, point => point.Position == job.Start);
                Assert.InRange(proof.Points.Count, 2, Limits.MaxProofPoints);
            }
            while (night < 3650 && random.NextDouble() >= cancelsPerNight);
        }

        Assert.Equal(1UL, proof.Points[0].Position);
        Assert.All(proof.Points, point => Assert.Equal(DigestAt(point.Position), point.Digest));
        ulong longest = proof.Points.Zip(proof.Points.Skip(1), (from, to) => to.Position - from.Position).Max();
        Assert.InRange(longest, 1UL, proof.Iterations / 100);
    }

    [Fact]
    public void A_pinned_point_takes_the_place_of_another_in_a_full_proof()
    {
        ChainProof thinned = ProofThinning.Thin(Proof(1, 2, 100, 200, 300), total: 1000, pinned: [2]);

        Assert.Equal([1UL, 2, 200, 300], thinned.Points.Select(point => point.Position));
    }

    private static Digest512 DigestAt(ulong position, bool isWrong = false) =>
        HashFunction.Sha512.Hash([.. BitConverter.GetBytes(position), .. BitConverter.GetBytes(isWrong)]);

    private static ChainProof Proof(params ulong[] positions) =>
        new(HashFunction.Sha512, [.. positions.Select(position => new ProofLine(position, DigestAt(position), Number: 0))]);

    /// <summary>The positions and the goal count from the start of the chain.</summary>
    private static ChainJob Job(
        ulong[] positions,
        string state = JobStates.Running,
        ulong goal = Endless,
        bool isContinuation = true,
        bool isPaused = false,
        ulong wrongFrom = ulong.MaxValue)
    {
        ulong offset = positions[0] - 1;
        var view = new JobView("id", state, goal - offset, positions[^1] - offset, 0, null, 9, "", null, null, Paused: isPaused);
        IEnumerable<ProofLine> points =
            positions.Select(position => new ProofLine(position - offset, DigestAt(position, position >= wrongFrom), Number: 0));
        return new ChainJob(view, isContinuation ? offset : null, new ChainProof(HashFunction.Sha512, [.. points]));
    }

    private static void AssertPoints(ulong[] positions, ExtensionPlan plan) =>
        Assert.Equal(Proof(positions).Format(), plan.Proof.Format());

    private static void AssertJobs(
        ExtensionPlan plan,
        ChainJob? runner = null,
        ChainJob? obsolete = null,
        ChainJob? unused = null,
        ChainJob? conflict = null)
    {
        Assert.Same(runner, plan.Runner);
        Assert.Same(obsolete, plan.Obsolete.SingleOrDefault());
        Assert.Same(unused, plan.Unused.SingleOrDefault());
        Assert.Same(conflict, plan.Conflict);
    }
}
