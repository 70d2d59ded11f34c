using JobNode.Api.Changes;
using JobNode.Api.Queries;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Api.Changes;

public sealed class DryRunsTests
{
    private readonly FakeTimeProvider _time = new();

    [Fact]
    public void A_dry_run_takes_about_a_bit_per_job_and_is_freed_by_time_alone()
    {
        var runs = new DryRuns(_time);
        string id = runs.Add("ana", Counting(2_000_000));
        Assert.InRange(runs.Bytes, 250_000, 300_000);
        Assert.Equal(2_000_000, runs.Find(id, term: 1)!.Jobs.Count);
        Assert.Null(runs.Find(id, term: 2));

        _time.Advance(DryRuns.Lifetime);
        Assert.Equal(0, runs.Bytes);
    }

    [Theory]
    [InlineData(1, DryRuns.MaxBytesPerClient)]
    [InlineData(20, DryRuns.MaxBytes)]
    public void Clients_that_flood_the_leader_with_dry_runs_evict_only_their_own(int clients, long limit)
    {
        var runs = new DryRuns(_time);
        DryRun large = Counting(1_000_000);
        string modest = runs.Add("ana", large);
        for (int i = 0; i < 2_000; i++)
        {
            Assert.NotNull(runs.Find(runs.Add($"flood{i % clients}", large), term: 1));
            Assert.InRange(runs.Bytes, 0, limit + large.Bytes);
        }

        Assert.NotNull(runs.Find(modest, term: 1));
    }

    private static DryRun Counting(int count)
    {
        (var tables, var jobs) = (new JobTables(), new JobSet());
        for (int slot = 0; slot < count; slot++)
        {
            jobs.Add(tables, slot);
        }

        return new DryRun("request", Term: 1, new Selection(), new JobReader(new JobFilter(), null, null), jobs);
    }
}
