using System.Globalization;
using JobNode.Jobs;

namespace JobNode.Hashing;

/// <summary>How far a lock is opened. Its text form is as secret as the work that it took is worth.</summary>
internal sealed class UnlockState(TimeLock timeLock)
{
    private int _chain = 1;
    private Digest512 _start = timeLock.FirstStart;

    /// <summary>What is left of the current chain. Whoever computes it may store how far it is.</summary>
    public ChainPart Remaining { get; set; } = new(timeLock.FirstStart, 0, timeLock.Iterations);

    /// <summary>Whether the current chain had a wrong end, so that it must be computed again.</summary>
    public bool IsRetrying { get; private set; }

    /// <summary>From 0 to 1.</summary>
    public double Progress => (_chain - 1 + ((double)Remaining.Done / timeLock.Iterations)) / timeLock.Chains;

    /// <summary>Returns null if the text is damaged, or from the work on another lock.</summary>
    public static UnlockState? Parse(string text, TimeLock timeLock) =>
        text.TrimEnd().Split(' ') is [var sum, var number, var first, var count, var last]
        && sum == timeLock.Sum
        && int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out int chain)
        && chain >= 1 && chain <= timeLock.Chains
        && Digest512.TryParse(first, out Digest512 start)
        && ulong.TryParse(count, NumberStyles.None, CultureInfo.InvariantCulture, out ulong done)
        && done <= timeLock.Iterations
        && Digest512.TryParse(last, out Digest512 digest)
            ? new UnlockState(timeLock)
            {
                _chain = chain,
                _start = start,
                Remaining = new ChainPart(digest, done, timeLock.Iterations),
            }
            : null;

    public override string ToString() => $"{timeLock.Sum} {_chain} {_start} {Remaining.Done} {Remaining.Digest}\n";

    /// <summary>Goes on to the next chain, or repeats this one if its end is wrong.</summary>
    /// <param name="ends">The computed end of <see cref="Remaining"/>, perhaps by several cores.</param>
    /// <returns>The secret, after the last chain.</returns>
    /// <exception cref="InvalidDataException">A repeated chain still has a wrong end, or the secret was changed.</exception>
    public byte[]? CompleteChain(IEnumerable<Digest512> ends)
    {
        Digest512 end = ends.FirstOrDefault(end => timeLock.IsValidEnd(_chain, end));
        bool isValid = timeLock.IsValidEnd(_chain, end);
        if (!isValid && IsRetrying)
        {
            throw new InvalidDataException(
                $"chain {_chain} of {timeLock.Chains} has a wrong end on every core. Either somebody changed this lock, or a "
                + "machine miscalculated when it was made. Try another copy.");
        }

        if (isValid && _chain == timeLock.Chains)
        {
            return timeLock.Decrypt(end);
        }

        if (isValid)
        {
            _start = timeLock.StartAfter(_chain, end);
            _chain++;
        }

        IsRetrying = !isValid;
        Remaining = new ChainPart(_start, 0, timeLock.Iterations);
        return null;
    }
}
