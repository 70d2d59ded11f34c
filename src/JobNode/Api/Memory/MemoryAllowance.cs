using JobNode.Settings;

namespace JobNode.Api.Memory;

/// <summary>
/// The memory that all requests of a node may hold together. It is a weighted semaphore that serves the oldest request first.
/// </summary>
/// <remarks>
/// A request of unknown size grows while it holds memory, so holders could wait for each other for ever. The oldest one therefore
/// never waits, and may exceed the capacity by its own size. .NET's <c>ConcurrencyLimiter</c> has no such rule, and cannot resize
/// a lease.
/// </remarks>
internal sealed class MemoryAllowance(long capacity)
{
    /// <summary>The longest line of a bulk enqueue is the largest request.</summary>
    public const int MinCapacity = 16 << 20;

    /// <summary>Guards the fields below, and those of every share. Nothing is called under it.</summary>
    private readonly Lock _lock = new();

    /// <summary>The shares that hold memory or wait for it, oldest first.</summary>
    private readonly LinkedList<Share> _shares = [];
    private long _usedBytes;
    private int _waiting;

    public long Capacity => capacity;

    public (long UsedBytes, int Waiting) Load
    {
        get
        {
            lock (_lock)
            {
                return (_usedBytes, _waiting);
            }
        }
    }

    /// <summary>By default, the queue leaves over a quarter of the heap. Requests get an eighth, and connections the rest.
    /// </summary>
    public static MemoryAllowance Of(NodeOptions options) =>
        new(options.AllowanceBytes ?? Math.Max(MemoryShares.HeapBytes / 8, MinCapacity));

    /// <param name="isUpload">An upload leaves an eighth free, so that a few slow ones cannot block all lists and pulls.</param>
    public Share CreateShare(bool isUpload = false) => new(this, isUpload ? capacity - (capacity / 8) : capacity);

    private void GrantInOrder()
    {
        for (LinkedListNode<Share>? node = _shares.First; _waiting > 0 && node is not null; node = node.Next)
        {
            if (node.Value.Wanted is not { } bytes)
            {
                continue;
            }

            if (node != _shares.First && !node.Value.Fits(bytes))
            {
                return;
            }

            node.Value.Set(bytes);
        }
    }

    /// <summary>A part of the allowance. It keeps its place in the order until it has released everything.</summary>
    /// <param name="allowance">Its owner.</param>
    /// <param name="limit">How much all shares together may hold after this one has grown.</param>
    internal sealed class Share(MemoryAllowance allowance, long limit) : IDisposable
    {
        private LinkedListNode<Share>? _node;
        private TaskCompletionSource? _granted;

        public long Bytes { get; private set; }

        /// <summary>The size that this share waits for, or null.</summary>
        public long? Wanted { get; private set; }

        /// <summary>Grows to at least this size, unless that would take a wait or overtake one.</summary>
        public bool TryGrow(long bytes)
        {
            using Lock.Scope scope = allowance._lock.EnterScope();
            if (bytes > Bytes && allowance._waiting == 0 && Fits(bytes))
            {
                Set(bytes);
            }

            return bytes <= Bytes;
        }

        /// <summary>Waits until this share has at least this size. <see cref="Resize"/> ends the wait early.</summary>
        public Task GrowAsync(long bytes)
        {
            if (TryGrow(bytes))
            {
                return Task.CompletedTask;
            }

            var granted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            lock (allowance._lock)
            {
                _granted = granted;
                Wanted = bytes;
                _node ??= allowance._shares.AddLast(this);
                allowance._waiting++;
                allowance.GrantInOrder();
            }

            return granted.Task;
        }

        /// <summary>Records what is really held. That memory is already allocated, so this never waits.</summary>
        public void Resize(long bytes)
        {
            using Lock.Scope scope = allowance._lock.EnterScope();
            Set(bytes);
            allowance.GrantInOrder();
        }

        public void Dispose() => Resize(0);

        /// <summary>The caller holds the lock.</summary>
        internal bool Fits(long bytes) => allowance._usedBytes - Bytes + bytes <= limit;

        /// <summary>The caller holds the lock.</summary>
        internal void Set(long bytes)
        {
            allowance._usedBytes += bytes - Bytes;
            Bytes = bytes;
            if (_granted is not null)
            {
                allowance._waiting--;
                _granted.SetResult();
                _granted = null;
                Wanted = null;
            }

            if (bytes > 0)
            {
                _node ??= allowance._shares.AddLast(this);
            }
            else if (_node is not null)
            {
                allowance._shares.Remove(_node);
                _node = null;
            }
        }
    }
}
