using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using JobNode.Platform;
using Silk.NET.Core.Contexts;
using Silk.NET.OpenCL;

namespace JobNode.Hashing.Gpus;

/// <summary>
/// Calls OpenCL. Any call may hang or crash, so only a <see cref="DriverServer"/> does this, and the end of its process releases
/// the context.
/// </summary>
internal sealed unsafe class OpenClDriver : IGpuDriver
{
    private const uint NvidiaVendorId = 0x10de;

    /// <summary>The largest work group. It gives each of the four schedulers of NVIDIA's compute units one warp.</summary>
    public const int GroupLanes = 128;

    private readonly CL _cl;
    private readonly List<(nint Handle, nuint GroupLanes)> _kernels = [];
    private nint _context;
    private nint _queue;
    private nint _buffer;
    private nuint _bufferBytes;

    public OpenClDriver()
    {
        nint loader = OpenClLoader.Load();
        _cl = new CL(new LamdaNativeContext(name => NativeLibrary.GetExport(loader, name)));
    }

    private nint[] Devices => field ??= FindDevices();

    public GpuInfo[] ListDevices() => [.. Devices.Select(Describe)];

    public int Build(int device, string source)
    {
        nint handle = device < Devices.Length ? Devices[device] : throw new GpuException("the device has disappeared");
        int code;
        if (_queue == 0)
        {
            _context = _cl.CreateContext(null, 1, &handle, null, null, &code);
            Require(code, "clCreateContext");

            // Its successor needs OpenCL 2, which macOS lacks.
#pragma warning disable CS0618
            _queue = _cl.CreateCommandQueue(_context, handle, CommandQueueProperties.None, &code);
#pragma warning restore CS0618
            Require(code, "clCreateCommandQueue");
        }

        nint program;
        fixed (byte* text = Encoding.UTF8.GetBytes($"{source}\n\0"))
        {
            program = _cl.CreateProgramWithSource(_context, 1, &text, null, &code);
            Require(code, "clCreateProgramWithSource");
        }

        if (_cl.BuildProgram(program, 1, &handle, (byte*)null, null, null) != 0)
        {
            throw new GpuException($"the kernel does not compile: {ReadFirstError(program, handle)}");
        }

        nint kernel = _cl.CreateKernel(program, "advance", &code);
        Require(code, "clCreateKernel");
        nuint maxGroup;
        Require(
            _cl.GetKernelWorkGroupInfo(kernel, handle, KernelWorkGroupInfo.WorkGroupSize, (nuint)sizeof(nuint), &maxGroup, null),
            "clGetKernelWorkGroupInfo");
        _kernels.Add((kernel, Math.Min(maxGroup, GroupLanes)));
        return _kernels.Count - 1;
    }

    public double Run(int kernel, Memory<GpuLane> lanes, uint stepsPerLaunch)
    {
        ulong maxSteps = 1;
        foreach (ref GpuLane lane in lanes.Span)
        {
            maxSteps = Math.Max(maxSteps, lane.Steps);
        }

        var bytes = (nuint)(lanes.Length * sizeof(GpuLane));
        Reserve(bytes);
        fixed (GpuLane* host = lanes.Span)
        {
            try
            {
                Require(_cl.EnqueueWriteBuffer(_queue, _buffer, true, 0, bytes, host, 0, null, null), "clEnqueueWriteBuffer");
                double seconds = Launch(kernel, (uint)lanes.Length, maxSteps, stepsPerLaunch);
                Require(_cl.EnqueueReadBuffer(_queue, _buffer, true, 0, bytes, host, 0, null, null), "clEnqueueReadBuffer");
                return seconds;
            }
            finally
            {
                Wipe(bytes);
            }
        }
    }

    public void Dispose() => _cl.Dispose();

    private static void Require(int code, string call)
    {
        if (code != 0)
        {
            throw new GpuException($"{call} has failed with OpenCL's error {code}");
        }
    }

    private static string ToText(ReadOnlySpan<byte> bytes) => Encoding.UTF8.GetString(bytes).Split('\0')[0].Trim();

    /// <summary>A loader without platforms, and a platform without devices, report that as an error.</summary>
    private nint[] FindDevices()
    {
        const int Max = 256;
        nint* platforms = stackalloc nint[Max];
        nint* devices = stackalloc nint[Max];
        uint platformCount;
        if (_cl.GetPlatformIDs(Max, platforms, &platformCount) != 0)
        {
            return [];
        }

        List<nint> found = [];
        foreach (nint platform in new Span<nint>(platforms, (int)Math.Min(platformCount, Max)))
        {
            uint count;
            if (_cl.GetDeviceIDs(platform, DeviceType.All, Max, devices, &count) == 0)
            {
                found.AddRange(new Span<nint>(devices, (int)Math.Min(count, Max)));
            }
        }

        return [.. found];
    }

