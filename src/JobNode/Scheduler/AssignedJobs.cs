using System.Collections;
using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>
/// A runner's jobs of one function and length. A job is in at most one such set, and knows its slot there. A hash set would
/// cost two more cache misses for each change.
/// </summary>
internal sealed class AssignedJobs : IReadOnlyCollection<DispatchedJob>
{
    private readonly List<DispatchedJob?> _slots = [];
    private readonly Stack<int> _freeSlots = new();

    public int Count => _slots.Count - _freeSlots.Count;

    public void Add(DispatchedJob job)
    {
        if (_freeSlots.TryPop(out int slot))
        {
            _slots[slot] = job;
        }
        else
        {
            slot = _slots.Count;
            _slots.Add(job);
        }

        job.Slot = slot;
    }

    public void Remove(DispatchedJob job)
    {
        Invariant.That(_slots[job.Slot] == job, "the job is assigned to this runner");
        _slots[job.Slot] = null;
        _freeSlots.Push(job.Slot);
    }

    public IEnumerator<DispatchedJob> GetEnumerator() => _slots.OfType<DispatchedJob>().GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
}
