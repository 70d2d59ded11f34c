using JobNode.Hashing.Chains;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;

namespace JobNode.Hashing.Gpus;

/// <summary>
/// A device that advances pieces of chains until its first failure. Only <see cref="Failure"/> may be read by several threads.
/// </summary>
/// <param name="info">The device.</param>
/// <param name="startDriver">Returns the driver, which then belongs to this object.</param>
/// <param name="fault">Optional fault injection for tests.</param>
/// <param name="onFailure">Is called once, when <see cref="Failure"/> is set.</param>
internal sealed class Gpu(GpuInfo info, Func<IGpuDriver> startDriver, KernelFault? fault, Action<Gpu> onFailure) : IDisposable
{
    /// <summary>The launches of a call share the time in which the lanes travel to the device and back.</summary>
    public const int LaunchesPerCall = 8;

    /// <summary>The lanes of each call that the CPU computes too. This many take about as long as one.</summary>
    private const int SampledLanes = 4;

    private readonly Dictionary<HashFunction, List<GpuKernel>> _kernels = [];

    /// <summary>The kernels that have crashed or hung the driver, by name.</summary>
    private readonly Dictionary<string, string> _fatal = [];
    private IGpuDriver? _driver;
    private GpuLane[] _lanes = [];
    private GpuFailure? _failure;

    public GpuInfo Info => info;

    /// <summary>Why the device is no longer used; null while it is sound.</summary>
    public GpuFailure? Failure => Volatile.Read(ref _failure);

    /// <summary>The kernels that were dropped, and why.</summary>
    public List<(HashFunction Function, string Name, string Reason)> Dropped { get; } = [];

    /// <summary>Builds the kernels on first use, and returns them fastest first. If none works, the device fails.</summary>
    public IReadOnlyList<GpuKernel> KernelsOf(HashFunction function)
    {
        if (Failure is null && !_kernels.ContainsKey(function))
        {
            HashFunction[] wanted = [.. _kernels.Keys, function];
            while (Array.Find(wanted, each => !_kernels.ContainsKey(each)) is { } missing)
            {
                Build(missing);
            }

            if (Array.Find(wanted, each => _kernels[each].Count == 0) is { } broken)
            {
                Fail(new GpuFailure(Dropped.Find(kernel => kernel.Function == broken).Reason));
            }
        }

        return Failure is null ? _kernels[function] : [];
    }

