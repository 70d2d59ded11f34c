using System.Runtime.InteropServices;
using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>
/// One client's parts of the queues of finished jobs, and of each batch's results, so that its pulls and lists scan neither
/// another client's jobs nor another batch's.
/// </summary>
internal sealed class ClientResults
{
    private readonly Subqueue[] _byState = [new(), new(), new()];

    /// <summary>The completed jobs again, by batch key. No queue is empty.</summary>
    private readonly Dictionary<UInt128, Subqueue> _byBatch = [];

    /// <summary>The results that have not been pulled, in completion order.</summary>
    public SequenceQueue Queue => this[JobState.Completed].Queue;

    /// <summary>The jobs that are completed, pulled or cancelled.</summary>
    public Subqueue this[JobState state] => _byState[state - JobState.Completed];

    /// <summary>The part of <see cref="Queue"/> that is in a batch, or null if that is empty.</summary>
    public SequenceQueue? InBatch(UInt128 batch) => _byBatch.GetValueOrDefault(batch)?.Queue;

    /// <summary>Counts the part of <see cref="Queue"/> that is in these batches, by walking the smaller set.</summary>
    public int CountIn(IReadOnlySet<UInt128> batches) =>
        (batches.Count < _byBatch.Count ? batches : _byBatch.Keys.Where(batches.Contains)).Sum(key => InBatch(key)?.Count ?? 0);

    /// <param name="slot">A job that has just been appended to the shared queue of its state.</param>
    /// <param name="state">Its state.</param>
    /// <param name="batch">The key of a completed job's batch; otherwise zero.</param>
    public void Append(int slot, JobState state, UInt128 batch)
    {
        this[state].Queue.Append(slot);
        if (batch != UInt128.Zero)
        {
            ref Subqueue? results = ref CollectionsMarshal.GetValueRefOrAddDefault(_byBatch, batch, out _);
            results ??= new();
            results.Queue.Append(slot);
        }
    }

    public void Remove(Table<JobRecord> jobs, int slot, UInt128 batch)
    {
        this[jobs[slot].State].Remove(jobs, slot);
        if (_byBatch.TryGetValue(batch, out Subqueue? results))
        {
            results.Remove(jobs, slot);
            if (results.Queue.Count == 0)
            {
                _byBatch.Remove(batch);
            }
        }
    }

    public void MarkHidden(Table<JobRecord> jobs, int slot, UInt128 batch, bool isHidden)
    {
        this[JobState.Completed].MarkHidden(jobs, slot, isHidden);
        _byBatch.GetValueOrDefault(batch)?.MarkHidden(jobs, slot, isHidden);
    }
}
