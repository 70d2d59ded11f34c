using System.Collections.Concurrent;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Gpus;
using JobNode.Jobs;

namespace JobNode.Tests.Hashing.Gpus;

/// <summary>A machine's OpenCL devices, which compute on the CPU and report times that they make up.</summary>
internal sealed class FakeGpus(params GpuInfo[] devices)
{
    private int _started;
    private int _stopped;
    private int _calls;

    /// <summary>The time of a step while each compute unit has one work group at most. A launch then has 50 steps.</summary>
    public double SecondsPerStep { get; set; } = 1e-3;

    /// <summary>Runs before a listing.</summary>
    public Action? BeforeList { get; init; }

    /// <summary>Runs before a kernel's source is compiled.</summary>
    public Action<string>? BeforeBuild { get; init; }

    /// <summary>Runs before each call that is no self-test and no timing.</summary>
    public Action? BeforeCall { get; init; }

    /// <summary>Gets the number of each call that is no self-test and no timing, from 1, and its finished lanes.</summary>
    public Action<int, Memory<GpuLane>>? AfterCall { get; init; }

    /// <summary>A kernel whose source has this text computes nothing.</summary>
    public string? BrokenKernel { get; init; }

    /// <summary>The device and the lanes of each call that is no self-test and no timing.</summary>
    public ConcurrentQueue<(int Device, int Lanes, double LaunchSeconds)> Calls { get; } = new();

    public int Started => _started;

    public int Running => _started - _stopped;

    public static GpuInfo Device(int number, int units = 1) => new(number, "Fake", IsCpu: false, IsNvidia: false, units);

    public IGpuDriver Start()
    {
        Interlocked.Increment(ref _started);
        return new Driver(this, devices);
    }

    public GpuPool CreatePool(string choice, List<string>? failures = null) => new(
        GpuChoice.Parse(choice)!, Start, fault: null, (device, failure) => failures?.Add($"{device?.Number}: {failure.Reason}"));

    private sealed class Driver(FakeGpus machine, GpuInfo[] devices) : IGpuDriver
    {
        private readonly List<(GpuInfo Device, string Source)> _kernels = [];
        private readonly HashSet<int> _tested = [];

        public GpuInfo[] ListDevices()
        {
            machine.BeforeList?.Invoke();
            return devices;
        }

        public int Build(int device, string source)
        {
            machine.BeforeBuild?.Invoke(source);
            _kernels.Add((devices[device], source));
            return _kernels.Count - 1;
        }

        public double Run(int kernel, Memory<GpuLane> lanes, uint stepsPerLaunch)
        {
            (GpuInfo device, string source) = _kernels[kernel];
            double groupsPerUnit = Math.Ceiling(lanes.Length / (double)(OpenClDriver.GroupLanes * device.ComputeUnits));
            double secondsPerStep = machine.SecondsPerStep * groupsPerUnit / (source.Contains("#define NVIDIA") ? 1.25 : 1);
            bool isTiming = lanes.Span[0].Digest == default;
            if (isTiming)
            {
                return lanes.Span[0].Steps * secondsPerStep;
            }

            if (_tested.Contains(kernel))
            {
                machine.BeforeCall?.Invoke();
            }

            ulong maxSteps = lanes.ToArray().Max(lane => lane.Steps);
            HashFunction function = source.Contains("typedef ulong word") ? HashFunction.Sha512 : HashFunction.Sha256;
            bool isBroken = machine.BrokenKernel is { } text && source.Contains(text);
            foreach (ref GpuLane lane in lanes.Span)
            {
                Digest512 end = Vectors.Compute(new ChainPiece(lane.Digest, 0, isBroken ? 0 : lane.Steps, function.Kind));
                lane = new GpuLane(end, 0);
            }

            if (!_tested.Add(kernel))
            {
                machine.Calls.Enqueue((device.Number, lanes.Length, stepsPerLaunch * secondsPerStep));
                machine.AfterCall?.Invoke(Interlocked.Increment(ref machine._calls), lanes);
            }

            return maxSteps * secondsPerStep;
        }

        public void Dispose() => Interlocked.Increment(ref machine._stopped);
    }
}
