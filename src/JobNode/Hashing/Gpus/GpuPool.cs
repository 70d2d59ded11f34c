using JobNode.Hashing.Kernels;

namespace JobNode.Hashing.Gpus;

/// <summary>The devices of one command. No driver starts before they are first asked for.</summary>
/// <param name="choice">Which devices to use.</param>
/// <param name="startDriver">Starts a driver, or returns null if the machine has no OpenCL.</param>
/// <param name="fault">Optional fault injection for tests.</param>
/// <param name="onFailure">Is told once of each device that fails, and of a null one if they cannot be listed.</param>
internal sealed class GpuPool(
    GpuChoice choice, Func<IGpuDriver?> startDriver, KernelFault? fault, Action<GpuInfo?, GpuFailure> onFailure) : IDisposable
{
    /// <summary>The driver that has listed the devices, until the first of them takes it over.</summary>
    private IGpuDriver? _lister;
    private Gpu[] _chosen = [];

    public GpuChoice Choice => choice;

    /// <summary>All OpenCL devices. There are none if GPUs are off, or if the driver fails to list them.</summary>
    public IReadOnlyList<GpuInfo> Devices => field ??= choice == GpuChoice.Off ? [] : List();

    /// <summary>Set if <see cref="Devices"/> is empty because the driver has failed.</summary>
    public GpuFailure? ListingFailure { get; private set; }

    /// <summary>Builds the kernels of a function on all chosen devices at once.</summary>
    /// <returns>These devices, including those that have failed.</returns>
    public async Task<IReadOnlyList<Gpu>> PrepareAsync(HashFunction function)
    {
        _ = Devices;
        await Task.WhenAll(_chosen.Select(gpu => Task.Factory.StartNew(
            () => gpu.KernelsOf(function), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)));
        return _chosen;
    }

    /// <summary>Like <see cref="PrepareAsync"/>, for all functions.</summary>
    public async Task<IReadOnlyList<Gpu>> PrepareAllAsync()
    {
        foreach (HashFunction function in HashFunction.All)
        {
            await PrepareAsync(function);
        }

        return _chosen;
    }

    public void Dispose()
    {
        Interlocked.Exchange(ref _lister, null)?.Dispose();
        Array.ForEach(_chosen, gpu => gpu.Dispose());
    }

    private GpuInfo[] List()
    {
        GpuInfo[] devices = [];
        try
        {
            _lister = startDriver();
            devices = _lister?.ListDevices() ?? [];
        }
        catch (GpuException error)
        {
            ListingFailure = new GpuFailure(error.Message);
            onFailure(null, ListingFailure);
        }

        _chosen = [.. devices.Where(choice.Includes).Select(device => new Gpu(device, TakeDriver, fault, OnFailure))];
        if (_chosen.Length == 0)
        {
            Dispose();
        }

        return devices;
    }

    private IGpuDriver TakeDriver() => Interlocked.Exchange(ref _lister, null) ?? startDriver()!;

    private void OnFailure(Gpu gpu) => onFailure(gpu.Info, gpu.Failure!);
}
