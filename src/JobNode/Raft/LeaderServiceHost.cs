using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;

namespace JobNode.Raft;

/// <summary>Work that a node does only while it is the leader.</summary>
internal interface ILeaderService
{
    /// <summary>Runs until the token is canceled. It is called once per term in which this node leads.</summary>
    Task RunAsync(CancellationToken leading);
}

/// <summary>Runs every <see cref="ILeaderService"/> in its own loop, so one that is slow to stop cannot delay the others in the
/// next term.</summary>
internal sealed class LeaderServiceHost(RaftNode raft, IEnumerable<ILeaderService> services, TimeProvider time)
    : BackgroundService
{
    private static readonly TimeSpan RestartDelay = TimeSpan.FromMilliseconds(20);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        Task firstToEnd = await Task.WhenAny(services.Select(service => RunAsync(service, stoppingToken)));
        await firstToEnd;
    }

    private async Task RunAsync(ILeaderService service, CancellationToken stoppingToken)
    {
        while (true)
        {
            CancellationToken leading = await raft.WaitForLeadershipAsync(stoppingToken);
            using var linked = CancellationTokenSource.CreateLinkedTokenSource(leading, stoppingToken);
            try
            {
                await service.RunAsync(linked.Token);
            }
            catch (Exception error) when (error is OperationCanceledException or LeaderLostException)
            {
                // The next leader takes over, which may be this node again.
            }

            await Task.Delay(RestartDelay, time, stoppingToken);
        }
    }
}
