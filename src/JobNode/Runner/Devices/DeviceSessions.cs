using Grpc.Core;
using JobNode.Health;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;
using JobNode.Transport;

namespace JobNode.Runner.Devices;

/// <summary>Gives each working device a stream of its own to the leader, for as long as the node's own stream lasts.</summary>
internal sealed class DeviceSessions(DeviceService devices, NodeDescription description, TimeProvider time)
{
    /// <summary>Runs until the node has left, and each device has reported its last progress.</summary>
    /// <param name="connect">Opens a stream.</param>
    /// <param name="welcome">Completes if the leader knows devices. An older one would take such a stream for the node's.</param>
    /// <param name="leaving">Completes when the node leaves.</param>
    /// <param name="token">Aborts all streams.</param>
    public async Task RunAsync(
        Func<CancellationToken, AsyncDuplexStreamingCall<FromRunner, FromLeader>> connect,
        Task welcome,
        Task leaving,
        CancellationToken token)
    {
        if (await Task.WhenAny(leaving, Task.WhenAll(welcome, devices.Found)).WaitAsync(token) == leaving)
        {
            return;
        }

        await foreach (Task ended in Task.WhenEach(devices.Slots.Select(ServeAsync)))
        {
            await ended;
        }

        async Task ServeAsync(DeviceSlot slot, int index)
        {
            while (!leaving.IsCompleted)
            {
                if (slot.Runner is { } runner)
                {
                    using var session = new RunnerSession(runner.Jobs, () => Describe(runner, index), _ => { }, time);
                    try
                    {
                        await session.RunAsync(connect, Task.WhenAny(leaving, runner.Retired), token);
                    }
                    catch (Exception error) when (ClusterNetwork.IsTransportError(error))
                    {
                        // If the leader is gone, the node's own stream reports that.
                    }
                }

                await Task.WhenAny(leaving, Task.Delay(SchedulingPolicy.HeartbeatInterval, time, token));
                token.ThrowIfCancellationRequested();
            }
        }
    }

    private Member Describe(DeviceRunner runner, int index)
    {
        var device = new Device();
        runner.SampleRate();
        runner.AddTo(device);
        Member member = device.DescribeRunner(description.Create());
        member.Device = (uint)index + 1;
        return member;
    }
}
