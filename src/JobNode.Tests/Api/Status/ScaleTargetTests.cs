using JobNode.Api.Status;
using JobNode.Membership.Reports;
using JobNode.Protocol;

namespace JobNode.Tests.Api.Status;

public sealed class ScaleTargetTests
{
    [Theory]
    [InlineData(5e12, 1, 1, 0)]
    [InlineData(5e12, 5, 3, 0)]
    [InlineData(5e12, 1_000_000, 8_334, 8_331)]
    [InlineData(1.2e9, 1_000_000, 2, 0)]
    [InlineData(0, 0, 1, 0)]
    public void More_nodes_are_wanted_only_if_they_would_finish_the_jobs_sooner(
        double iterations, ulong jobs, int nodes, int workers) =>
        Assert.Equal(new ScaleTarget(nodes, workers), TargetOf(ReportOf(iterations, jobs, voterRate: 1e6)));

    [Theory]
    [InlineData(0, 1e6, 0.75e6, 1)]
    [InlineData(0, 1e6, 2.5e6, 3)]
    [InlineData(1e6, 10e6, 22e6, 2)]
    [InlineData(10e6, 1e6, 34.5e6, 5)]
    public void Workers_are_counted_by_their_own_speed(double voterRate, double workerRate, double rateNeeded, int workers) =>
        Assert.Equal(new ScaleTarget(3 + workers, workers), TargetOf(ReportOf(rateNeeded * 600, 1000, voterRate, workerRate)));

    [Theory]
    [InlineData(0, 0, 0)]
    [InlineData(5, 0, 1)]
    [InlineData(5, 5, 0)]
    public void If_the_voters_compute_nothing_any_job_that_is_not_paused_needs_a_worker(ulong jobs, ulong paused, int workers)
    {
        foreach (double[] running in (double[][])[[], [1e6]])
        {
            Report report = ReportOf(iterations: 0, jobs, voterRate: 0, running);
            report.Paused = paused;
            Assert.Equal(workers, TargetOf(report).Workers);
        }
    }

    [Fact]
    public void Late_jobs_keep_the_workers_but_add_none()
    {
        Report report = ReportOf(iterations: 1e6, jobs: 1000, voterRate: 1e6, 1e6, 1e6);
        report.RateToKeep = 1e9;
        Assert.Equal(new ScaleTarget(5, 2), TargetOf(report));
    }

    [Theory]
    [InlineData(0.8, 1e6, 7)]
    [InlineData(0.4, 1e6, 3)]
    [InlineData(0.1, 1e6, 0)]
    [InlineData(0.01, 0, 1)]
    public void A_saturated_leader_wants_no_more_workers_than_it_has(double share, double voterRate, int workers)
    {
        Report report = ReportOf(iterations: 1e12, jobs: 1000, voterRate, [.. Enumerable.Repeat(1e6, 7)]);
        report.FedShare = share;
        report.SetFedRate(last: null, TimeSpan.FromSeconds(1));
        Assert.Equal(new ScaleTarget(3 + workers, workers), TargetOf(report));
    }

    private static ScaleTarget TargetOf(Report report) => ScaleTarget.Of(report.Summarize(), TimeSpan.FromSeconds(600));

    /// <summary>Three voters and any workers. Each has two threads, unless its rate is 0.</summary>
    private static Report ReportOf(double iterations, ulong jobs, double voterRate, params double[] workerRates)
    {
        Member[] members =
        [
            .. Enumerable.Repeat(voterRate, 3).Concat(workerRates)
                .Select((rate, node) => new Member { IsVoter = node < 3, Threads = rate > 0 ? 2u : 0, FullRate = rate }),
        ];
        return new Report { IterationsDue = iterations, Pending = jobs, Members = { members }, Totals = members.ToTotals() };
    }
}
