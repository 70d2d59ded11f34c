using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Hashing.Gpus;

/// <summary>
/// Runs the driver in a child process, the <see cref="DriverServer"/>, so that its crash or hang is only a
/// <see cref="GpuException"/> here.
/// </summary>
internal sealed class DriverProcess : IGpuDriver
{
    private static readonly TimeSpan DefaultTimeout = TimeSpan.FromSeconds(25);

    /// <summary>A wait counts these instead of reading a clock, so that a pause by Ctrl-Z is no timeout.</summary>
    private static readonly TimeSpan Tick = TimeSpan.FromSeconds(1);

    private readonly Process _process;
    private readonly BinaryWriter _request;
    private readonly BinaryReader _reply;
    private readonly TimeSpan _timeout;
    private readonly CancellationToken _cancellation;

    /// <summary>Why the process can no longer be called; null while it can.</summary>
    private string? _failure;

    /// <param name="program">The words that start jobnode.</param>
    /// <param name="timeout">The longest wait for a call.</param>
    /// <param name="cancellation">Ends any wait with an <see cref="OperationCanceledException"/>.</param>
    public DriverProcess(string[] program, TimeSpan timeout, CancellationToken cancellation)
    {
        _timeout = timeout;
        _cancellation = cancellation;
        SafeFileHandle.CreateAnonymousPipe(out SafeFileHandle childReads, out SafeFileHandle parentWrites);
        SafeFileHandle.CreateAnonymousPipe(out SafeFileHandle parentReads, out SafeFileHandle childWrites);
        _request = new BinaryWriter(new FileStream(parentWrites, FileAccess.Write, bufferSize: 0));
        _reply = new BinaryReader(new FileStream(parentReads, FileAccess.Read, bufferSize: 0));
        using (childReads)
        using (childWrites)
        {
            string[] pipes = [$"{childReads.DangerousGetHandle()}", $"{childWrites.DangerousGetHandle()}"];

            // Detached, it has no standard streams and gets no Ctrl-C, so it can always wipe the device before it ends.
            _process = Process.Start(new ProcessStartInfo(program[0], [.. program[1..], DriverServer.Argument, .. pipes])
            {
                InheritedHandles = [childReads, childWrites],
                StartDetached = true,
            })!;
        }
    }

    public int ProcessId => _process.Id;

    /// <summary>Starts a child process of this program. Returns null if the machine has no OpenCL.</summary>
    public static IGpuDriver? Start(CancellationToken cancellation)
    {
        if (!OpenClLoader.IsInstalled)
        {
            return null;
        }

        string path = Environment.ProcessPath!;
        bool isHosted = Path.GetFileNameWithoutExtension(path) == "dotnet";
        try
        {
            return new DriverProcess(
                isHosted ? [path, Environment.GetCommandLineArgs()[0]] : [path], DefaultTimeout, cancellation);
        }
        catch (Win32Exception error)
        {
            throw new GpuException($"the driver's process cannot start: {error.Message.TrimEnd('.')}");
        }
    }

    public GpuInfo[] ListDevices() => Call(
        DriverCall.ListDevices,
        () => { },
        () => Enumerable.Range(0, _reply.ReadInt32()).Select(ReadDevice).ToArray());

    public int Build(int device, string source) => Call(
        DriverCall.Build,
        () =>
        {
            _request.Write(device);
            _request.Write(source);
        },
        _reply.ReadInt32);

    public double Run(int kernel, Memory<GpuLane> lanes, uint stepsPerLaunch) => Call(
        DriverCall.Run,
        () =>
        {
            _request.Write(kernel);
            _request.Write(stepsPerLaunch);
            _request.Write(lanes.Length);
            _request.Write(MemoryMarshal.AsBytes(lanes.Span));
        },
        () =>
        {
            double seconds = _reply.ReadDouble();
            _reply.ReadExactly(MemoryMarshal.AsBytes(lanes.Span));
            return seconds;
        });

    /// <summary>Closing its pipes ends the child. Nothing waits for that, since a driver can make it unkillable.</summary>
    public void Dispose()
    {
        _failure ??= "the driver's process was stopped";
        _request.Dispose();
        _reply.Dispose();
        _process.Dispose();
    }

    private GpuInfo ReadDevice(int number) => new(
        number,
        Name: _reply.ReadString(),
        IsCpu: _reply.ReadBoolean(),
        IsNvidia: _reply.ReadBoolean(),
        ComputeUnits: _reply.ReadInt32());

    private T Call<T>(DriverCall call, Action writeArguments, Func<T> readResults)
    {
        if (_failure is not null)
        {
            throw new GpuException(_failure) { IsFatal = true };
        }

        // A pipe's reads and writes have no timeout, so another thread blocks in them.
        Task<T> exchange = Task.Factory.StartNew(
            Exchange, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        for (TimeSpan waited = TimeSpan.Zero; waited < _timeout; waited += Tick)
        {
            if (Task.WaitAny([exchange], (int)Tick.TotalMilliseconds, _cancellation) == 0)
            {
                return exchange.GetAwaiter().GetResult();
            }
        }

        _failure = $"the driver has not answered for {_timeout.TotalSeconds} s";
        _process.Kill();
        throw new GpuException(_failure) { IsFatal = true };

        T Exchange()
        {
            try
            {
                _request.Write((byte)call);
                writeArguments();
                return _reply.ReadString() is { Length: > 0 } error ? throw new GpuException(error) : readResults();
            }
            catch (IOException)
            {
                throw new GpuException(_failure ??= "the driver's process has died") { IsFatal = true };
            }
        }
    }
}
