namespace JobNode.Api.Config;

/// <summary>Limits how many unknown invitations an address may present per minute.</summary>
/// <remarks>There is no limit over all addresses, since a stranger could use that up to keep newcomers out.</remarks>
internal sealed class GuessLimit(TimeProvider time)
{
    public const int MaxPerMinute = 10;

    /// <summary>Beyond this many addresses, the others may present only known invitations.</summary>
    public const int MaxAddresses = 10_000;

    /// <summary>The failures in the current minute, by address. It is also the lock of <see cref="_minuteBegan"/>.</summary>
    private readonly Dictionary<string, int> _failures = [];
    private long _minuteBegan = time.GetTimestamp();

    /// <summary>Counts an attempt, and says whether its answer may be given.</summary>
    /// <param name="address">The caller's.</param>
    /// <param name="isKnown">Whether it presented an invitation that the cluster knows. That costs nothing.</param>
    public bool TryAttempt(string address, bool isKnown)
    {
        lock (_failures)
        {
            if (time.GetElapsedTime(_minuteBegan) >= TimeSpan.FromMinutes(1))
            {
                _failures.Clear();
                _minuteBegan = time.GetTimestamp();
            }

            if (!_failures.TryGetValue(address, out int failures) && _failures.Count >= MaxAddresses)
            {
                return isKnown;
            }

            if (failures < MaxPerMinute && !isKnown)
            {
                _failures[address] = failures + 1;
            }

            return failures < MaxPerMinute;
        }
    }
}
