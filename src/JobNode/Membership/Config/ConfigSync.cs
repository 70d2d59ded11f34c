using System.Threading.Channels;
using JobNode.Client.Runtime;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Transport;

namespace JobNode.Membership.Config;

/// <summary>Fetches the config from the leader when its report shows that it has changed, or when a caller needs it now.
/// </summary>
/// <remarks>
/// The config holds the cluster's stored tokens, settings and revocations. A successful fetch gives this node a lease: it may
/// treat its copy as current for <see cref="Lease"/>, counted from the start of the fetch. That is safe because the leader
/// answers after a read barrier. A report with a matching digest gives no lease: it may come from a deposed leader, or have
/// waited in a buffer while this process was suspended.
/// </remarks>
internal sealed class ConfigSync(
    LeaderClient leader,
    ClusterNetwork network,
    LeaderConfig leaderConfig,
    KnownConfig known,
    TimeProvider time,
    [FailureClock] TimeProvider failureClock) : BackgroundService, IFaultSource
{
    /// <summary>How long a removed token may still work on a node that has not heard of its removal.</summary>
    public static readonly TimeSpan Lease = TimeSpan.FromSeconds(3);

    /// <summary>This node warns once so many reports in a row, one per second, have shown a config that it has not
    /// fetched.</summary>
    private const int ReportsBeforeWarning = 10;

    /// <summary>How often the lease is renewed, once per report, after the last request that needed it. It then lapses, so that
    /// an idle node costs the leader nothing.</summary>
    private const int IdleRenewals = 30;

    private const string CannotFetch = "This node cannot fetch the cluster's config from the leader, so it refuses requests "
        + "that depend on it. Check the network between them, or restart this node.";

    private static readonly TimeSpan FetchTimeout = TimeSpan.FromSeconds(10);

    /// <summary>This is long enough for an election, or for a starting node to find its leader.</summary>
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(3);

    /// <summary>The pause between fetches. It limits their rate, because each costs the leader a round trip to a quorum, and
    /// anybody can trigger one by presenting a wrong token.</summary>
    private static readonly TimeSpan FetchInterval = TimeSpan.FromMilliseconds(50);

    private readonly Channel<bool> _wakeUps =
        Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Completes when a fetch next ends.</summary>
    private TaskCompletionSource _fetchEnded = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>When the last fetch that has ended began.</summary>
    private long _attemptedAt = long.MinValue;

    /// <summary>When the last successful fetch began.</summary>
    private long _confirmedAt = long.MinValue;

    private int _renewalsLeft;

    /// <summary>How many reports in a row have shown another config, although no fetch has succeeded in between.</summary>
    private int _reportsBehind;

    /// <summary>Whether this node leads, or has a lease on its config. A deposed leader that has not noticed yet can neither
    /// commit nor pass a read barrier.</summary>
    public bool IsCurrent => leaderConfig.IsLeading || Volatile.Read(ref _confirmedAt) >= LeaseCutoff;

    private long LeaseCutoff => time.GetTimestamp() - (long)(Lease.TotalSeconds * time.TimestampFrequency);

    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarning(
        WarningKind.StaleConfig, () => Volatile.Read(ref _reportsBehind) < ReportsBeforeWarning ? known.Warning : CannotFetch);

    public void OnReport(Report report)
    {
        known.RetrySave();
        if (report.HasConfigDigest && report.ConfigDigest != known.Current.Digest)
        {
            Interlocked.Increment(ref _reportsBehind);
            _wakeUps.Writer.TryWrite(true);
        }
        else
        {
            Volatile.Write(ref _reportsBehind, 0);
        }

        if (Volatile.Read(ref _renewalsLeft) > 0 && !leaderConfig.IsLeading)
        {
            Interlocked.Decrement(ref _renewalsLeft);
            _wakeUps.Writer.TryWrite(true);
        }
    }

    /// <summary>Renews the lease in the background for a while, so that the next requests need not wait for it.</summary>
    public void KeepCurrent() => Volatile.Write(ref _renewalsLeft, IdleRenewals);

    /// <summary>Makes one attempt to get a lease, if a leader is known.</summary>
    public Task<bool> TryConfirmAsync(CancellationToken token) => TryConfirmAsync(LeaseCutoff, token);

    /// <summary>Gets the config as it is at the call, and waits a few seconds for a leader if necessary.</summary>
    public async Task<bool> TryRefreshAsync(CancellationToken token)
    {
        long askedAt = time.GetTimestamp();
        using var timeout = new TimeoutTokenSource(LeaderTimeout, failureClock, token);
        try
        {
            while (!await TryConfirmAsync(askedAt, timeout.Token) && time.GetElapsedTime(askedAt) < LeaderTimeout)
            {
                await Task.Delay(FetchInterval, time, token);
            }
        }
        catch (OperationCanceledException) when (!token.IsCancellationRequested)
        {
            // The leader is silent.
        }

        return Volatile.Read(ref _confirmedAt) >= askedAt;
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        try
        {
            await foreach (bool _ in _wakeUps.Reader.ReadAllAsync(stoppingToken))
            {
                long startedAt = time.GetTimestamp();
                if (leader.Address is { } address && await TryFetchAsync(address, stoppingToken))
                {
                    Volatile.Write(ref _confirmedAt, startedAt);
                    Volatile.Write(ref _reportsBehind, 0);
                }

                EndFetch(startedAt);
                await Task.Delay(FetchInterval, time, stoppingToken);
            }
        }
        finally
        {
            // No further fetch will run, so release all current and future callers that wait for one.
            EndFetch(long.MaxValue);
        }
    }

    private void EndFetch(long startedAt)
    {
        Volatile.Write(ref _attemptedAt, startedAt);
        Interlocked.Exchange(ref _fetchEnded, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
    }

    /// <summary>Waits for a successful fetch that began at a timestamp or later. Gives up if one fails that began after the call.
    /// </summary>
    private async Task<bool> TryConfirmAsync(long since, CancellationToken token)
    {
        long askedAt = time.GetTimestamp();
        while (true)
        {
            Task ended = Volatile.Read(ref _fetchEnded).Task;
            bool wasAttempted = Volatile.Read(ref _attemptedAt) >= askedAt;
            bool isConfirmed = Volatile.Read(ref _confirmedAt) >= since;
            if (isConfirmed || wasAttempted || leader.Address is null)
            {
                return isConfirmed;
            }

            _wakeUps.Writer.TryWrite(true);
            await ended.WaitAsync(token);
        }
    }

    /// <summary>A failure needs no handling: callers and reports cause further attempts, and in the end the warning.</summary>
    private async Task<bool> TryFetchAsync(string address, CancellationToken token)
    {
        using var timeout = new TimeoutTokenSource(FetchTimeout, failureClock, token);
        Task fetch = leader.IsSelf ? leaderConfig.ReadViewAsync(timeout.Token) : FetchAsync(address, timeout.Token);
        while (!fetch.IsCompleted)
        {
            // A silent leader must not hold up the requests for its successor.
            if (leader.Address is { } current && current != address)
            {
                await timeout.CancelAsync();
            }

            await fetch.WaitAsync(FetchInterval, time, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return fetch.IsCompletedSuccessfully;
    }

    private async Task FetchAsync(string address, CancellationToken token)
    {
        var request = new RulesRequest { KnownDigest = known.Current.Digest };
        RulesReply reply = await network.ClientOf(address).ReadRulesAsync(request, cancellationToken: token);
        if (reply.Config is { } config && !leaderConfig.IsLeading)
        {
            known.Adopt(config);
        }
    }
}
