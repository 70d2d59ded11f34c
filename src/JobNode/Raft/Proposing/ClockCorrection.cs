using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Raft.Proposing;

/// <summary>Rewinds the log time if an earlier leader's wrong clock left it ahead of this leader's. It never decreases otherwise:
/// until the wall clock caught up, jobs would get wrong timestamps and none would expire.</summary>
internal sealed partial class ClockCorrection(
    ReplicatedJobs jobs, Proposer proposer, TimeProvider time, ILogger<ClockCorrection> logger) : ILeaderService
{
    /// <summary>How far the log time must be ahead of this node's clock to be rewound. Healthy clocks differ by less.</summary>
    private static readonly TimeSpan MinSkew = TimeSpan.FromMinutes(1);

    /// <summary>The skew must show in two consecutive checks, because the local clock may be behind just after boot.</summary>
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMinutes(1);

    public async Task RunAsync(CancellationToken leading)
    {
        bool wasAhead = false;
        while (true)
        {
            var latest = DateTimeOffset.FromUnixTimeMilliseconds(jobs.Read(tables => tables.LastTimeMs));
            bool isAhead = latest - time.GetUtcNow() > MinSkew;
            if (wasAhead && isAhead)
            {
                await ExpireLeasesAsync(leading);
                await proposer.ProposeAsync([new Command { RewindClock = true }], leading);
                LogTurnedBack(logger, latest);
            }

            wasAhead = isAhead;
            await Task.Delay(CheckInterval, time, leading);
        }
    }

    /// <summary>
    /// Expires the leases that are due by the wrong clock, by pulling from an empty batch; any other pull would have expired them
    /// too. Otherwise, rewinding by more than 56 years would give them timestamps before 1970, and older versions reject such
    /// snapshots. The first pull also brings the state's time up to date, so that the other leases keep exactly their remaining
    /// time.
    /// </summary>
    private async Task ExpireLeasesAsync(CancellationToken token)
    {
        do
        {
            ByteString unique = JobId.Create(time.GetUtcNow()).ToBytes();
            await proposer.ProposeAsync(
                [new Command { Pull = new Pull { Key = unique, BatchKey = unique, Top = 1 } }], token);
        }
        while (jobs.Read(tables => tables.Deliveries.Pulls.NextExpiry?.ExpiryMs <= tables.LastTimeMs));
    }

    [LoggerMessage(1, LogLevel.Warning, "A clock was wrong, and jobs had times up to {Latest:u}. They were corrected.",
        EventName = "LogTurnedBack")]
    private static partial void LogTurnedBack(ILogger logger, DateTimeOffset latest);
}
