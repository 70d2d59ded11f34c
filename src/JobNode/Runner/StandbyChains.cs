namespace JobNode.Runner;

/// <summary>
/// The long chains of one function that the leader has sent ahead. They start once other long chains have left enough lanes,
/// because sharing a lane would delay a job that is about to end. Not thread-safe.
/// </summary>
/// <param name="lanes">The node's lanes for the function.</param>
/// <param name="start">Lets a chain compete for the lanes.</param>
internal sealed class StandbyChains(int lanes, Action<Chain> start)
{
    /// <summary>Dropped chains are removed lazily, on dequeue.</summary>
    private readonly Queue<Chain> _chains = new();
    private int _startedLong;

    /// <summary>Starts a new chain, unless it has to stand by.</summary>
    public void Add(Chain chain)
    {
        if (chain.IsStandby && _startedLong >= lanes)
        {
            _chains.Enqueue(chain);
        }
        else
        {
            Start(chain);
        }
    }

    /// <summary>Call this when a started chain has finished or been dropped.</summary>
    public void OnLeft(Chain chain)
    {
        if (!chain.IsShort)
        {
            _startedLong--;
        }

        while (_startedLong < lanes && _chains.TryDequeue(out Chain? next))
        {
            if (!next.IsDropped)
            {
                Start(next);
            }
        }
    }

    private void Start(Chain chain)
    {
        if (!chain.IsShort)
        {
            _startedLong++;
        }

        chain.IsStandby = false;
        start(chain);
    }
}
