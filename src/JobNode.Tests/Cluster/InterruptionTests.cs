using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>
/// The window for a fault in a membership change may be one sync wide, so random faults miss it. These tests inject each
/// <see cref="StepFault"/> at given steps instead. By default, that is the save of the configuration. With STEPS=all, as in
/// <c>make chaos</c>, it is every sync and message of a run without faults.
/// </summary>
[SystemTest]
public sealed class InterruptionTests(ITestOutputHelper output)
{
    public static IEnumerable<object[]> Faults =>
        from change in MembershipChange.All.Keys
        from fault in Enum.GetNames<StepFault>()
        select new object[] { change, fault };

    [Theory]
    [MemberData(nameof(Faults))]
    public async Task After_a_fault_at_any_step_all_voters_have_one_configuration_and_every_job(string change, string fault)
    {
        Step[] steps = Environment.GetEnvironmentVariable("STEPS") == "all"
            ? await FindStepsAsync(change)
            : [new("subject syncs voters.new")];
        var failures = new ConcurrentQueue<string>();
        int injected = 0;

        // Five voters send twice the heartbeats of three. Without enough CPU for those, no leader lasts.
        ParallelOptions bound = ManyClusters.Bound;
        bound.MaxDegreeOfParallelism /= MembershipChange.All[change]().Voters.Length > 3 ? 2 : 1;
        await Parallel.ForAsync(0, steps.Length, bound, async (i, _) =>
        {
            await using var run = new Interruption(MembershipChange.All[change](), steps[i], Enum.Parse<StepFault>(fault));
            if (await Record.ExceptionAsync(run.RunAsync) is { } error)
            {
                failures.Enqueue(run.Log.SaveFailure($"{change}-{fault}-{i}", $"{steps[i]}: {error}"));
            }

            Interlocked.Add(ref injected, run.IsInjected ? 1 : 0);
        });

        // Who wins an election, and how many messages it takes, differs from run to run.
        output.WriteLine($"injected at {injected} of {steps.Length} steps; the others did not occur again");
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
        Assert.NotEqual(0, injected);
    }

    private async Task<Step[]> FindStepsAsync(string change)
    {
        await using var run = new Interruption(MembershipChange.All[change](), target: null, default);
        await run.RunAsync();
        output.WriteLine(string.Join('\n', run.Steps.CountBy(step => step.What).Select(kind => $"{kind.Value} × {kind.Key}")));
        return [.. run.Steps];
    }
}
