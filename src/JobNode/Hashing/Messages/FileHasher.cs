using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Threading.Channels;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Hashing.Messages;

/// <param name="Index">The file's position in the list.</param>
/// <param name="Digest">The hash of its content.</param>
/// <param name="Length">The number of bytes read.</param>
/// <param name="Error">A short reason such as "No such file or directory", or null on success.</param>
internal readonly record struct HashedFile(int Index, Digest512 Digest, long Length, string? Error);

/// <summary>Hashes a list of files in SIMD lanes on all cores.</summary>
/// <remarks>
/// <para>Each reader thread reads and hashes several files at a time, and replaces each one as it ends, so a huge file occupies
/// only its own lane. Once all files are started, the readers even out their loads, and <see cref="LanePlan{T}"/> picks narrower
/// kernels for those that remain. All threads are background threads, since a read may never return.</para>
/// <para>A file's size is never relied on, since files in /proc and growing files misreport it.</para>
/// </remarks>
/// <param name="function">The hash function.</param>
/// <param name="count">The number of files.</param>
/// <param name="open">Opens a file by index, on any thread. An <see cref="IOException"/> or
/// <see cref="UnauthorizedAccessException"/> fails only that file, with the exception's message.</param>
/// <param name="mayBlock">Whether opening or reading a file may wait indefinitely, as with a pipe. Such a file gets its own
/// thread, and only its handle may be a borrowed one. This is called under a lock, so it must not do I/O.</param>
internal sealed class FileHasher(
    HashFunction function, int count, Func<int, SafeFileHandle> open, Func<int, bool>? mayBlock = null)
{
    /// <summary>The number of files that may block which are read at once.</summary>
    public const int MaxPipes = 32;

    /// <summary>Even with a narrower kernel, a reader takes turns among this many files, so that small ones overtake.</summary>
    private const int MinFilesPerReader = 4;

    /// <summary>A reader's buffers together fit the L2 cache, and still allow 16 KiB per read with 32 lanes.</summary>
    private const int ReaderBufferBytes = 512 << 10;
    private const int PipeBufferBytes = 64 << 10;

    /// <summary>Backpressure: hashing pauses while the consumer is this many results behind.</summary>
    private const int MaxUnreadResults = 1 << 14;

    /// <summary>
    /// The second reader thread pauses at this many unread results. The consumer may be waiting for a node that needs its core.
    /// </summary>
    private const int ManyUnreadResults = 512;

    /// <summary>A reader publishes its results this often. Waking the consumer for each tiny file would add 70% CPU.</summary>
    private static readonly TimeSpan PublishInterval = TimeSpan.FromMilliseconds(4);

    private readonly Channel<HashedFile> _results = Channel.CreateBounded<HashedFile>(MaxUnreadResults);

    /// <summary>
    /// Guards the four fields below and each reader's load and inbox. Idle readers wait on it. No I/O happens under it.
    /// </summary>
    private readonly object _lock = new();
    private readonly Queue<int> _pipes = [];
    private int _pipeThreads;
    private int _nextIndex;
    private bool _isStopped;

    private Reader[] _readers = [];
    private CancellationToken _cancellation;
    private CancellationTokenRegistration _registration;
    private int _published;
    private long _bytesRead;

    /// <summary>Any thread may read this.</summary>
    public long BytesRead => Volatile.Read(ref _bytesRead);

    internal int Threads { get; init; } = Environment.ProcessorCount;

    /// <summary>Replaces calibration, in tests.</summary>
    internal LanePlan<MessageKernel>? Plan { get; init; }

    private bool AreAllStarted => _nextIndex == count;

    /// <summary>Starts the files in index order. Call it only once.</summary>
    /// <returns>Every index exactly once, in completion order. Cancellation fails the channel at once.</returns>
    public ChannelReader<HashedFile> Start(CancellationToken cancellation)
    {
        _cancellation = cancellation;
        _registration = cancellation.Register(() => Stop(new OperationCanceledException(cancellation)));
        StartThread(StartReaders);
        return _results.Reader;
    }

    private void StartReaders()
    {
        // With a core for every file, no lanes are needed, and therefore no calibration.
        LanePlan<MessageKernel>? plan = Plan;
        plan ??= count <= Threads ? new([function.Stream]) : KernelCalibration.PlanMessages(function);

        // Leave half of the descriptors to pipes, sockets and the runtime.
        int maxOpen = (int)Math.Clamp(ResourceLimits.OpenFiles / 2, 1, int.MaxValue);
        int files = Math.Min(maxOpen, (MinFilesPerReader + plan.Lanes - 1) / plan.Lanes * plan.Lanes);
        int threads = Math.Clamp(count, 1, Math.Min(Threads, maxOpen / files));
        _readers = [.. Enumerable.Range(0, threads).Select(_ => new Reader(this, plan, files))];
        foreach (Reader reader in _readers.Skip(1))
        {
            StartThread(reader.Run);
        }

        _readers[0].Run();
    }

    private void StartThread(Action run) => new Thread(() =>
    {
        try
        {
            run();
        }
        catch (Exception e)
        {
            Stop(e);
        }
    })
    { IsBackground = true, Name = "file hasher" }.Start();

    private void Stop(Exception? error)
    {
        // This comes first, because the readers that see the flag report a cancellation.
        _results.Writer.TryComplete(error);
        lock (_lock)
        {
            _isStopped = true;
            Monitor.PulseAll(_lock);
        }

        _registration.Unregister();
    }

    /// <summary>Returns the next file for a lane, or -1. Queues the pipes that precede it. The caller holds the lock.</summary>
    private int TakeIndex()
    {
        for (; _nextIndex < count && mayBlock?.Invoke(_nextIndex) == true; _nextIndex++)
        {
            _pipes.Enqueue(_nextIndex);
            if (_pipeThreads < MaxPipes)
            {
                _pipeThreads++;
                StartThread(HashPipes);
            }
        }

        if (AreAllStarted)
        {
            return -1;
        }

        return _nextIndex++;
    }

    private void HashPipes()
    {
        var lane = new FileLane(function, PipeBufferBytes);
        try
        {
            while (TryTakePipe(out int index))
            {
                Open(lane, index);
                while (Fill(lane))
                {
                    FileLane.Absorb(function.Stream, [lane]);
                }

                lane.Close();
                Publish([lane.Result]);
            }
        }
        finally
        {
            lane.Close();
        }
    }

    private bool TryTakePipe(out int index)
    {
        lock (_lock)
        {
            if (_pipes.TryDequeue(out index) && !_isStopped)
            {
                return true;
            }

            _pipeThreads--;
            return false;
        }
    }

    private void Open(FileLane lane, int index) => lane.Open(index, open);

    /// <returns>False if the file is done.</returns>
    private bool Fill(FileLane lane)
    {
        int read = lane.Fill(_cancellation);
        if (read > 0)
        {
            Interlocked.Add(ref _bytesRead, read);
        }

        return !lane.IsDone;
    }

    private void Publish(ReadOnlySpan<HashedFile> results)
    {
        foreach (HashedFile result in results)
        {
            if (!_results.Writer.TryWrite(result))
            {
                _results.Writer.WriteAsync(result, _cancellation).AsTask().GetAwaiter().GetResult();
            }
        }

        if (Interlocked.Add(ref _published, results.Length) == count)
        {
            Stop(error: null);
        }
    }

    /// <summary>One thread's lanes.</summary>
    private sealed class Reader(FileHasher hasher, LanePlan<MessageKernel> plan, int maxFiles)
    {
        private readonly List<FileLane> _lanes = [];
        private readonly Stack<FileLane> _free = [];
        private readonly List<HashedFile> _results = [];
        private readonly List<SafeFileHandle> _toClose = [];

        /// <summary>Files that other readers have handed over.</summary>
        private readonly List<FileLane> _inbox = [];

        /// <summary>The number of files in the lanes and the inbox, as the other readers see it.</summary>
        private int _load;
        private long _publishedAt;
        private bool _isResting;

        public void Run()
        {
            try
            {
                while (Refill() || WaitForFiles())
                {
                    Span<FileLane> rest = CollectionsMarshal.AsSpan(_lanes);
                    while (!rest.IsEmpty)
                    {
                        MessageKernel kernel = plan.FirstKernel(Math.Min(rest.Length, plan.Lanes));
                        int width = Math.Min(rest.Length, kernel.Lanes);
                        FileLane.Absorb(kernel, rest[..width]);
                        rest = rest[width..];
                    }
                }
            }
            catch (Exception e)
            {
                // Stop first, so that nothing more arrives in the inbox.
                hasher.Stop(e);
            }
            finally
            {
                _lanes.Concat(_inbox).ToList().ForEach(lane => lane.Close());
                _toClose.ForEach(file => file.Dispose());
            }
        }

        /// <summary>Replaces the files that are done, and gives every lane at least one block.</summary>
        /// <returns>False if this reader has no files.</returns>
        private bool Refill()
        {
            FillOrRetire(first: 0);
            for (int index = TakeIndexOrRebalance(); index >= 0; index = TakeIndexOrRebalance())
            {
                if (!_free.TryPop(out FileLane? lane))
                {
                    lane = new FileLane(plan.Function, ReaderBufferBytes / maxFiles);
                }

                _lanes.Add(lane);
                hasher.Open(lane, index);
                FillOrRetire(first: _lanes.Count - 1);
                PublishIfDue();
            }

            PublishIfDue();
            return _lanes.Count > 0;
        }

        /// <summary>Files that end together are retired in the order in which they were opened.</summary>
        private void FillOrRetire(int first)
        {
            int kept = first;
            for (int i = first; i < _lanes.Count; i++)
            {
                FileLane lane = _lanes[i];
                if (hasher.Fill(lane))
                {
                    _lanes[kept] = lane;
                    kept++;
                    continue;
                }

                _results.Add(lane.Result);
                _free.Push(lane);
                if (lane.TakeFile() is { } file)
                {
                    _toClose.Add(file);
                }
            }

            _lanes.RemoveRange(kept, _lanes.Count - kept);
            FileSystem.Current.Close(CollectionsMarshal.AsSpan(_toClose));
            _toClose.Clear();
        }

        /// <returns>The next file to open, or -1 if this reader is full or resting, or all files are started.</returns>
        private int TakeIndexOrRebalance()
        {
            lock (hasher._lock)
            {
                if (hasher._isStopped)
                {
                    throw new OperationCanceledException();
                }

                _lanes.AddRange(_inbox);
                _inbox.Clear();
                int index = -1;
                if (_lanes.Count < maxFiles && !_isResting)
                {
                    index = hasher.TakeIndex();
                }

                _load = _lanes.Count + (index < 0 ? 0 : 1);
                while (index < 0 && hasher.AreAllStarted && FindLighter() is { } other)
                {
                    other._inbox.Add(_lanes[^1]);
                    _lanes.RemoveAt(_lanes.Count - 1);
                    other._load++;
                    _load--;
                    Monitor.PulseAll(hasher._lock);
                }

                return index;
            }
        }

        /// <summary>Returns the least loaded reader, if it has at least two files fewer than this one.</summary>
        private Reader? FindLighter()
        {
            Reader lightest = this;
            foreach (Reader other in hasher._readers)
            {
                if (other._load < lightest._load)
                {
                    lightest = other;
                }
            }

            return lightest._load + 1 < _load ? lightest : null;
        }

        /// <returns>False if hashing has ended.</returns>
        private bool WaitForFiles()
        {
            Publish();
            lock (hasher._lock)
            {
                if (_inbox.Count == 0 && !hasher._isStopped && (hasher.AreAllStarted || _isResting))
                {
                    Monitor.Wait(hasher._lock, hasher.AreAllStarted ? Timeout.InfiniteTimeSpan : PublishInterval);
                }

                return !hasher._isStopped;
            }
        }

        private void PublishIfDue()
        {
            if (_results.Count > 0 && Stopwatch.GetElapsedTime(_publishedAt) >= PublishInterval)
            {
                Publish();
            }
        }

        private void Publish()
        {
            hasher.Publish(CollectionsMarshal.AsSpan(_results));
            _results.Clear();
            _publishedAt = Stopwatch.GetTimestamp();
            _isResting = hasher._readers is [_, var second, ..] && second == this
                && hasher._results.Reader.Count >= ManyUnreadResults;
        }
    }
}
