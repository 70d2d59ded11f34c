namespace JobNode.Tests.Support;

/// <summary>
/// Tests that keep dozens of nodes busy run after all others. Run concurrently, they delay heartbeats enough to cause spurious
/// elections in other tests' clusters.
/// </summary>
[CollectionDefinition(nameof(ManyClusters), DisableParallelization = true)]
public sealed class ManyClusters;
