using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>Which nodes have got the latest long jobs, for their histories. Only the leader that gave them away knows.</summary>
internal sealed class Stops
{
    private const int JobsMax = 10_000;

    private readonly Dictionary<JobId, List<(long TimeMs, string Node)>> _stops = [];
    private readonly Queue<JobId> _jobs = new();

    public IReadOnlyList<(long TimeMs, string Node)> Of(JobId job) => _stops.GetValueOrDefault(job, []);

    /// <param name="job">A long job.</param>
    /// <param name="timeMs">Unix ms.</param>
    /// <param name="node">The API address of the node that has got it. It may be the same one again.</param>
    public void Note(JobId job, long timeMs, string node)
    {
        if (!_stops.TryGetValue(job, out List<(long TimeMs, string Node)>? stops))
        {
            _stops.Add(job, stops = []);
            _jobs.Enqueue(job);
            if (_jobs.Count > JobsMax)
            {
                _stops.Remove(_jobs.Dequeue());
            }
        }

        if (stops.Count == 0 || stops[^1].Node != node)
        {
            stops.Add((timeMs, node));
        }
    }
}
