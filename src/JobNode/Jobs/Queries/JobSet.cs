namespace JobNode.Jobs.Queries;

/// <summary>
/// A set of jobs at one bit each: a sparse bitmap of their slots. It is valid only for the tables that it was filled from, since
/// slots differ between nodes.
/// </summary>
internal sealed class JobSet
{
    private const int PageShift = 12;
    private const int WordsPerPage = (1 << PageShift) / 64;

    /// <summary>A page's words, its array header and its dictionary entry.</summary>
    private const int BytesPerPage = (8 * WordsPerPage) + 64;

    private readonly Dictionary<int, ulong[]> _pages = [];

    /// <summary>The log time of the last addition. A job that was enqueued later has merely reused a member's slot.</summary>
    private long _filledMs;

    public int Count { get; private set; }

    public long Bytes => (long)_pages.Count * BytesPerPage;

    public void Add(JobTables tables, int slot)
    {
        if (!_pages.TryGetValue(slot >> PageShift, out ulong[]? page))
        {
            page = new ulong[WordsPerPage];
            _pages.Add(slot >> PageShift, page);
        }

        ref ulong word = ref page[(slot / 64) % WordsPerPage];
        ulong bit = 1UL << slot;
        if ((word & bit) == 0)
        {
            word |= bit;
            Count++;
        }

        _filledMs = tables.LastTimeMs;
    }

    public bool Contains(JobTables tables, int slot) => _pages.TryGetValue(slot >> PageShift, out ulong[]? page)
        && (page[(slot / 64) % WordsPerPage] & (1UL << slot)) != 0
        && tables.Jobs[slot].EnqueuedMs <= _filledMs;
}
