using JobNode.Hashing.Chains;
using JobNode.Jobs;

namespace JobNode.Runner;

/// <summary>
/// What a rechecked chain has computed only once. It is cut into pieces, and the chain's published progress follows the pieces
/// whose <see cref="Check"/> has agreed, without a gap. Not thread-safe.
/// </summary>
internal sealed class UnconfirmedWork(Chain chain)
{
    /// <summary>Just below the duration of a kernel call, so that a flood of tiny jobs does not cut tiny pieces.</summary>
    private static readonly TimeSpan MinPiece = TimeSpan.FromMilliseconds(2);

    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(1);

    /// <summary>In the order of the chain.</summary>
    private readonly Queue<Check> _checks = new();

    /// <summary>The end of the last piece. The next starts from this very copy, so no bit can flip unnoticed between them.
    /// </summary>
    private (Digest512 Digest, ulong Done) _cut = (chain.Digest, chain.Done);

    /// <summary>The sum of <see cref="Check.Time"/>.</summary>
    private TimeSpan _time;
    private bool _isSpoiled;

    /// <summary>The time in a lane since the last cut. The chain's hash thread adds to it.</summary>
    public TimeSpan Uncut { get; set; }

    public bool HasWholePiece => Uncut >= MinPiece;

    public bool HasChecks => _checks.Count > 0;

    /// <summary>Whether the chain must leave its lane: it is too far ahead of its checks, or one has failed.</summary>
    public bool IsBlocking => _isSpoiled || _time >= MaxTime;

    /// <summary>Whether the chain neither has a lane nor waits for one, until all its checks have ended.</summary>
    public bool IsParked { get; set; }

    /// <summary>Ends a piece at the chain's current digest.</summary>
    /// <returns>Null if the chain has not advanced.</returns>
    public Check? Cut()
    {
        if (chain.Done == _cut.Done)
        {
            return null;
        }

        var piece = new ChainPiece(_cut.Digest, _cut.Done, chain.Done, chain.Function.Kind);
        _cut = (chain.Digest, chain.Done);
        var check = new Check(chain, piece, _cut.Digest, Uncut);
        _checks.Enqueue(check);
        _time += Uncut;
        Uncut = TimeSpan.Zero;
        return check;
    }

    /// <returns>Whether both computations agree.</returns>
    public bool Compare(Check check)
    {
        bool agree = check.Digest == check.Expected;
        check.HasEnded = true;
        _isSpoiled |= !agree;
        return agree;
    }

    /// <summary>Publishes the progress that the ended checks have confirmed.</summary>
    public void Confirm()
    {
        while (_checks.TryPeek(out Check? check) && check.HasEnded)
        {
            _checks.Dequeue();
            _time -= check.Time;
            if (!_isSpoiled)
            {
                chain.PublishPoint(check.Expected, check.Iterations);
            }
        }
    }

    /// <summary>After a failed check, returns the chain to its confirmed progress. It must have no lane and no checks.</summary>
    public void DiscardIfSpoiled()
    {
        if (_isSpoiled)
        {
            chain.Rewind();
            _cut = (chain.Digest, chain.Done);
            _isSpoiled = false;
        }
    }
}
