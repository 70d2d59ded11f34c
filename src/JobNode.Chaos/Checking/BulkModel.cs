namespace JobNode.Chaos.Checking;

/// <summary>In lowercase, each is the last segment of its route.</summary>
internal enum ChangeKind
{
    Cancel = 0,
    Pause = 1,
    Resume = 2,
    Priority = 3,
}

/// <summary>A request to change jobs.</summary>
/// <param name="Kind">What it does.</param>
/// <param name="Ids">The jobs that it names; null if it selects all by their batch or client.</param>
/// <param name="Priority">The new priority, if that is what changes.</param>
internal sealed record BulkChange(ChangeKind Kind, IReadOnlyList<string>? Ids = null, int Priority = 0);

/// <summary>All that bulk changes can alter about a job.</summary>
internal readonly record struct JobSettings(bool IsCancelled = false, bool IsPaused = false, int Priority = 0);

/// <summary>
/// The state that a set of jobs must have if they never finish, and one client changes them sequentially. Only acknowledged
/// changes are applied, so a comparison finds both a refusal that had an effect and an acknowledgment that had none.
/// </summary>
internal sealed class BulkModel
{
    private readonly OrderedDictionary<string, JobSettings> _jobs = [];

    /// <summary>Whether a pause also holds the jobs that are enqueued later.</summary>
    public bool HoldsNewJobs { get; private set; }

    public string[] Unfinished => [.. _jobs.Where(job => !job.Value.IsCancelled).Select(job => job.Key)];

    public void Add(string id) => _jobs[id] = new JobSettings(IsPaused: HoldsNewJobs);

    /// <returns>How many jobs the change selected, which bounds the count in its response.</returns>
    public int Apply(BulkChange change)
    {
        if (change is { Ids: null, Kind: ChangeKind.Pause or ChangeKind.Resume })
        {
            HoldsNewJobs = change.Kind == ChangeKind.Pause;
        }

        string[] selected = [.. Unfinished.Where(id => change.Ids?.Contains(id) != false)];
        foreach (string id in selected)
        {
            _jobs[id] = change.Kind switch
            {
                ChangeKind.Cancel => new JobSettings(IsCancelled: true),
                ChangeKind.Priority => _jobs[id] with { Priority = change.Priority },
                _ => _jobs[id] with { IsPaused = change.Kind == ChangeKind.Pause },
            };
        }

        return selected.Length;
    }

    /// <returns>Null if the listed jobs are exactly those of the model.</returns>
    public string? FindDifference(IReadOnlyDictionary<string, JobSettings> listed)
    {
        string[] differences =
        [
            .. _jobs.Where(job => Find(job.Key) != job.Value)
                .Select(job => $"{job.Key} is {Find(job.Key)?.ToString() ?? "missing"} instead of {job.Value}"),
            .. listed.Keys.Except(_jobs.Keys).Select(id => $"{id} was never accepted"),
        ];
        return differences.Length == 0 ? null : $"{differences.Length} of {_jobs.Count} jobs differ: {differences[0]}";

        JobSettings? Find(string id) => !listed.TryGetValue(id, out JobSettings job) ? null
            : job.IsCancelled ? new JobSettings(IsCancelled: true)
            : job;
    }
}
