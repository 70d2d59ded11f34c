using System.Threading.Channels;
using Google.Protobuf;
using JobNode.Hashing;
using JobNode.Scheduler.Queues;

namespace JobNode.Runner.Devices;

/// <summary>
/// The jobs of one device, which computes them in turns of one function each. Long chains rotate through the lanes, and short
/// ones keep theirs until they finish.
/// </summary>
/// <param name="lanesOf">Returns the device's lanes for a function.</param>
internal sealed class DeviceQueue(Func<HashFunction, int> lanesOf) : HeldJobs(lanesOf)
{
    /// <summary>The least part of its share that a function with a few long chains gets.</summary>
    private const double MinWeight = 0.1;

    private readonly Waiting[] _waiting =
        [.. HashFunction.All.Select(function => new Waiting(function) { Share = FunctionShares.Equal[function.Index] })];

    private readonly int[] _lanes = [.. HashFunction.All.Select(lanesOf)];
    private readonly Channel<bool> _added = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    public override void SetShares(IReadOnlyList<double> shares)
    {
        lock (Gate)
        {
            foreach ((Waiting waiting, double share) in _waiting.Zip(shares))
            {
                waiting.Share = share;
            }
        }
    }

    /// <summary>No lane of a device is faster than another, so the leader names no job.</summary>
    public override void SetUrgent(IEnumerable<ByteString> jobs)
    {
    }

    /// <summary>Takes back the chains of a turn, and replaces them with those of the next, which may be none.</summary>
    /// <param name="turn">Chains of one function, with their progress.</param>
    /// <param name="seconds">The time that they took.</param>
    public void Exchange(List<Chain> turn, double seconds)
    {
        lock (Gate)
        {
            if (turn.Count > 0)
            {
                Charge(_waiting[turn[0].Function.Index], seconds / WeightOf(turn));
                turn.ForEach(Settle);
                turn.Clear();
                Flush();
            }

            foreach (Waiting waiting in _waiting.OrderBy(waiting => waiting.VirtualTime).TakeWhile(_ => turn.Count == 0))
            {
                int lanes = _lanes[waiting.Function.Index];
                int forShort = Math.Max(lanes - waiting.Long.Count, lanes / 2);
                int used = Take(waiting.StartedShort, lanes, turn);
                used += Take(waiting.NewShort, forShort - used, turn);
                Take(waiting.Long, lanes - used, turn);
            }
        }
    }

    /// <summary>Blocks until jobs may have been added, or the token is canceled.</summary>
    public void AwaitJobs(CancellationToken token) => _added.Reader.ReadAsync(token).AsTask().GetAwaiter().GetResult();

    protected override void Start(Chain chain)
    {
        Waiting waiting = _waiting[chain.Function.Index];
        Enqueue(chain, chain.IsShort ? waiting.NewShort : waiting.Long);
    }

    /// <summary>A chain that is in a lane is reported after its turn.</summary>
    protected override void Stop(Chain chain)
    {
        if (chain.IsWaiting)
        {
            ReportDropped(chain);
        }
    }

    protected override void WakeIdle() => _added.Writer.TryWrite(true);

    /// <summary>The lanes of a chain. A rechecked one has two, which must agree.</summary>
    private static int LanesOf(Chain chain) => chain.IsRechecked ? 2 : 1;

    private static void Enqueue(Chain chain, Queue<Chain> queue)
    {
        chain.IsWaiting = true;
        queue.Enqueue(chain);
    }

    /// <returns>The lanes used.</returns>
    private static int Take(Queue<Chain> queue, int lanes, List<Chain> turn)
    {
        int used = 0;
        while (queue.TryPeek(out Chain? chain) && used + LanesOf(chain) <= lanes)
        {
            queue.Dequeue();
            if (!chain.IsDropped)
            {
                chain.IsWaiting = false;
                turn.Add(chain);
                used += LanesOf(chain);
            }
        }

        return used;
    }

    /// <summary>A few long chains must not take half of the turns from thousands. The leader has timed the short ones.</summary>
    private double WeightOf(List<Chain> turn) => turn.Exists(chain => chain.IsShort)
        ? 1
        : Math.Max(MinWeight, (double)turn.Sum(LanesOf) / _lanes[turn[0].Function.Index]);

    /// <summary>A function without jobs saves up no time.</summary>
    private void Charge(Waiting own, double seconds)
    {
        foreach (Waiting other in _waiting.Where(other => other != own && other.IsEmpty))
        {
            other.VirtualTime = Math.Max(other.VirtualTime, own.VirtualTime);
        }

        own.VirtualTime += seconds / own.Share;
    }

    private void Settle(Chain chain)
    {
        Waiting waiting = _waiting[chain.Function.Index];
        if (chain.Left == 0)
        {
            ReportFinished(chain);
        }
        else if (chain.IsDropped)
        {
            ReportDropped(chain);
        }
        else if (chain.IsShort)
        {
            // The leader saves no progress of short jobs, and thousands of reports would only keep it busy.
            Enqueue(chain, waiting.StartedShort);
        }
        else
        {
            chain.Publish();
            Enqueue(chain, waiting.Long);
        }
    }

    /// <summary>The chains of one function that have no lane. Dropped ones are removed lazily, on dequeue.</summary>
    private sealed class Waiting(HashFunction function)
    {
        public HashFunction Function => function;

        public Queue<Chain> Long { get; } = new();

        public Queue<Chain> StartedShort { get; } = new();

        public Queue<Chain> NewShort { get; } = new();

        public bool IsEmpty => Long.Count + StartedShort.Count + NewShort.Count == 0;

        /// <inheritdoc cref="WaitingChains.Share"/>
        public double Share { get; set; }

        /// <inheritdoc cref="WaitingChains.VirtualTime"/>
        public double VirtualTime { get; set; }
    }
}
