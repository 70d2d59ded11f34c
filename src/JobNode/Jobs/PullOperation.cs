using JobNode.Jobs.Legacy;
using JobNode.Protocol;

namespace JobNode.Jobs;

internal enum PullKeyKind
{
    /// <summary>The client sent none, so it cannot retry.</summary>
    None,

    /// <summary>The client may poll with it until there are results.</summary>
    Reusable,

    /// <summary>Its first answer is final, even if it is empty.</summary>
    Once,
}

internal enum PullStep
{
    /// <summary>Answer the client with the outcome.</summary>
    Respond,

    /// <summary>Wait for results, then send the next command.</summary>
    Wait,

    /// <summary>Send the next command at once.</summary>
    Continue,

    /// <summary>The key has an empty answer, so this call is a new poll or a late copy of an old one. Continue only if its client
    /// is still connected.</summary>
    ContinueIfConnected,
}

/// <summary>
/// The commands of one call of <c>POST /pullCompleted</c>. After an empty answer, a client goes on with a new key, so whatever a
/// delayed copy of its call took would be lost. Only the order of the log prevents that:
/// <list type="bullet">
/// <item>Each empty answer to a key is logged with a new number, and a pull takes results only if it names the latest.</item>
/// <item>A call may name its own, or, with a reusable key, the one that it met at its first attempt.</item>
/// <item>A call that meets any other takes nothing. It logs a new empty answer, which fences all its copies.</item>
/// </list>
/// </summary>
/// <param name="pull">What the client asks for.</param>
/// <param name="leaseMs">0 for no lease.</param>
/// <param name="keyKind">The kind of its key.</param>
internal sealed class PullOperation(Pull pull, uint leaseMs, PullKeyKind keyKind)
{
    public const string OncePrefix = "once:";

    /// <summary>A late copy of a lease only delays results, so only a once: key is worth a log entry for it.</summary>
    private readonly bool _isFenced = keyKind == PullKeyKind.Once || (keyKind == PullKeyKind.Reusable && leaseMs == 0);

    private ulong _emptyPull;
    private int _attempts;
    private bool _isLast;
    private bool _isClosing;

    /// <param name="isLast">Whether the client's wait is over.</param>
    public Command Next(bool isLast)
    {
        _attempts++;
        _isLast = isLast;
        var next = new Pull(pull) { Again = _emptyPull, IsOnce = keyKind == PullKeyKind.Once };
        if (_isClosing)
        {
            // No batch has this key.
            next.BatchKey = next.Key;
            next.OldBatchKeys.Clear();
            return new Command { Pull = next };
        }

        next.MayForget = !(_isFenced && isLast && leaseMs == 0);
        if (leaseMs == 0)
        {
            return new Command { Pull = next };
        }

        var lease = new Lease { Pull = next, DurationMs = leaseMs };
        PullAge.Initialize(lease);
        return new Command { Lease = lease };
    }

    /// <summary>Decides what follows the outcome of the last command.</summary>
    public PullStep Handle(Outcome outcome)
    {
        if (outcome.Jobs.Count > 0 || (outcome.IsOver && keyKind == PullKeyKind.Once))
        {
            return PullStep.Respond;
        }

        if (_isFenced && outcome.EmptyPull != 0 && outcome.EmptyPull != _emptyPull)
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
            // A lease that finds nothing is never logged.
            _isClosing = true;
            return PullStep.Continue;
        }

        return _isClosing || _isLast ? PullStep.Respond : PullStep.Wait;
    }
}
