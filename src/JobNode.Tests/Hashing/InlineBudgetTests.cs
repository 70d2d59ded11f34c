using System.Runtime.InteropServices;
using JobNode.Hashing;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Hashing;

public sealed unsafe class InlineBudgetTests
{
    [Fact]
    public void Only_very_short_work_runs_inline()
    {
        Assert.Equal(100, CountInline(expectedMs: 0.1, pauseMs: 1_000));
        Assert.Equal(0, CountInline(expectedMs: 1, pauseMs: 1_000));
    }

    /// <summary>More would keep a core busy at normal priority, and fewer would waste time on context switches.</summary>
    [Theory]
    [InlineData(0, 50)]
    [InlineData(0.19, 50)]
    [InlineData(0.2, 100)]
    public void Every_second_call_runs_inline_unless_the_pauses_are_as_long_as_the_calls(double pauseMs, int inline) =>
        Assert.Equal(inline, CountInline(expectedMs: 0.2, pauseMs));

    [Fact]
    public void Work_that_is_shorter_than_its_handover_always_runs_inline() =>
        Assert.Equal(100, CountInline(expectedMs: 0.005, pauseMs: 0));

    /// <summary>Returns how many of a hundred equal calls run inline.</summary>
    private static int CountInline(double expectedMs, double pauseMs)
    {
        var clock = new FakeTimeProvider();
        var budget = new InlineBudget(clock);
        var expected = TimeSpan.FromMilliseconds(expectedMs);
        ulong count = 0;
        var call = new KernelCall { Code = &Increment, State = &count };
        for (int i = 0; i < 100; i++)
        {
            if (!budget.TryRun(call, expected))
            {
                // The idle thread runs the call instead.
                clock.Advance(expected);
            }

            clock.Advance(TimeSpan.FromMilliseconds(pauseMs));
        }

        return (int)count;
    }

    [UnmanagedCallersOnly]
    private static void Increment(ulong* state, ulong* scratch, ulong* constants, ulong steps) => (*state)++;
}
