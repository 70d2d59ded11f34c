using JobNode.Client.Api;

namespace JobNode.Client.Consuming;

/// <summary>Keeps results whose lease has expired apart from the others, since one may have killed its consumer.</summary>
/// <remarks>
/// One crash can leave thousands, and a pull for each would be slow. So the pulls grow with the number that this process has
/// survived.
/// </remarks>
internal sealed class CrashIsolation
{
    /// <summary>A pull with an expired result has at most 1 + (expired results taken so far) / this many results.</summary>
    private const int SurvivalsPerResult = 16;

    private long _taken;

    /// <summary>How many results the next pull should ask for. Those that were handed back are likely to come next.</summary>
    public long MaxTop { get; private set; } = long.MaxValue;

    /// <summary>Returns how many of a pull's first results may stay together. The caller hands the others back.</summary>
    public int Admit(List<PulledJob> jobs)
    {
        int firstExpired = jobs.FindIndex(job => job.LeaseExpired);
        MaxTop = firstExpired < 0 ? long.MaxValue : 1 + (_taken / SurvivalsPerResult);
        int count = (int)Math.Clamp(MaxTop, firstExpired, jobs.Count);
        _taken += jobs.Take(count).Count(job => job.LeaseExpired);
        return count;
    }
}
