namespace JobNode.Tests.Support;

/// <summary>
/// The tests that run many clusters at once, with real timeouts. They run alone, so that <see cref="Bound"/> holds for the whole
/// suite.
/// </summary>
[CollectionDefinition(nameof(ManyClusters), DisableParallelization = true)]
public sealed class ManyClusters
{
    /// <summary>
    /// A cluster mostly waits for its timers, so a core can serve four. xunit.runner.json sets the same bound for other tests.
    /// </summary>
    internal static ParallelOptions Bound => new() { MaxDegreeOfParallelism = 4 * Environment.ProcessorCount };
}
