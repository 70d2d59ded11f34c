using System.Collections.Immutable;
using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Order;
using BenchmarkDotNet.Reports;
using BenchmarkDotNet.Running;

namespace JobNode.Bench.Micro;

/// <summary>
/// Groups the rows of <see cref="ChainBenchmark"/> by hash function, so that all kernels of one share a baseline. By default,
/// BenchmarkDotNet computes a ratio only between rows with equal arguments.
/// </summary>
internal sealed class FunctionOrderer : IOrderer
{
    public bool SeparateLogicalGroups => true;

    public IEnumerable<BenchmarkCase> GetExecutionOrder(
        ImmutableArray<BenchmarkCase> benchmarksCase, IEnumerable<BenchmarkLogicalGroupRule>? order = null) =>
        benchmarksCase.GroupBy(GroupOf).SelectMany(group => group);

    public IEnumerable<BenchmarkCase> GetSummaryOrder(ImmutableArray<BenchmarkCase> benchmarksCases, Summary summary) =>
        GetExecutionOrder(benchmarksCases);

    public string? GetHighlightGroupKey(BenchmarkCase benchmarkCase) => null;

    public string GetLogicalGroupKey(ImmutableArray<BenchmarkCase> allBenchmarksCases, BenchmarkCase benchmarkCase) =>
        GroupOf(benchmarkCase);

    public IEnumerable<IGrouping<string, BenchmarkCase>> GetLogicalGroupOrder(
        IEnumerable<IGrouping<string, BenchmarkCase>> logicalGroups, IEnumerable<BenchmarkLogicalGroupRule>? order = null) =>
        logicalGroups;

    /// <summary>With <c>--join</c>, this also gets the rows of other classes, which stay grouped by their parameters.</summary>
    private static string GroupOf(BenchmarkCase row) =>
        $"{row.Descriptor.Type.Name} {row.Job.DisplayInfo} {$"{row.Parameters[0].Value}".Split(' ')[0]}";
}
