using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Membership;

public sealed class ReportCountTests
{
    [Fact]
    public void Paused_jobs_count_as_pending_even_if_the_number_of_running_jobs_is_stale()
    {
        var machine = new JobStateMachine();
        QueueFixture.Fill(machine, 3);
        var pause = new Change { Kind = ChangeKind.Pause, Jobs = { RandomCommands.Number(1), RandomCommands.Number(2) } };
        machine.Apply(new Command { Change = pause }, 6);
        var report = new Report();

        report.SetCounts(machine.Tables, running: 3, unsavedIterations: 0, quota: 9);

        Assert.Equal((1UL, 2UL, 2UL), (report.Running, report.Pending, report.Paused));
    }
}
