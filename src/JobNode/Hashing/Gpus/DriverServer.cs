using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Hashing.Gpus;

/// <summary>The first byte of a request to a <see cref="DriverServer"/>. Its arguments follow in order.</summary>
internal enum DriverCall : byte
{
    ListDevices,
    Build,
    Run,
}

/// <summary>
/// The child process of a <see cref="DriverProcess"/>. It answers each request with an error message, which is empty if the
/// results follow. Drivers print on the standard streams, so it has two pipes of its own.
/// </summary>
internal static class DriverServer
{
    /// <summary>The first argument of the child process. It is no command, and the help omits it.</summary>
    public const string Argument = "--opencl-driver";

    /// <summary>How long a call may take to finish, and to wipe the device, once the process is to end.</summary>
    public static readonly TimeSpan GracePeriod = TimeSpan.FromSeconds(2);

    /// <summary>Serves until the parent closes its pipe or dies, and then ends this process.</summary>
    public static void Run(string requestPipe, string replyPipe)
    {
        // Drivers crash, and the dump would hold digests that open a lock.
        ResourceLimits.ForbidCoreDumps();
        using var requests = new BinaryReader(Open(requestPipe, FileAccess.Read));
        using var replies = new BinaryWriter(Open(replyPipe, FileAccess.Write));
        using var calls = new BlockingCollection<Func<IGpuDriver, Action<BinaryWriter>>>();
        var caller = new Thread(() => Answer(calls.GetConsumingEnumerable(), replies));
        caller.Start();
        using var termination = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Exit());
        try
        {
            while (!calls.IsAddingCompleted)
            {
                calls.Add(ReadCall(requests));
            }
        }
        catch (Exception error) when (error is IOException or InvalidOperationException)
        {
            // The pipe has ended, or SIGTERM has completed the calls.
        }

        Exit();

        // An orderly exit would run the driver's destructors, and wait for one that hangs in its constructor.
        void Exit()
        {
            calls.CompleteAdding();
            caller.Join(GracePeriod);
            Process.GetCurrentProcess().Kill();
        }
    }

    private static FileStream Open(string handle, FileAccess access) =>
        new(new SafeFileHandle(nint.Parse(handle, CultureInfo.InvariantCulture), ownsHandle: true), access);

    /// <returns>A function that makes the call, and returns one that writes its results.</returns>
    private static Func<IGpuDriver, Action<BinaryWriter>> ReadCall(BinaryReader request) =>
        (DriverCall)request.ReadByte() switch
        {
            DriverCall.ListDevices => ListDevices,
            DriverCall.Build => ReadBuild(request),
            DriverCall.Run => ReadRun(request),
        };

    private static Action<BinaryWriter> ListDevices(IGpuDriver driver)
    {
        GpuInfo[] devices = driver.ListDevices();
        return reply =>
        {
            reply.Write(devices.Length);
            foreach (GpuInfo device in devices)
            {
                reply.Write(device.Name);
                reply.Write(device.IsCpu);
                reply.Write(device.IsNvidia);
                reply.Write(device.ComputeUnits);
            }
        };
    }

    private static Func<IGpuDriver, Action<BinaryWriter>> ReadBuild(BinaryReader request)
    {
        int device = request.ReadInt32();
        string source = request.ReadString();
        return driver =>
        {
            int kernel = driver.Build(device, source);
            return reply => reply.Write(kernel);
        };
    }

    /// <summary>Each call has its own lanes, because the next may arrive while those of the last are being cleared.</summary>
    private static Func<IGpuDriver, Action<BinaryWriter>> ReadRun(BinaryReader request)
    {
        int kernel = request.ReadInt32();
        uint stepsPerLaunch = request.ReadUInt32();
        Memory<GpuLane> lanes = new GpuLane[request.ReadInt32()];
        request.ReadExactly(MemoryMarshal.AsBytes(lanes.Span));
        return driver =>
        {
            double seconds = driver.Run(kernel, lanes, stepsPerLaunch);
            return reply =>
            {
                reply.Write(seconds);
                reply.Write(MemoryMarshal.AsBytes(lanes.Span));
                lanes.Span.Clear();
            };
        };
    }

    private static void Answer(IEnumerable<Func<IGpuDriver, Action<BinaryWriter>>> calls, BinaryWriter reply)
    {
        using var driver = new OpenClDriver();
        try
        {
            foreach (Func<IGpuDriver, Action<BinaryWriter>> call in calls)
            {
                try
                {
                    Action<BinaryWriter> writeResults = call(driver);
                    reply.Write("");
                    writeResults(reply);
                }
                catch (Exception error) when (error is GpuException or EntryPointNotFoundException)
                {
                    reply.Write(error.Message);
                }

                reply.Flush();
            }
        }
        catch (IOException)
        {
            // The parent has closed its pipes during a call, and the main thread ends the process.
        }
    }
}
