using System.Runtime.InteropServices;
using JobNode.Jobs;

namespace JobNode.Hashing.Gpus;

/// <summary>What jobnode needs of OpenCL. It keeps no digest between calls, and serves one caller at a time.</summary>
/// <remarks>Every method throws <see cref="GpuException"/> if the driver fails.</remarks>
internal interface IGpuDriver : IDisposable
{
    /// <summary>Returns the devices of all platforms. A device's number is its index.</summary>
    GpuInfo[] ListDevices();

    /// <summary>Compiles a kernel. All kernels of one driver must be for the same device.</summary>
    /// <returns>The number by which <see cref="Run"/> knows it.</returns>
    int Build(int device, string source);

    /// <summary>Computes all steps of each lane in place, in as many launches as that takes.</summary>
    /// <returns>The seconds that the launches took.</returns>
    double Run(int kernel, Memory<GpuLane> lanes, uint stepsPerLaunch);
}

/// <summary>An OpenCL device, which need not be a GPU.</summary>
/// <param name="Number">The number that <c>--gpu</c> takes.</param>
/// <param name="Name">The driver's name for it.</param>
/// <param name="IsCpu">Whether it computes on this machine's cores.</param>
/// <param name="IsNvidia">Whether its compiler may understand NVIDIA's assembly language.</param>
/// <param name="ComputeUnits">The number of work groups that it runs side by side, at least.</param>
internal sealed record GpuInfo(int Number, string Name, bool IsCpu, bool IsNvidia, int ComputeUnits)
{
    public override string ToString() => $"{(IsCpu ? "OpenCL device" : "GPU")} {Number} ({Name})";
}

/// <summary>A chain's digest, and the iterations that are left to apply to it. Must match the kernels' struct lane.</summary>
[StructLayout(LayoutKind.Sequential)]
internal record struct GpuLane(Digest512 Digest, ulong Steps);

/// <summary>A driver or a device has failed. The message is a clause without a period.</summary>
internal sealed class GpuException(string message) : Exception(message)
{
    /// <summary>Whether the driver is gone, with all its kernels.</summary>
    public bool IsFatal { get; init; }
}
