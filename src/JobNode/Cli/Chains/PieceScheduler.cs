using JobNode.Hashing.Chains;

namespace JobNode.Cli.Chains;

/// <summary>
/// Hands pieces of hash chains to the threads of a <see cref="LocalHasher"/>. The started pieces take turns, so that those of
/// equal length finish together and no lane idles early, even if some lanes are slower.
/// </summary>
/// <remarks>
/// A piece that ends wrong after a GPU has worked on it is disputed: the CPU computes it again, and only that end is published.
/// </remarks>
internal sealed class PieceScheduler
{
    private readonly PieceWork _work;
    private readonly int _window;
    private readonly bool _keepsFirstOnCpu;

    /// <summary>Guards the fields below. The callbacks that run under it only compute.</summary>
    private readonly Lock _lock = new();
    private readonly ChainPiece[] _pieces;
    private readonly Queue<int> _runnable = new();

    /// <summary>These take no turns, but run in the order of their indexes, because a verdict waits for them.</summary>
    private readonly PriorityQueue<int, int> _runnableOnCpu = new();
    private readonly HashSet<int> _disputed = [];

    /// <summary>The number of pieces that are runnable or running.</summary>
    private int _active;

    /// <summary>The first piece that has not been started.</summary>
    private int _next;

    /// <summary>The first piece that is no longer needed, because it or an earlier one is wrong.</summary>
    private int _end;

    /// <summary>Counts the calls of <see cref="DiscardGpuProgress"/>. A turn from before the last one is void.</summary>
    private int _epoch;

    /// <param name="work">The pieces to compute, which <see cref="Publish"/> updates.</param>
    /// <param name="lanes">How many pieces can run at a time.</param>
    /// <param name="hasSlowLanes">Whether GPUs compute beside the CPU. A mistake such as a wrong count spoils every piece of a
    /// check, so its first piece then stays in a fast lane.</param>
    public PieceScheduler(PieceWork work, int lanes, bool hasSlowLanes = false)
    {
        _keepsFirstOnCpu = hasSlowLanes && work.IsRightEnd is not null;
        _work = work;
        _pieces = [.. work.Pieces];
        _window = work.IsRightEnd is null ? _pieces.Length : lanes;
        _end = _pieces.Length;
        StartPieces();
        Started = _active;
    }

    /// <summary>The number of pieces that can run from the beginning.</summary>
    public int Started { get; }

    /// <summary>Whether the CPU has found the right end of a disputed piece, which shows that a GPU has miscalculated.</summary>
    public bool HasRefutedGpu { get; private set; }

    /// <summary>Records the progress of a thread's pieces, and takes them from it.</summary>
    /// <returns>False once all pieces that are needed are finished.</returns>
    public bool Return(Turn turn)
    {
        lock (_lock)
        {
            for (int i = 0; i < turn.Indexes.Count; i++)
            {
                int index = turn.Indexes[i];
                if (turn.Epoch == _epoch)
                {
                    _pieces[index] = turn.Pieces[i];
                }

                _active--;
                Enqueue(index);
            }

            turn.Indexes.Clear();
            turn.Pieces.Clear();
            StartPieces();
            return _active > 0;
        }
    }

    /// <summary>Fills an empty turn, with disputed pieces first.</summary>
    /// <param name="turn">The thread's pieces.</param>
    /// <param name="shareOf">Returns how many to take, of this many that are runnable or running.</param>
    /// <param name="takesOnlyDisputed">Whether all others are left to the GPUs.</param>
    /// <returns>Whether it has any.</returns>
    public bool TakeForCpu(Turn turn, Func<int, int> shareOf, bool takesOnlyDisputed = false)
    {
        lock (_lock)
        {
            int share = shareOf(takesOnlyDisputed ? _disputed.Count : _active);
            while (turn.Indexes.Count < share && _runnableOnCpu.TryDequeue(out int index, out _))
            {
                Take(turn, index);
            }

            return TakeRunnable(turn, takesOnlyDisputed ? 0 : share);
        }
    }

    /// <summary>Like <see cref="TakeForCpu"/>, but without the disputed pieces.</summary>
    public bool TakeForGpu(Turn turn, Func<int, int> shareOf)
    {
        lock (_lock)
        {
            return TakeRunnable(turn, shareOf(_active - _disputed.Count));
        }
    }

    /// <summary>Restarts every piece that a GPU has worked on, unless a miscalculation would show in the end anyway.</summary>
    /// <param name="isRepeatable">Whether the GPU may have made the same mistake in both copies of a chain.</param>
    public void DiscardGpuProgress(bool isRepeatable)
    {
        if (_work.IsRightEnd is not null || (_work.HasTwoCopies && !isRepeatable))
        {
            return;
        }

        lock (_lock)
        {
            _epoch++;
            foreach (int index in Enumerable.Range(0, _pieces.Length).Where(index => _pieces[index].UsedGpu))
            {
                bool wasFinished = _pieces[index].Left == 0;
                _pieces[index] = _work.StartOf(index);
                if (wasFinished)
                {
                    Enqueue(index);
                }
            }
        }
    }

    /// <summary>Copies the progress to the caller's array, which no other thread touches.</summary>
    public void Publish()
    {
        lock (_lock)
        {
            _pieces.CopyTo(_work.Pieces, 0);
        }
    }

    private bool TakeRunnable(Turn turn, int share)
    {
        while (turn.Indexes.Count < share && _runnable.TryDequeue(out int index))
        {
            Take(turn, index);
        }

        return turn.Indexes.Count > 0;
    }

    /// <summary>Adds a piece to the turn, or abandons it if it is no longer needed.</summary>
    private void Take(Turn turn, int index)
    {
        if (index >= _end)
        {
            _disputed.Remove(index);
            _active--;
            return;
        }

        turn.Epoch = _epoch;
        turn.Indexes.Add(index);
        turn.Pieces.Add(_pieces[index]);
    }

    /// <summary>
    /// Starts pieces until the window is full. If less than a window of them remains, those start too, since they would otherwise
    /// run last with lanes idle.
    /// </summary>
    private void StartPieces()
    {
        while (_next < _end && (_active < _window || _end - _next < _window))
        {
            Enqueue(_next);
            _next++;
        }
    }

    private void Enqueue(int index)
    {
        if (_pieces[index].Left == 0)
        {
            Judge(index);
        }

        if (_pieces[index].Left == 0)
        {
            return;
        }

        _active++;
        if (_disputed.Contains(index) || (index == 0 && _keepsFirstOnCpu))
        {
            _runnableOnCpu.Enqueue(index, index);
        }
        else
        {
            _runnable.Enqueue(index);
        }
    }

    /// <summary>Checks a finished piece. If that disputes it, it is unfinished again.</summary>
    private void Judge(int index)
    {
        bool wasDisputed = _disputed.Remove(index);
        if (_work.IsRightEnd?.Invoke(index, _pieces[index].Digest) != false)
        {
            HasRefutedGpu |= wasDisputed;
        }
        else if (_pieces[index].UsedGpu)
        {
            _pieces[index] = _work.StartOf(index);
            _disputed.Add(index);
        }
        else if (_work.StopsAtWrongPiece)
        {
            _end = Math.Min(_end, index);
        }
    }

    /// <summary>The pieces that one thread holds. It updates them in place.</summary>
    internal sealed class Turn
    {
        public List<int> Indexes { get; } = [];

        public List<ChainPiece> Pieces { get; } = [];

        public int Epoch { get; set; }
    }
}
