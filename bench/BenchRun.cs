namespace JobNode.Bench;

/// <summary>The settings for one run of one benchmark.</summary>
/// <param name="Binaries">Paths of the jobnode builds, by column name. The build under test comes first.</param>
/// <param name="Peer">A command that starts another job server, or null.</param>
/// <param name="Profile">Durations and sizes.</param>
/// <param name="Rounds">How many times each target is measured.</param>
/// <param name="Directory">Holds the servers' data and logs.</param>
internal sealed record BenchRun(
    IReadOnlyDictionary<string, string> Binaries, string? Peer, BenchProfile Profile, int Rounds, string Directory)
{
    public string Binary => Binaries.Values.First();

    public bool ComparesBuilds => Binaries.Count > 1;

    public bool IsQuick => Profile.IsQuick;

    /// <summary>Runs the workload against each build, and returns the method's description followed by the table.</summary>
    public Task<string> MeasureAsync(string method, Workload workload) => MeasureAsync(method, [.. Binaries.Keys], workload);

    public async Task<string> MeasureAsync(string method, IReadOnlyList<string> targets, Workload workload)
    {
        var experiment = new Experiment(Rounds, Directory, targets);
        await experiment.RunAsync(workload);
        return $"{method}\n\n{experiment.ToMarkdown()}";
    }
}
