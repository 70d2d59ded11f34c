using System.Threading.Channels;
using JobNode.Hashing;
using JobNode.Scheduler;

namespace JobNode.Runner;

/// <summary>
/// Decides which hash thread computes the <see cref="Check"/>s of rechecked chains, and when. They come before the thread's own
/// chains, so they keep up with an urgent chain too, but leave those a third of the time. Not thread-safe.
/// </summary>
/// <param name="threads">The number of hash threads.</param>
/// <param name="isIdle">Whether a thread's lanes are empty.</param>
/// <param name="isNarrow">Whether a thread is reserved for <see cref="UrgentChains"/>. It computes no checks.</param>
internal sealed class Checks(int threads, Func<int, bool> isIdle, Func<int, bool> isNarrow)
{
    /// <summary>A narrow thread may produce pieces as fast as another checks them, so a pass must end by itself.</summary>
    private static readonly TimeSpan MaxPass = 2 * SchedulingPolicy.LaneSlice;

    /// <summary>By <see cref="HashFunction.Index"/>.</summary>
    private readonly WaitingChecks[] _waiting = [.. HashFunction.All.Select(_ => new WaitingChecks(threads))];

    private readonly Channel<bool> _miscalculations = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Has an item once two computations of a piece have differed. The chain repeats its unconfirmed work.</summary>
    public ChannelReader<bool> Miscalculations => _miscalculations.Reader;

    /// <summary>Queues a check for what a thread has computed of a chain since the last, if the chain is rechecked.</summary>
    public void Cut(int thread, Lanes lanes, Chain chain)
    {
        if (chain.Unconfirmed?.Cut() is { } check)
        {
            WaitingChecks waiting = _waiting[chain.Function.Index];
            waiting.BatchSize = lanes.Kernel.Lanes;
            waiting.Add(check, thread);
        }
    }

    /// <summary>Keeps a chain until <see cref="CompareEnded"/> has seen its last check.</summary>
    public void Park(Chain chain)
    {
        chain.Unconfirmed!.IsParked = true;
        _waiting[chain.Function.Index].Parked++;
    }

    /// <summary>Returns the function whose checks a thread should take now, or null.</summary>
    public HashFunction? FindDue(int thread, Lanes lanes, bool areChainsWaiting)
    {
        if (areChainsWaiting && lanes.IsChecking && lanes.Slice >= MaxPass)
        {
            return null;
        }

        if (lanes is { IsChecking: true, Active: > 0 })
        {
            return HasBatchFor(thread, _waiting[lanes.Function.Index]) ? lanes.Function : null;
        }

        bool isFree = lanes.Active == 0 && (lanes.IsChecking || !areChainsWaiting);
        for (int i = 0; i < _waiting.Length; i++)
        {
            // The functions take turns.
            int index = (lanes.Function.Index + 1 + i) % _waiting.Length;
            if (HasBatchFor(thread, _waiting[index]) && (isFree || MustInterrupt(lanes, _waiting[index])))
            {
                return HashFunction.All[index];
            }
        }

        return null;
    }

    /// <summary>Returns an idle thread for which checks are due, or null.</summary>
    public int? FindIdleThread()
    {
        foreach (WaitingChecks waiting in _waiting)
        {
            if (FindIdleThread(waiting) is { } thread)
            {
                return thread;
            }
        }

        return null;
    }

    public void Fill(int thread, Lanes lanes) => _waiting[lanes.Function.Index].Fill(lanes, ExceptOwn(thread));

    /// <summary>Publishes the progress that a thread's ended checks confirm. A mismatch among them voids them all.</summary>
    /// <returns>The parked chains that have no more checks.</returns>
    public List<Chain> CompareEnded(Lanes lanes)
    {
        foreach (Check check in lanes.Ended.Cast<Check>())
        {
            if (!check.Owner.Unconfirmed!.Compare(check))
            {
                _miscalculations.Writer.TryWrite(true);
            }
        }

        List<Chain> released = [];
        foreach (Check check in lanes.Ended.Cast<Check>())
        {
            UnconfirmedWork work = check.Owner.Unconfirmed!;
            work.Confirm();
            if (work is { IsParked: true, HasChecks: false })
            {
                work.IsParked = false;
                _waiting[check.Function.Index].Parked--;
                released.Add(check.Owner);
            }
        }

        lanes.Ended.Clear();
        return released;
    }

    /// <summary>A thread checks its own pieces only if no other can.</summary>
    private int? ExceptOwn(int thread)
    {
        for (int other = 0; other < threads; other++)
        {
            if (other != thread && !isNarrow(other))
            {
                return thread;
            }
        }

        return null;
    }

    private bool HasBatchFor(int thread, WaitingChecks waiting) =>
        waiting.Count > 0 && !isNarrow(thread) && waiting.HasBatch(ExceptOwn(thread));

    /// <summary>A busy thread finishes its turn first, and leaves the checks to an idle one.</summary>
    private bool MustInterrupt(Lanes lanes, WaitingChecks waiting) =>
        lanes.HasHadTurn(SchedulingPolicy.LaneSlice) && FindIdleThread(waiting) is null;

    private int? FindIdleThread(WaitingChecks waiting)
    {
        for (int thread = 0; thread < threads && waiting.Count > 0; thread++)
        {
            if (isIdle(thread) && HasBatchFor(thread, waiting))
            {
                return thread;
            }
        }

        return null;
    }
}
