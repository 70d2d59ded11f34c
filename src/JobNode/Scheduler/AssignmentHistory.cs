using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>
/// The nodes that recent long jobs were assigned to, for the job history. Not replicated: only the leader that made the
/// assignments knows them.
/// </summary>
internal sealed class AssignmentHistory
{
    private const int MaxJobs = 10_000;

    private readonly Dictionary<JobId, List<(long TimeMs, string Node)>> _assignments = [];
    private readonly Queue<JobId> _jobs = new();

    public IReadOnlyList<(long TimeMs, string Node)> Of(JobId job) => _assignments.GetValueOrDefault(job, []);

    /// <param name="job">A long job.</param>
    /// <param name="timeMs">Unix time in milliseconds.</param>
    /// <param name="node">The node's API address. Consecutive assignments to one node are recorded once.</param>
    public void Record(JobId job, long timeMs, string node)
    {
        if (!_assignments.TryGetValue(job, out List<(long TimeMs, string Node)>? assignments))
        {
            _assignments.Add(job, assignments = []);
            _jobs.Enqueue(job);
            if (_jobs.Count > MaxJobs)
            {
                _assignments.Remove(_jobs.Dequeue());
            }
        }

        if (assignments.Count == 0 || assignments[^1].Node != node)
        {
            assignments.Add((timeMs, node));
        }
    }
}
