using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>Which nodes have got the latest long jobs, for their histories. Only the leader that gave them away knows.</summary>
internal sealed class AssignmentHistory
{
    private const int MaxJobs = 10_000;

    private readonly Dictionary<JobId, List<(long TimeMs, string Node)>> _assignments = [];
    private readonly Queue<JobId> _jobs = new();

    public IReadOnlyList<(long TimeMs, string Node)> Of(JobId job) => _assignments.GetValueOrDefault(job, []);

    /// <param name="job">A long job.</param>
    /// <param name="timeMs">Unix ms.</param>
    /// <param name="node">The API address of the node that has got it. It may be the same one again.</param>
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