    /// <summary>Advances each piece for a few launches, while the CPU computes some of them too.</summary>
    /// <param name="kernel">One of <see cref="KernelsOf"/>.</param>
    /// <param name="pieces">From one to <see cref="GpuKernel.Lanes"/> unfinished pieces. A failure leaves them unchanged.</param>
    /// <param name="cpu">The caller's own lanes.</param>
    /// <param name="launches">How many launches to make at most.</param>
    /// <returns>The iterations computed, which is 0 if the device has failed.</returns>
    public ulong Advance(GpuKernel kernel, Span<ChainPiece> pieces, ChainLanes cpu, int launches = LaunchesPerCall)
    {
        ulong maxSteps = (ulong)launches * kernel.StepsPerLaunch(pieces.Length);
        Memory<GpuLane> lanes = Load(pieces, maxSteps, kernel.Function);
        int count = pieces.Length;
        int[] sampled = [.. Enumerable.Range(0, Math.Min(SampledLanes, cpu.Lanes)).Select(_ => Random.Shared.Next(count))];
        Array.Sort(sampled, (left, right) => _lanes[right].Steps.CompareTo(_lanes[left].Steps));
        var samples = new ChainPiece[sampled.Length];
        for (int i = 0; i < sampled.Length; i++)
        {
            samples[i] = pieces[sampled[i]] with { Done = 0, Iterations = _lanes[sampled[i]].Steps };
        }

        Task sampling = Task.Factory.StartNew(
            () => Finish(samples, cpu), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        try
        {
            kernel.Run(lanes);
        }
        catch (GpuException error)
        {
            Fail(new GpuFailure(error.Message));
            return 0;
        }
        finally
        {
            sampling.GetAwaiter().GetResult();
        }

        int[] wrong = [.. sampled.Where((lane, i) => _lanes[lane].Digest != samples[i].Digest)];
        if (wrong.Length > 0 || !IsComplete(lanes.Span))
        {
            bool isRepeated = wrong.Length > 0 && IsRepeated(kernel, pieces, maxSteps, wrong[0]);
            Fail(GpuFailure.Miscalculation with { IsRepeatable = isRepeated });
            return 0;
        }

        ulong iterations = 0;
        for (int lane = 0; lane < pieces.Length; lane++)
        {
            ulong steps = Math.Min(pieces[lane].Left, maxSteps);
            pieces[lane] = pieces[lane] with { Digest = _lanes[lane].Digest, Done = pieces[lane].Done + steps, UsedGpu = true };
            iterations += steps;
        }

        return iterations;
    }

    /// <summary>Takes the device out of use, unless it has failed before. Any thread may call this.</summary>
    public void Fail(GpuFailure failure)
    {
        if (Interlocked.CompareExchange(ref _failure, failure, null) is null)
        {
            onFailure(this);
        }
    }

    public void Dispose() => _driver?.Dispose();

    /// <summary>Computes pieces that are sorted from the longest to the shortest.</summary>
    private static void Finish(Span<ChainPiece> pieces, ChainLanes cpu)
    {
        for (int count = pieces.Length; count > 0; count--)
        {
            cpu.AdvancePieces(pieces[..count], ulong.MaxValue);
        }
    }

    private static bool IsComplete(ReadOnlySpan<GpuLane> lanes)
    {
        foreach (ref readonly GpuLane lane in lanes)
        {
            if (lane.Steps != 0)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Builds a function's kernels. One that crashes the driver is barred, and all others are lost with it.</summary>
    private void Build(HashFunction function)
    {
        List<GpuKernel> kernels = [];
        Dropped.RemoveAll(kernel => kernel.Function == function);
        foreach (string name in GpuKernel.NamesFor(info))
        {
            if (_fatal.TryGetValue(name, out string? reason))
            {
                Dropped.Add((function, name, reason));
                continue;
            }

            try
            {
                kernels.Add(new GpuKernel(_driver ??= startDriver(), info, function, name));
            }
            catch (GpuException error) when (error.IsFatal)
            {
                _fatal.Add(name, error.Message);
                _kernels.Clear();
                _driver?.Dispose();
                _driver = null;
                return;
            }
            catch (GpuException error)
            {
                Dropped.Add((function, name, error.Message));
            }
        }

        _kernels[function] = [.. kernels.OrderByDescending(kernel => kernel.IterationsPerSecond)];
    }

    /// <summary>Repeats a call, to see whether a lane gets the same wrong digest. If the driver fails, it may have.</summary>
    private bool IsRepeated(GpuKernel kernel, ReadOnlySpan<ChainPiece> pieces, ulong maxSteps, int wrongLane)
    {
        GpuLane wrong = _lanes[wrongLane];
        try
        {
            kernel.Run(Load(pieces, maxSteps, kernel.Function));
            return _lanes[wrongLane] == wrong;
        }
        catch (GpuException)
        {
            return true;
        }
    }

    private Memory<GpuLane> Load(ReadOnlySpan<ChainPiece> pieces, ulong maxSteps, HashFunction function)
    {
        Array.Resize(ref _lanes, Math.Max(pieces.Length, _lanes.Length));
        for (int lane = 0; lane < pieces.Length; lane++)
        {
            Digest512 digest = pieces[lane].Digest;
            if (fault?.NextBit(8 * function.DigestBytes) is >= 0 and int bit)
            {
                digest.Bytes[bit / 8] ^= (byte)(1 << (bit % 8));
            }

            _lanes[lane] = new GpuLane(digest, Math.Min(pieces[lane].Left, maxSteps));
        }

        return _lanes.AsMemory(0, pieces.Length);
    }
}

/// <param name="Reason">A clause without a period.</param>
internal sealed record GpuFailure(string Reason)
{
    public static GpuFailure Miscalculation { get; } = new("it has miscalculated") { IsMiscalculation = true };

    /// <summary>Unlike any other failure, this casts doubt on the device's earlier results.</summary>
    public bool IsMiscalculation { get; private init; }

    /// <summary>Whether the device makes the same mistake again, so that even results that it has computed twice are in doubt.
    /// </summary>
    public bool IsRepeatable { get; init; }
}
