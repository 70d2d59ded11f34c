using JobNode.Jobs;

namespace JobNode.Api.Endpoints;

/// <summary>
/// Remembers, on the leader, which jobs each recent dry run counted. A filter alone could not repeat the selection, since jobs
/// arrive and change state while somebody reads the question.
/// </summary>
internal sealed class DryRuns(TimeProvider time)
{
    public static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(10);

    /// <summary>Each dry run counts as at least this many jobs against <see cref="Limits.MaxJobs"/>.</summary>
    private const int MinWeight = 1_000;

    /// <summary>Guards all fields.</summary>
    private readonly Lock _lock = new();
    private readonly Queue<(string Id, long CreatedAt)> _order = [];
    private readonly Dictionary<string, DryRun> _byId = [];
    private long _weight;

    /// <returns>The dry run's ID.</returns>
    public string Add(DryRun run)
    {
        string id = Guid.NewGuid().ToString("N");
        lock (_lock)
        {
            _weight += Math.Max(MinWeight, run.Jobs.Length);
            Evict();
            _byId.Add(id, run);
            _order.Enqueue((id, time.GetTimestamp()));
        }

        return id;
    }

    public DryRun? Find(string id)
    {
        lock (_lock)
        {
            Evict();
            return _byId.GetValueOrDefault(id);
        }
    }

    private void Evict()
    {
        while (_order.TryPeek(out (string Id, long CreatedAt) oldest)
            && (_weight > Limits.MaxJobs || time.GetElapsedTime(oldest.CreatedAt) > Lifetime))
        {
            _byId.Remove(_order.Dequeue().Id, out DryRun? run);
            _weight -= Math.Max(MinWeight, run!.Jobs.Length);
        }
    }
}

/// <param name="Request">Identifies the caller, the action and its parameters.</param>
/// <param name="Selection">The selection, with the client that it resolved to.</param>
/// <param name="Jobs">The jobs that were counted.</param>
internal sealed record DryRun(string Request, Selection Selection, JobId[] Jobs);
