namespace JobNode.Bench;

/// <summary>How long to measure.</summary>
/// <param name="Rounds">Number of rounds, in each of which all sides take turns.</param>
/// <param name="LoadTime">Length of each measurement under load.</param>
/// <param name="LaneTime">How long to keep the lanes busy.</param>
/// <param name="Kills">Number of leaders to kill in each round.</param>
/// <param name="SlowDiskTime">How long to count elections while the disks are slow.</param>
/// <param name="SettleTime">How long to wait before measuring the memory of an idle cluster.</param>
/// <param name="SpreadTime">How long one node would take for the jobs that other nodes then share.</param>
/// <param name="WorkerCounts">Numbers of simulated workers.</param>
internal sealed record BenchProfile(
    int Rounds,
    TimeSpan LoadTime,
    TimeSpan LaneTime,
    int Kills,
    TimeSpan SlowDiskTime,
    TimeSpan SettleTime,
    TimeSpan SpreadTime,
    IReadOnlyList<int> WorkerCounts)
{
    public static readonly BenchProfile Full = new(
        5,
        TimeSpan.FromSeconds(4),
        TimeSpan.FromSeconds(10),
        5,
        TimeSpan.FromSeconds(48),
        TimeSpan.FromSeconds(5),
        TimeSpan.FromMinutes(2),
        [100, 1000]);

    /// <summary>Only to check that the benchmarks work.</summary>
    public static readonly BenchProfile Quick = new(
        1,
        TimeSpan.FromSeconds(0.5),
        TimeSpan.FromSeconds(1.5),
        1,
        TimeSpan.FromSeconds(4),
        TimeSpan.FromSeconds(0.5),
        TimeSpan.FromMinutes(1),
        [20]);
}
