using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>
/// Who cancelled which jobs, as runs of sequence numbers in <see cref="JobQueues.Cancelled"/>. Only displayed, so excluded from
/// the state checksum.
/// </summary>
internal sealed class Cancellations
{
    /// <summary>Older runs are dropped, and their jobs then name nobody.</summary>
    private const int MaxRuns = 10_000;

    private readonly Queue<CancelledRun> _runs = [];
    private string _last = "";

    public IEnumerable<CancelledRun> All => _runs;

    /// <summary>Records who cancelled the job with this sequence number and those after it; empty if unknown.</summary>
    public void Add(ulong sequence, string caller)
    {
        if (caller != _last)
        {
            _runs.Enqueue(new CancelledRun { First = sequence, Caller = _last = caller });
            if (_runs.Count > MaxRuns)
            {
                _runs.Dequeue();
            }
        }
    }

    public string? CallerOf(ulong sequence) =>
        _runs.LastOrDefault(run => run.First <= sequence) is { Caller.Length: > 0 } run ? run.Caller : null;
}
