using System.Diagnostics;

namespace JobNode.Chaos;

internal static class Poll
{
    /// <returns>False on timeout.</returns>
    public static async Task<bool> UntilAsync(TimeSpan timeout, Func<Task<bool>> condition, int intervalMs = 100)
    {
        for (long begin = Stopwatch.GetTimestamp(); !await condition(); await Task.Delay(intervalMs))
        {
            if (Stopwatch.GetElapsedTime(begin) > timeout)
            {
                return false;
            }
        }

        return true;
    }
}
