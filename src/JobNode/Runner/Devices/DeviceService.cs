using JobNode.Hashing;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Runner.Devices;

/// <summary>
/// Opens the devices of <c>--gpu</c>, and computes on them. One that fails, or does not exist yet, is only a warning, and is
/// tried again ever less often.
/// </summary>
internal sealed partial class DeviceService(
    NodeOptions options, KernelCatalog cpu, SelfQuarantine quarantine, TimeProvider time, ILogger<DeviceService> logger)
    : BackgroundService, IFaultSource
{
    private static readonly TimeSpan FirstRetryDelay = TimeSpan.FromSeconds(2);

    /// <summary>A device that has worked for this long gets the first delay again.</summary>
    private static readonly TimeSpan MaxRetryDelay = TimeSpan.FromHours(1);

    private readonly TaskCompletionSource<DeviceSlot[]> _slots = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile string? _searchProblem;

    /// <summary>Completes once the node knows which devices it has.</summary>
    public Task<DeviceSlot[]> Found => _slots.Task;

    public IReadOnlyList<DeviceSlot> Slots => Found.IsCompletedSuccessfully ? Found.Result : [];

    /// <summary>Whether the last report came from a leader that knows no devices.</summary>
    public bool IsLeaderTooOld { get; set; }

    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarnings(
        WarningKind.Gpu, () => Slots.Select(ProblemOf).Prepend(_searchProblem).OfType<string>().Distinct(StringComparer.Ordinal));

    public IEnumerable<Device> Describe() =>
        Slots.Select(slot => new Device(slot.Describe()) { Problem = ProblemOf(slot) ?? "" });

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        IEnumerable<int> numbers = options.Gpus == GpuChoice.Auto ? await SearchAsync(stoppingToken) : options.Gpus.Numbers;
        DeviceSlot[] slots = [.. numbers.Take(GpuChoice.MaxDevices).Select(number => new DeviceSlot(number))];
        _slots.SetResult(slots);
        await foreach (Task ended in Task.WhenEach(slots.Select(slot => KeepComputingAsync(slot, stoppingToken))))
        {
            await ended;
        }
    }

    private static TimeSpan Lengthen(TimeSpan delay) => 2 * delay < MaxRetryDelay ? 2 * delay : MaxRetryDelay;

    private static string DescribeAbsence(GpuPool pool)
    {
        if (pool.ListingFailure is { } failure)
        {
            return $"The GPUs cannot be listed: {failure.Reason}.";
        }

        string others = pool.Devices.Count == 0 ? "" : $"This machine has {string.Join(", ", pool.Devices)}. ";
        return others + OpenClLoader.FindMissingStep();
    }

    private string? ProblemOf(DeviceSlot slot) =>
        slot.Problem ?? (IsLeaderTooOld ? "Its GPUs get no jobs, because the leader is older than 0.36: upgrade it." : null);

    /// <returns>The numbers of all GPUs, once there is one.</returns>
    private async Task<int[]> SearchAsync(CancellationToken token)
    {
        for (TimeSpan delay = FirstRetryDelay; ; delay = Lengthen(delay))
        {
            using (GpuPool pool = CreatePool(GpuChoice.Auto, token))
            {
                IReadOnlyList<GpuInfo> devices = await DedicatedThread.RunAsync(() => pool.Devices);
                if (devices.Where(pool.Choice.Includes).Select(device => device.Number).ToArray() is [_, ..] numbers)
                {
                    _searchProblem = null;
                    return numbers;
                }

                _searchProblem = $"--gpu auto finds no GPU. {DescribeAbsence(pool)}";
            }

            await Task.Delay(delay, time, token);
        }
    }

    private async Task KeepComputingAsync(DeviceSlot slot, CancellationToken token)
    {
        for (TimeSpan delay = FirstRetryDelay; ; delay = Lengthen(delay))
        {
            long openedAt = time.GetTimestamp();
            slot.Problem = await OpenAndComputeAsync(slot, token);
            if (time.GetElapsedTime(openedAt) > MaxRetryDelay)
            {
                delay = FirstRetryDelay;
            }

            await Task.Delay(delay, time, token);
        }
    }

    /// <returns>The problem that has ended or prevented the work.</returns>
    private async Task<string> OpenAndComputeAsync(DeviceSlot slot, CancellationToken token)
    {
        using GpuPool pool = CreatePool(GpuChoice.Of(slot.Number), token);
        GpuInfo? info = await DedicatedThread.RunAsync(() => pool.Devices.ElementAtOrDefault(slot.Number));

        // If a GPU's driver is gone, the next device has its number.
        if (info is null || !options.Gpus.Includes(info))
        {
            return $"OpenCL device {slot.Number} of --gpu is missing. {DescribeAbsence(pool)}";
        }

        slot.Info = info;
        Gpu gpu = (await pool.PrepareAllAsync())[0];
        GpuFailure failure = gpu.Failure ?? await ComputeAsync(slot, gpu, token);
        return $"{info} has failed: {failure.Reason}. The node tries it again, ever less often. Test it with 'jobnode burnin'.";
    }

    private async Task<GpuFailure> ComputeAsync(DeviceSlot slot, Gpu gpu, CancellationToken token)
    {
        var runner = new DeviceRunner(gpu, cpu, time);
        slot.Problem = null;
        slot.Runner = runner;
        LogComputing(logger, gpu.Info, gpu.KernelsOf(HashFunction.Baseline)[0].Lanes);
        try
        {
            GpuFailure failure = await DedicatedThread.RunAsync(() => runner.Compute(slot.AddIterations, token));
            if (failure.IsMiscalculation)
            {
                // Its jobs stay here until the quarantine has rolled them back. Another runner could otherwise finish them first.
                await quarantine.QuarantineAsync($"Its {gpu.Info} computed a lane wrongly.", token);
            }

            return failure;
        }
        finally
        {
            slot.Runner = null;
            runner.Retire();
        }
    }

    private GpuPool CreatePool(GpuChoice choice, CancellationToken token) =>
        new(choice, () => options.StartGpuDriver(token), options.GpuFault, onFailure: (_, _) => { });

    [LoggerMessage(1, LogLevel.Information, "Computing on {Device}, in {Lanes} lanes", EventName = "LogComputing")]
    private static partial void LogComputing(ILogger logger, GpuInfo device, int lanes);
}
