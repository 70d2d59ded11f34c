namespace JobNode.Tests.Support;

/// <summary>
/// Tests that keep dozens of nodes busy run after all others. Beside them, heartbeats are so late that the clusters of other
/// tests elect new leaders at any moment.
/// </summary>
[CollectionDefinition(nameof(ManyClusters), DisableParallelization = true)]
public sealed class ManyClusters;
