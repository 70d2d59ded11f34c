using BenchmarkDotNet.Columns;
using BenchmarkDotNet.Reports;
using BenchmarkDotNet.Running;

namespace JobNode.Bench.Micro;

/// <summary>Marks the rows that are too noisy to be quoted.</summary>
internal sealed class ReliabilityColumn : IColumn
{
    private const double MaxRelativeError = 0.1;

    public string Id => nameof(ReliabilityColumn);

    public string ColumnName => "Note";

    public string Legend => "A row is unreliable unless its error is below a tenth of its mean";

    public bool AlwaysShow => true;

    public ColumnCategory Category => ColumnCategory.Custom;

    public int PriorityInCategory => 0;

    public bool IsNumeric => false;

    public UnitType UnitType => UnitType.Dimensionless;

    public bool IsAvailable(Summary summary) => true;

    public bool IsDefault(Summary summary, BenchmarkCase benchmarkCase) => false;

    public string GetValue(Summary summary, BenchmarkCase benchmarkCase, SummaryStyle style) => GetValue(summary, benchmarkCase);

    public string GetValue(Summary summary, BenchmarkCase benchmarkCase)
    {
        if (!IsReliable(summary[benchmarkCase]))
        {
            return "unreliable";
        }

        BenchmarkCase? baseline = summary.GetBaseline(summary.GetLogicalGroupKey(benchmarkCase));
        return baseline is null || IsReliable(summary[baseline]) ? "" : "unreliable ratio";
    }

    /// <summary>With fewer than three iterations, the margin is NaN, and the comparison is false.</summary>
    private static bool IsReliable(BenchmarkReport? report) =>
        report?.ResultStatistics is { } statistics && statistics.ConfidenceInterval.Margin < MaxRelativeError * statistics.Mean;
}
