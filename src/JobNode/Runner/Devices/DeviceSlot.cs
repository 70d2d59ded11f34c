using JobNode.Hashing.Gpus;
using JobNode.Protocol;

namespace JobNode.Runner.Devices;

/// <summary>A device that the node is to use, through all its failures. Only <see cref="DeviceService"/> changes it.</summary>
/// <param name="number">The number that <c>--gpu</c> takes.</param>
internal sealed class DeviceSlot(int number)
{
    private ulong _iterations;

    public int Number => number;

    /// <summary>Null until the device has been listed.</summary>
    public GpuInfo? Info { get; set; }

    /// <summary>Null while the device is being opened, or has a problem.</summary>
    public DeviceRunner? Runner { get; set; }

    /// <summary>Why the device computes nothing, in sentences; otherwise null.</summary>
    public string? Problem { get; set; }

    public ulong Iterations => Volatile.Read(ref _iterations);

    public void AddIterations(ulong iterations) => Interlocked.Add(ref _iterations, iterations);

    public Device Describe()
    {
        var device = new Device { Number = (uint)number, Name = Info?.Name ?? "" };
        Runner?.AddTo(device);
        return device;
    }
}
