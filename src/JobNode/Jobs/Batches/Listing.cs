using JobNode.Protocol;

namespace JobNode.Jobs.Batches;

/// <summary>The totals of what a batch, or a client's part of it, lists: all its jobs but the superseded ones.</summary>
/// <param name="All">Its jobs.</param>
/// <param name="Runs">Its runs, or null.</param>
internal readonly record struct Listing(BatchTotals All, RunTotals? Runs)
{
    private static readonly BatchTotals None = new();

    public BatchTotals Superseded => Runs?.Superseded ?? None;

    public int Retained => All.Retained - Superseded.Retained;

    public int Paused => All.Paused - Superseded.Paused;

    public Evictions Evicted => All.Evicted + (Runs?.Evicted ?? default);

    /// <summary>Total iterations, excluding cancelled jobs.</summary>
    public double Iterations => (double)(All.Iterations - Superseded.Iterations) + Evicted.Iterations;

    /// <summary>The part of <see cref="Iterations"/> completed as of the latest checkpoints.</summary>
    public double IterationsDone => (double)(All.IterationsDone - Superseded.IterationsDone) + Evicted.Iterations;

    /// <summary>The number of retained jobs in a state.</summary>
    public int this[JobState state] => All[state] - Superseded[state];
}