    private GpuInfo Describe(nint device, int number)
    {
        return new GpuInfo(
            number,
            ToText(Read(DeviceInfo.Name)),
            IsCpu: ((DeviceType)BitConverter.ToUInt64(Read(DeviceInfo.Type))).HasFlag(DeviceType.Cpu),
            IsNvidia: BitConverter.ToUInt32(Read(DeviceInfo.VendorID)) == NvidiaVendorId,
            ComputeUnits: Math.Max(1, BitConverter.ToInt32(Read(DeviceInfo.MaxComputeUnits))));

        byte[] Read(DeviceInfo property)
        {
            byte[] value = new byte[1024];
            fixed (byte* first = value)
            {
                Require(_cl.GetDeviceInfo(device, property, (nuint)value.Length, first, null), "clGetDeviceInfo");
            }

            return value;
        }
    }

    private string ReadFirstError(nint program, nint device)
    {
        nuint length;
        Require(_cl.GetProgramBuildInfo(program, device, ProgramBuildInfo.BuildLog, 0, null, &length), "clGetProgramBuildInfo");
        byte[] log = new byte[length + 1];
        fixed (byte* first = log)
        {
            Require(
                _cl.GetProgramBuildInfo(program, device, ProgramBuildInfo.BuildLog, length, first, null),
                "clGetProgramBuildInfo");
        }

        string[] lines = ToText(log).Split('\n', StringSplitOptions.TrimEntries);
        return Array.Find(lines, line => line.Contains("error", StringComparison.OrdinalIgnoreCase)) ?? lines[0];
    }

    private void Reserve(nuint bytes)
    {
        if (bytes <= _bufferBytes)
        {
            return;
        }

        if (_buffer != 0)
        {
            Require(_cl.ReleaseMemObject(_buffer), "clReleaseMemObject");
        }

        int code;
        _bufferBytes = 0;
        _buffer = _cl.CreateBuffer(_context, MemFlags.ReadWrite, bytes, null, &code);
        Require(code, "clCreateBuffer");
        _bufferBytes = bytes;
    }

    private double Launch(int kernel, uint count, ulong maxSteps, uint stepsPerLaunch)
    {
        (nint handle, nuint group) = _kernels[kernel];
        SetArgument(handle, 0, _buffer);
        SetArgument(handle, 1, count);
        SetArgument(handle, 2, stepsPerLaunch);
        SetArgument(handle, 3, 1U);
        nuint items = (count + group - 1) / group * group;
        nint last = 0;
        long start = Stopwatch.GetTimestamp();
        for (ulong done = 0; done < maxSteps; done += stepsPerLaunch)
        {
            nint* completion = done + stepsPerLaunch >= maxSteps ? &last : null;
            Require(
                _cl.EnqueueNdrangeKernel(_queue, handle, 1, null, &items, &group, 0, null, completion), "clEnqueueNDRangeKernel");

            // Launches that are submitted together count as one for the desktop and its watchdog.
            Require(_cl.Flush(_queue), "clFlush");
        }

        Await(last);
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    private void SetArgument<T>(nint kernel, uint index, T value)
        where T : unmanaged => Require(_cl.SetKernelArg(kernel, index, (nuint)sizeof(T), &value), "clSetKernelArg");

    /// <summary>Polls, because NVIDIA's blocking calls spin on a whole core.</summary>
    private void Await(nint completion)
    {
        int status;
        do
        {
            Thread.Sleep(1);
            Require(
                _cl.GetEventInfo(completion, EventInfo.CommandExecutionStatus, sizeof(int), &status, null), "clGetEventInfo");
        }
        while (status > 0);
        Require(_cl.ReleaseEvent(completion), "clReleaseEvent");
        Require(status, "a launch");
    }

    /// <summary>A lock's digests open it, and a driver may hand released memory to another program as it is.</summary>
    private void Wipe(nuint bytes)
    {
        ulong zero = 0;
        Require(_cl.EnqueueFillBuffer(_queue, _buffer, &zero, sizeof(ulong), 0, bytes, 0, null, null), "clEnqueueFillBuffer");
        Require(_cl.Finish(_queue), "clFinish");
    }
}
