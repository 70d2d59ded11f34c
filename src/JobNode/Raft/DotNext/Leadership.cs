using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// Tells whether this node is the leader. Raft answers no message until all that waits for the end of its own tokens has run. So
/// nothing else may use those, and the token of this class ends on another thread.
/// </summary>
internal sealed class Leadership(IRaftCluster raft)
{
    private readonly Lock _gate = new();
    private CancellationToken _ofRaft;
    private CancellationToken _token;
    private Action _end = () => { };

    /// <summary>Ends when this node is no longer the leader.</summary>
    public CancellationToken Token
    {
        get
        {
            CancellationToken ofRaft = raft.LeadershipToken;
            lock (_gate)
            {
                if (ofRaft != _ofRaft)
                {
                    // Raft may still be busy with others that it has to tell.
                    _end();
                    var ended = new CancellationTokenSource();
                    Action end = () => _ = ended.CancelAsync();
                    (_ofRaft, _token, _end) = (ofRaft, ended.Token, end);
                    ofRaft.UnsafeRegister(_ => end(), null);
                }

                return _token;
            }
        }
    }

    /// <summary>Waits until this node leads, and has applied all entries of earlier leaders.</summary>
    public async Task<CancellationToken> WaitAsync(CancellationToken token)
    {
        await raft.WaitForLeadershipAsync(token);
        return Token;
    }

    /// <summary>Asks the other voters whether this node still leads, and waits until it has applied everything acknowledged so
    /// far.</summary>
    /// <remarks>DotNext's own read barrier uses up a processor between the end of leadership and the next election.</remarks>
    /// <returns>False if it has lost leadership, or its log has failed.</returns>
    public async Task<bool> ConfirmAsync(CancellationToken token)
    {
        CancellationToken leading = Token;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(leading, token);
        try
        {
            long last = raft.AuditTrail.LastEntryIndex;
            await raft.ForceReplicationAsync(either.Token);
            await raft.AuditTrail.WaitForApplyAsync(last, either.Token);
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
