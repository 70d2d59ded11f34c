using JobNode.Harness;

namespace JobNode.Tests.Support;

/// <summary>Polls a condition in real time, and fails the test if it does not hold within two minutes.</summary>
internal static class Wait
{
    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);

    public static Task UntilAsync(Func<bool> condition, string expectation) => UntilAsync(condition, () => expectation);

    public static Task UntilAsync(Func<bool> condition, Func<string> expectation) =>
        UntilAsync(() => Task.FromResult(condition()), expectation);

    public static async Task UntilAsync(Func<Task<bool>> condition, Func<string> expectation)
    {
        for (int left = 2400; ; left--)
        {
            try
            {
                if (await condition())
                {
                    return;
                }
            }
            catch (ObjectDisposedException) when (left > 0)
            {
                // A node is between two instances. If it never returns, the last attempt throws.
            }

            if (left == 0)
            {
                Assert.Fail($"within two minutes: {expectation()}");
            }

            await RealTime.DelayAsync(PollInterval);
        }
    }
}
