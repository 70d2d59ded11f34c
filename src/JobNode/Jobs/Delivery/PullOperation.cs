using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

internal enum PullKeyKind
{
    /// <summary>The client sent no key, so it cannot retry.</summary>
    None,

    /// <summary>The client may poll with the same key until it gets results.</summary>
    Reusable,

    /// <summary>The first response for the key is final, even if it is empty.</summary>
    Once,
}

internal enum PullStep
{
    /// <summary>Return the outcome to the client.</summary>
    Respond,

    /// <summary>Wait for results, then propose the next command.</summary>
    Wait,

    /// <summary>Propose the next command immediately.</summary>
    Continue,

    /// <summary>
    /// The key is fenced, so this request is either a new poll or a delayed duplicate of an old one. Continue only if the client
    /// is still connected.
    /// </summary>
    ContinueIfConnected,
}

/// <summary>
/// The command sequence of one <c>POST /pullCompleted</c> request. After an empty response a client moves on to a new key, so
/// any results dequeued by a delayed duplicate of its request would be lost. Fencing prevents this using log order alone:
/// <list type="bullet">
/// <item>Each empty pull is logged with a new ID. A later pull with that key takes results only if it cites the latest.</item>
/// <item>A request may cite its own empty pull or, with a reusable key, the one that it found on its first attempt.</item>
/// <item>A request that finds any other ID takes nothing. It logs a new empty pull, which fences all of its duplicates.</item>
/// </list>
/// </summary>
/// <param name="pull">The client's request.</param>
/// <param name="leaseMs">The lease duration, or 0 for a plain pull.</param>
/// <param name="keyKind">The retry semantics of the idempotency key.</param>
internal sealed class PullOperation(Pull pull, uint leaseMs, PullKeyKind keyKind)
{
    /// <summary>A duplicate lease only delays results, so fencing a lease is worth a log entry only for a "once:" key.</summary>
    private readonly bool _isFenced = keyKind == PullKeyKind.Once || (keyKind == PullKeyKind.Reusable && leaseMs == 0);

    private ulong _emptyPull;
    private int _attempts;
    private bool _isLast;
    private bool _isClosing;

    /// <param name="isLast">Whether the client's long poll has timed out.</param>
    public Command Next(bool isLast)
    {
        _attempts++;
        _isLast = isLast;
        var next = new Pull(pull) { Fence = _emptyPull, IsOnce = keyKind == PullKeyKind.Once };
        if (_isClosing)
        {
            // No batch has this key, so the pull finds nothing and only logs the fence.
            next.BatchKey = next.Key;
            next.OldBatchKeys.Clear();
            return new Command { Pull = next };
        }

        bool mustLogFence = _isFenced && isLast && leaseMs == 0;
        next.MayForget = !mustLogFence;
        if (leaseMs == 0)
        {
            return new Command { Pull = next };
        }

        return new Command { Lease = new Lease { Pull = next, DurationMs = leaseMs } };
    }

    /// <summary>
    /// Returns a command that renews the key's lease if it has one, and otherwise takes nothing and leaves no record. It is null
    /// if this pull cannot be a renewal.
    /// </summary>
    public Command? ToRenewal()
    {
        if (leaseMs == 0 || keyKind == PullKeyKind.None || _attempts > 0)
        {
            return null;
        }

        // No batch has this key.
        var renewal = new Pull(pull) { BatchKey = pull.Key, IsOnce = keyKind == PullKeyKind.Once, MayForget = true };
        renewal.OldBatchKeys.Clear();
        return new Command { Lease = new Lease { Pull = renewal, DurationMs = leaseMs } };
    }

    /// <summary>Decides the next step from the outcome of the latest command.</summary>
    public PullStep Handle(Outcome outcome)
    {
        if (outcome.Jobs.Count > 0 || (outcome.IsOver && keyKind == PullKeyKind.Once))
        {
            return PullStep.Respond;
        }

        bool foundOtherFence = outcome.EmptyPull != 0 && outcome.EmptyPull != _emptyPull;
        if (_isFenced && foundOtherFence)
        {
            _emptyPull = outcome.EmptyPull;
            _isClosing |= keyKind == PullKeyKind.Once || _attempts > 1;
            return _isClosing ? PullStep.Continue : PullStep.ContinueIfConnected;
        }

        if (_isFenced && outcome.OwnEmptyPull != 0)
        {
            _emptyPull = outcome.OwnEmptyPull;
        }

        if (_isFenced && _isLast && leaseMs > 0 && !_isClosing)
        {
            // An empty lease leaves no record, so fence the key with a plain pull.
            _isClosing = true;
            return PullStep.Continue;
        }

        return _isClosing || _isLast ? PullStep.Respond : PullStep.Wait;
    }
}
