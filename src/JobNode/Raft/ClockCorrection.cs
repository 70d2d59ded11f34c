using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Raft;

/// <summary>
/// Corrects the time of the replicated state if it is ahead of this leader's clock, because an earlier leader's clock was wrong.
/// That time never goes back by itself: until the calendar caught up, jobs would get wrong times, and none would be forgotten.
/// </summary>
internal sealed partial class ClockCorrection(
    ReplicatedJobs jobs, Proposer proposer, TimeProvider time, ILogger<ClockCorrection> logger) : ILeaderService
{
    /// <summary>More than the clocks of healthy nodes differ.</summary>
    private static readonly TimeSpan MinSkew = TimeSpan.FromMinutes(1);

    /// <summary>While a machine starts, its own clock may be behind.</summary>
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMinutes(1);

    /// <summary>Looks every minute, as long as this node leads.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        for (bool wasAhead = false; ; await Task.Delay(CheckInterval, time, leading))
        {
            var latest = DateTimeOffset.FromUnixTimeMilliseconds(jobs.Read(tables => tables.LastTimeMs));
            bool isAhead = latest - time.GetUtcNow() > MinSkew;
            if (wasAhead && isAhead)
            {
                await EndLeasesAsync(leading);
                await proposer.ProposeAsync([new Command { TurnBack = true }], leading);
                LogTurnedBack(logger, latest);
            }

            wasAhead = isAhead;
        }
    }

    /// <summary>
    /// Lets pulls from an empty batch end the leases that are over according to the wrong clock, as any other pull would have
    /// done. If it was more than 56 years ahead, they would otherwise get times before 1970, and earlier builds refuse snapshots
    /// with such times. The first pull also brings the time of the state up to now, from which the others keep what they have
    /// left.
    /// </summary>
    private async Task EndLeasesAsync(CancellationToken token)
    {
        do
        {
            ByteString unique = JobId.Create(time.GetUtcNow()).ToBytes();
            await proposer.ProposeAsync(
                [new Command { Pull = new Pull { Key = unique, BatchKey = unique, Top = 1 } }], token);
        }
        while (jobs.Read(tables => tables.Pulls.NextExpiry?.ExpiryMs <= tables.LastTimeMs));
    }

    [LoggerMessage(1, LogLevel.Warning, "A clock was wrong, and jobs had times up to {Latest:u}. They were corrected.",
        EventName = "LogTurnedBack")]
    private static partial void LogTurnedBack(ILogger logger, DateTimeOffset latest);
}
