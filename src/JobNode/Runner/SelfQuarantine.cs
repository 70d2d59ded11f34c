using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Runner;

/// <summary>
/// Quarantines this node once it has contradicted itself on a rechecked chain, or a device has miscalculated. That chain has come
/// to no harm, but the node's other jobs are computed only once.
/// </summary>
internal sealed partial class SelfQuarantine(
    HashPool pool, CommandRouter router, DataDirectory directory, ILogger<SelfQuarantine> logger) : BackgroundService
{
    /// <summary>Returns once the quarantine is in the log.</summary>
    public async Task QuarantineAsync(string reason, CancellationToken token)
    {
        LogMiscalculated(logger, reason);
        while (!await TryQuarantineAsync(reason, token))
        {
            token.ThrowIfCancellationRequested();
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        await foreach (bool _ in pool.Miscalculations.ReadAllAsync(stoppingToken))
        {
            await QuarantineAsync("It computed a piece of a long chain twice, with different results.", stoppingToken);
        }
    }

    /// <returns>False if the cluster has had no quorum for the whole timeout of a command.</returns>
    private async Task<bool> TryQuarantineAsync(string reason, CancellationToken token)
    {
        try
        {
            await router.SendAsync(new Command { Quarantine = new() { Node = directory.NodeId, Reason = reason } }, token);
            return true;
        }
        catch (NoQuorumException)
        {
            return false;
        }
    }

    [LoggerMessage(1, LogLevel.Error, "This node has miscalculated, and quarantines itself. {Reason}",
        EventName = "LogMiscalculated")]
    private static partial void LogMiscalculated(ILogger logger, string reason);
}
