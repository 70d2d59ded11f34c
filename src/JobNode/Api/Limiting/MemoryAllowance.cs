using JobNode.Settings;

namespace JobNode.Api.Limiting;

/// <summary>
/// The memory that all requests of a node may hold together. It is a weighted semaphore that serves the oldest request first.
/// </summary>
/// <remarks>
/// A request of unknown size grows while it holds memory, so holders could wait for each other for ever. The oldest one therefore
/// never waits, and may exceed the capacity by its own size. .NET's <c>ConcurrencyLimiter</c> has no such rule, and cannot resize
/// a lease.
/// <para>
/// An upload may wait long behind slow ones, so an answer that fits overtakes it. That must not starve the upload: such answers
/// count against the eighth that uploads leave free, and once only they keep it out, no more of them pass.
/// </para>
/// </remarks>
internal sealed class MemoryAllowance(long capacity)
{
    /// <summary>Guards the fields below, and those of every share. Nothing is called under it.</summary>
    private readonly Lock _lock = new();

    /// <summary>The shares that hold memory or wait for it, oldest first.</summary>
    private readonly LinkedList<Share> _shares = [];
    private long _usedBytes;

    /// <summary>The part of <see cref="_usedBytes"/> that is held by answers which have overtaken an upload.</summary>
    private long _overtakingBytes;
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

    public static MemoryAllowance Of(NodeOptions options) =>
        new(options.AllowanceBytes ?? MemoryShares.Of(options).RequestAllowance);

    /// <param name="isAnswer">Uploads leave an eighth to answers, so that a few slow ones cannot block lists and pulls.</param>
    public Share CreateShare(bool isAnswer = false) => new(this, isAnswer);

    private void GrantInOrder()
    {
        bool uploadWaits = false;
        for (LinkedListNode<Share>? node = _shares.First; _waiting > 0 && node is not null; node = node.Next)
        {
            Share share = node.Value;
            if (share.Wanted is not { } bytes || (uploadWaits && !share.IsAnswer))
            {
                continue;
            }

            if (node == _shares.First || Fits(share, bytes))
            {
                share.Set(bytes, overtakes: uploadWaits);
            }
            else if (share.IsAnswer || FitsUploadLimit(share, bytes))
            {
                return;
            }
            else
            {
                uploadWaits = true;
            }
        }
    }

    private bool Fits(Share share, long bytes) =>
        _usedBytes - share.Bytes + bytes <= capacity && (share.IsAnswer || FitsUploadLimit(share, bytes));

    private bool FitsUploadLimit(Share share, long bytes) =>
        _usedBytes - _overtakingBytes - share.Bytes + bytes <= capacity - (capacity / 8);

    /// <summary>A part of the allowance. It keeps its place in the order until it has released everything.</summary>
    internal sealed class Share(MemoryAllowance allowance, bool isAnswer) : IDisposable
    {
        private LinkedListNode<Share>? _node;
        private TaskCompletionSource? _granted;
        private long _overtakingBytes;

        public bool IsAnswer => isAnswer;

        public long Bytes { get; private set; }

        /// <summary>The size that this share waits for, or null.</summary>
        public long? Wanted { get; private set; }

        /// <summary>Grows to at least this size, unless that would take a wait or overtake one.</summary>
        public bool TryGrow(long bytes)
        {
            using Lock.Scope scope = allowance._lock.EnterScope();
            if (bytes > Bytes && allowance._waiting == 0 && allowance.Fits(this, bytes))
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
        internal void Set(long bytes, bool overtakes = false)
        {
            long overtaking = overtakes || _overtakingBytes > 0 ? bytes : 0;
            allowance._overtakingBytes += overtaking - _overtakingBytes;
            _overtakingBytes = overtaking;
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
