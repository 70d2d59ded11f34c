using JobNode.Hashing.Gpus;
using JobNode.Protocol;

namespace JobNode.Scheduler.Runners;

/// <summary>To the scheduler, a node's device is one more runner, with one thread of very many lanes.</summary>
internal static class DeviceRunners
{
    /// <summary>New jobs wait for the end of a turn, so it is shorter than a command's call.</summary>
    public const int LaunchesPerTurn = 4;

    /// <summary>Describes a device's runner.</summary>
    /// <param name="device">The device, as its node reports it.</param>
    /// <param name="node">The node without any speeds, which is changed and returned.</param>
    public static Member DescribeRunner(this Device device, Member node)
    {
        node.Threads = 1;
        node.Lanes = device.Lanes;
        node.LanesBusy = device.LanesBusy;
        node.FullRate = device.FullRate;
        node.ChainRate = device.FullRate / Math.Max(1, device.Lanes);
        node.Rate = device.Rate;
        node.Speeds.Add(device.Speeds);
        node.TurnSeconds = LaunchesPerTurn * GpuKernel.LaunchSeconds;
        node.AvoidsRechecks = true;
        return node;
    }
}
