using System.Collections.Concurrent;
using JobNode.Tests.Support;
using Xunit.Abstractions;

namespace JobNode.Tests.Cluster;

/// <summary>
/// The window for a fault in a membership change may be one sync wide, so random faults miss it. These tests inject each
/// <see cref="StepFault"/> at given steps instead. By default, those are the saves of the configuration. With STEPS=all, as in
/// <c>make chaos</c>, they are all syncs and messages of a run without faults. CHANGE=snapshot runs only that change.
/// </summary>
[Collection(nameof(ManyClusters))]
public sealed class InterruptionTests(ITestOutputHelper output)
{
    private const int Parallelism = 7;

    [Fact]
    public async Task After_a_fault_at_any_step_all_voters_have_one_configuration_and_every_job()
    {
        bool isWhole = Environment.GetEnvironmentVariable("STEPS") == "all";
        string[] changes = Environment.GetEnvironmentVariable("CHANGE") is { Length: > 0 } only
            ? [only]
            : [.. MembershipChange.All.Keys];
        var runs = new List<(string Change, Step Step, StepFault Fault)>();
        foreach (string change in changes)
        {
            Step[] steps = isWhole ? await FindStepsAsync(change) : [new("subject syncs voters.new")];
            runs.AddRange(steps.SelectMany(step => Enum.GetValues<StepFault>().Select(fault => (change, step, fault))));
        }

        var failures = new ConcurrentQueue<string>();
        var missed = new ConcurrentQueue<string>();
        await Parallel.ForEachAsync(runs.Index(), new ParallelOptions { MaxDegreeOfParallelism = Parallelism }, async (item, _) =>
        {
            (string change, Step step, StepFault fault) = item.Item;
            await using var run = new Interruption(MembershipChange.All[change](), step, fault);
            if (await Record.ExceptionAsync(run.RunAsync) is { } error)
            {
                failures.Enqueue(run.Log.SaveFailure($"interruption-{item.Index}", $"{change}, {fault} at '{step}': {error}"));
            }
            else if (!run.IsInjected)
            {
                missed.Enqueue($"{change}: {step}");
            }
        });

        output.WriteLine($"{runs.Count} runs, {failures.Count} failed; the timing of {missed.Count} did not lead to their step");
        Assert.True(failures.IsEmpty, string.Join('\n', failures));
        Assert.True(isWhole ? missed.Count < runs.Count / 2 : missed.IsEmpty, $"not reached: {string.Join(", ", missed)}");
    }

    private async Task<Step[]> FindStepsAsync(string change)
    {
        await using var run = new Interruption(MembershipChange.All[change](), target: null, default);
        await run.RunAsync();
        IEnumerable<string> kinds = run.Steps.CountBy(step => step.What).Select(kind => $"{kind.Key} ({kind.Value})");
        output.WriteLine($"{change} has {run.Steps.Count} steps: {string.Join(", ", kinds)}");
        return [.. run.Steps];
    }
}
