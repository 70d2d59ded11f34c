using System.Globalization;
using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>Progress in opening a time lock. Anyone who obtains its serialized form can skip the work done so far.</summary>
internal sealed class UnlockState(TimeLock timeLock)
{
    private int _chain = 1;
    private Digest512 _start = timeLock.FirstStart;

    /// <summary>Whether <see cref="_start"/> was read from saved progress, where nothing protects it from corruption.</summary>
    private bool _isStartSaved;

    /// <summary>The remaining piece of the current chain. The caller may store its progress here.</summary>
    public ChainPiece Remaining { get; set; } = TimeLock.CreatePiece(timeLock.FirstStart, 0, timeLock.Iterations);

    /// <summary>Whether the current chain failed its check and is being recomputed.</summary>
    public bool IsRetrying { get; private set; }

    /// <summary>The fraction of the total work completed, from 0 to 1.</summary>
    public double Progress => (_chain - 1 + ((double)Remaining.Done / timeLock.Iterations)) / timeLock.Chains;

    /// <summary>Returns null unless the last chain has been computed to its end.</summary>
    /// <exception cref="InvalidDataException">The secret fails authentication.</exception>
    public byte[]? FindSecret() =>
        timeLock.IsValidEnd(timeLock.Chains, Remaining.Digest) ? timeLock.Decrypt(Remaining.Digest) : null;

    /// <summary>Returns null if the text is malformed or belongs to a different lock.</summary>
    public static UnlockState? Parse(string text, TimeLock timeLock)
    {
        if (text.TrimEnd().Split(' ') is not [var sum, var number, var first, var count, var last] || sum != timeLock.Sum)
        {
            return null;
        }

        if (!int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out int chain)
            || !Digest512.TryParse(first, out Digest512 start)
            || !ulong.TryParse(count, NumberStyles.None, CultureInfo.InvariantCulture, out ulong done)
            || !Digest512.TryParse(last, out Digest512 digest))
        {
            return null;
        }

        if (chain < 1 || chain > timeLock.Chains || done > timeLock.Iterations)
        {
            return null;
        }

        return new UnlockState(timeLock)
        {
            _chain = chain,
            _start = chain == 1 ? timeLock.FirstStart : start,
            _isStartSaved = chain > 1,
            Remaining = TimeLock.CreatePiece(digest, done, timeLock.Iterations),
        };
    }

    public override string ToString() => $"{timeLock.Sum} {_chain} {_start} {Remaining.Done} {Remaining.Digest}\n";

    /// <summary>Advances to the next chain, or restarts the current one if it fails its check.</summary>
    /// <param name="ends">The computed end of <see cref="Remaining"/>, possibly from several cores.</param>
    /// <returns>The secret if this was the last chain; otherwise null.</returns>
    /// <exception cref="InvalidDataException">The chain failed its check twice, or the secret fails authentication.</exception>
    public byte[]? CompleteChain(IEnumerable<Digest512> ends)
    {
        Digest512 end = ends.FirstOrDefault(end => timeLock.IsValidEnd(_chain, end));
        bool isValid = timeLock.IsValidEnd(_chain, end);
        if (!isValid && IsRetrying)
        {
            string advice = _isStartSaved
                ? "Either the saved progress is corrupt, or the lock is. Restore the .place file from a backup, or move it "
                    + "away to start over."
                : "Either this lock was tampered with, or it was created on faulty hardware. Try another copy.";
            throw new InvalidDataException($"chain {_chain} of {timeLock.Chains} has a wrong end on every core. {advice}");
        }

        if (isValid && _chain == timeLock.Chains)
        {
            Remaining = Remaining with { Digest = end, Done = timeLock.Iterations };
            return timeLock.Decrypt(end);
        }

        if (isValid)
        {
            _start = timeLock.StartAfter(_chain, end);
            _isStartSaved = false;
            _chain++;
        }

        IsRetrying = !isValid;
        Remaining = TimeLock.CreatePiece(_start, 0, timeLock.Iterations);
        return null;
    }
}
