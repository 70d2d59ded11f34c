namespace JobNode.Bench;

/// <summary>Durations and sizes of the benchmarks.</summary>
/// <param name="IsQuick">Whether this is a smoke test, whose figures are meaningless.</param>
/// <param name="LoadTime">Duration of each measurement under load, excluding the warm-up.</param>
/// <param name="LaneTime">How long to keep the lanes busy.</param>
/// <param name="Kills">Leader kills per round.</param>
/// <param name="SlowDiskTime">How long to count elections on slow disks, excluding the warm-up.</param>
/// <param name="SettleTime">Delay before measuring an idle cluster.</param>
/// <param name="SpreadTime">Size of the rebalancing workload, as the time that a single node would need.</param>
internal sealed record BenchProfile(
    bool IsQuick,
    TimeSpan LoadTime,
    TimeSpan LaneTime,
    int Kills,
    TimeSpan SlowDiskTime,
    TimeSpan SettleTime,
    TimeSpan SpreadTime)
{
    public static readonly BenchProfile Full = new(
        IsQuick: false,
        LoadTime: TimeSpan.FromSeconds(3),
        LaneTime: TimeSpan.FromSeconds(10),
        Kills: 5,
        SlowDiskTime: TimeSpan.FromSeconds(48),
        SettleTime: TimeSpan.FromSeconds(5),
        SpreadTime: TimeSpan.FromMinutes(2));

    public static readonly BenchProfile Quick = new(
        IsQuick: true,
        LoadTime: TimeSpan.FromSeconds(0.5),
        LaneTime: TimeSpan.FromSeconds(1.5),
        Kills: 1,
        SlowDiskTime: TimeSpan.FromSeconds(4),
        SettleTime: TimeSpan.FromSeconds(0.5),
        SpreadTime: TimeSpan.FromMinutes(1));
}
