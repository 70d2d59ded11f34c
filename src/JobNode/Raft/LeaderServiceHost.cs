using JobNode.Membership;
using JobNode.Raft.DotNext;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;

namespace JobNode.Raft;

/// <summary>
/// Starts and ends everything that a node does only while it is the leader. Each duty runs until its token is cancelled. A duty
/// that is slow to end never keeps the others from beginning again.
/// </summary>
internal sealed class LeaderServiceHost(
    RaftNode leadership,
    Replicator replicator,
    SchedulerService scheduler,
    VoterReconciler members,
    ClockCorrection time,
    RetentionSweeper expiry,
    EtaService eta,
    TimeProvider clock)
    : BackgroundService
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        Task first = await Task.WhenAny(
            DoAsync(replicator.RunAsync, stoppingToken), // new entries go to the other voters, so that calls are answered
            DoAsync(scheduler.RunAsync, stoppingToken),     // workers join, and get jobs
            DoAsync(members.RunAsync, stoppingToken),    // lost voters are replaced
            DoAsync(time.RunAsync, stoppingToken),    // a wrong clock of an earlier leader does no more harm
            DoAsync(expiry.RunAsync, stoppingToken),   // old jobs make room
            DoAsync(eta.RunAsync, stoppingToken)); // people see when their jobs will be done
        await first;
    }

    private async Task DoAsync(Func<CancellationToken, Task> duty, CancellationToken stoppingToken)
    {
        for (; ; await Task.Delay(Pause, clock, stoppingToken))
        {
            CancellationToken leading = await leadership.WaitForLeadershipAsync(stoppingToken);
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(leading, stoppingToken);
            try
            {
                await duty(ended.Token);
            }
            catch (Exception error) when (error is OperationCanceledException or LeaderLostException)
            {
                // The next leader will go on. That may be this node again.
            }
        }
    }
}
