using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// Tells whether this node is the leader. Raft answers no message until all that waits for the end of its own tokens has run. So
/// nothing else may use those, and the token of this class ends on another thread.
/// </summary>
internal sealed class RaftNode(IRaftCluster raft)
{
    private readonly Lock _lock = new();
    private CancellationToken _libraryToken;
    private CancellationToken _token;
    private Action _cancel = () => { };

    /// <summary>Ends when this node is no longer the leader.</summary>
    public CancellationToken LeadershipToken
    {
        get
        {
            CancellationToken libraryToken = raft.LeadershipToken;
            lock (_lock)
            {
                if (libraryToken != _libraryToken)
                {
                    // Raft may still be busy with others that it has to tell.
                    _cancel();
                    var ended = new CancellationTokenSource();
                    Action end = () => _ = ended.CancelAsync();
                    (_libraryToken, _token, _cancel) = (libraryToken, ended.Token, end);
                    libraryToken.UnsafeRegister(_ => end(), null);
                }

                return _token;
            }
        }
    }

    /// <summary>Waits until this node leads, and has applied all entries of earlier leaders.</summary>
    public async Task<CancellationToken> WaitForLeadershipAsync(CancellationToken token)
    {
        await raft.WaitForLeadershipAsync(token);
        return LeadershipToken;
    }

    /// <summary>Asks the other voters whether this node still leads, and waits until it has applied everything acknowledged so
    /// far.</summary>
    /// <remarks>DotNext's own read barrier uses up a processor between the end of leadership and the next election.</remarks>
    /// <returns>False if it has lost leadership, or its log has failed.</returns>
    public async Task<bool> ReadBarrierAsync(CancellationToken token)
    {
        CancellationToken leading = LeadershipToken;
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(leading, token);
        try
        {
            long last = raft.AuditTrail.LastEntryIndex;
            await raft.ForceReplicationAsync(linked.Token);
            await raft.AuditTrail.WaitForApplyAsync(last, linked.Token);
            return !leading.IsCancellationRequested;
        }
        catch (Exception error) when (
            error is NotLeaderException or LogFailedException
                || (error is OperationCanceledException && leading.IsCancellationRequested && !token.IsCancellationRequested))
        {
            return false;
        }
    }
}
