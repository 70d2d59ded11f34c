using JobNode.Api.Queries;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Api.Changes;

/// <summary>Finds the jobs that a bulk change would modify, a page at a time, while other changes run in between.</summary>
/// <param name="reader">The selected jobs.</param>
/// <param name="change">The change.</param>
/// <param name="level">The caller's level.</param>
/// <param name="counted">The only jobs to consider, or null.</param>
internal sealed class BulkScan(JobReader reader, Change change, PauseLevel level, JobSet? counted = null)
{
    private readonly List<int> _slots = [];
    private readonly Queue<JobId[]> _moved = [];
    private readonly List<BulkScan> _overriding = [];
    private PageCursor? _next = reader.Start;

    public ChangeKind Kind => change.Kind;

    public PauseLevel Level => level;

    /// <summary>Whether the scan only finds out if any job matches.</summary>
    public bool EndsAtFirstMatch { get; init; }

    public bool IsDone => (_next is null && _moved.Count == 0) || (EndsAtFirstMatch && Matched > 0);

    /// <summary>The later changes that contradict this one, whose jobs it must leave alone.</summary>
    public IReadOnlyList<BulkScan> Overriding => _overriding;

    /// <summary>The number of selected jobs so far, whether or not the change would modify them.</summary>
    public long Matched { get; private set; }

    /// <summary>How many of those the caller may not resume, because an operator paused them.</summary>
    public long PausedByOperator { get; private set; }

    /// <summary>Returns the slots of the next jobs to modify. The list is valid until the next call.</summary>
    public List<int> ReadPage(JobTables tables)
    {
        _slots.Clear();
        if (_moved.TryDequeue(out JobId[]? moved))
        {
            reader.FindAmong(tables, moved, _slots);
        }
        else
        {
            _next = reader.Find(tables, Limits.MaxJobsPerCommand, _next!.Value, _slots);
        }

        Matched += _slots.Count;
        if (Kind == ChangeKind.Resume)
        {
            PausedByOperator += _slots.Count(slot => tables.Jobs[slot].PauseLevel > level);
        }

        _slots.RemoveAll(slot => !tables.Jobs[slot].IsChangedBy(change, level) || counted?.Contains(tables, slot) == false);
        return _slots;
    }

    /// <summary>Returns those of the jobs that this change selects, or would if they were paused.</summary>
    public JobId[] Covered(JobTables tables, JobId[] jobs)
    {
        var slots = new List<int>();
        reader.IgnoringPauses().FindAmong(tables, jobs, slots);
        return [.. slots.Where(slot => counted?.Contains(tables, slot) != false).Select(slot => new JobId(tables.Jobs[slot].Id))];
    }

    /// <summary>Lets a later change win. A client's pause or resume does not win against an operator's.</summary>
    public void OnStarted(BulkScan later)
    {
        bool areBothPriorities = (Kind, later.Kind) is (ChangeKind.Priority, ChangeKind.Priority);
        bool areOpposite = (Kind, later.Kind) is (ChangeKind.Pause, ChangeKind.Resume) or (ChangeKind.Resume, ChangeKind.Pause);
        if (areBothPriorities || (areOpposite && later.Level >= level))
        {
            _overriding.Add(later);
        }
    }

    /// <summary>
    /// Queues for another visit the selected jobs whose priority a concurrent change has just set. A new priority moves a job to
    /// another queue, which this scan may have passed already.
    /// </summary>
    public void OnMoved(JobTables tables, JobId[] jobs)
    {
        if (_next is not null && reader is { Ids: null, Filter.Batches: null } && Covered(tables, jobs) is [_, ..] covered)
        {
            _moved.Enqueue(covered);
        }
    }
}
