using JobNode.Hashing.Gpus;

namespace JobNode.Hashing.Diagnostics;

/// <param name="Hash">The function's name.</param>
/// <param name="Kernel">The kernel's name.</param>
/// <param name="Lanes">The number of chains computed in parallel.</param>
/// <param name="IterationsPerSecond">Of all lanes together; null if there is no result.</param>
/// <param name="Note">A description, or the reason why there is no result.</param>
internal sealed record GpuBenchmarkRow(string Hash, string Kernel, int Lanes, double? IterationsPerSecond, string Note);

/// <param name="Number">The number that <c>--gpu</c> takes.</param>
/// <param name="Name">The driver's name for the device.</param>
/// <param name="IsCpu">Whether it computes on this machine's cores.</param>
/// <param name="Rows">Empty unless the device was measured.</param>
internal sealed record BenchmarkedDevice(int Number, string Name, bool IsCpu, IReadOnlyList<GpuBenchmarkRow> Rows);

/// <summary>Measures the kernels of OpenCL devices, without the time to move lanes there and back.</summary>
internal static class GpuBenchmark
{
    /// <returns>All devices, with rows for the chosen ones.</returns>
    public static async Task<BenchmarkedDevice[]> RunAsync(GpuPool pool, TimeSpan perRow, Action<string> progress)
    {
        List<GpuBenchmarkRow>[] rows = [.. pool.Devices.Select(_ => new List<GpuBenchmarkRow>())];
        foreach (HashFunction function in HashFunction.All)
        {
            foreach (Gpu gpu in await pool.PrepareAsync(function))
            {
                progress($"{function.Title}: {gpu.Info}");
                rows[gpu.Info.Number].AddRange(Measure(gpu, function, perRow));
            }
        }

        return [.. pool.Devices.Zip(rows, (device, own) => new BenchmarkedDevice(device.Number, device.Name, device.IsCpu, own))];
    }

    private static List<GpuBenchmarkRow> Measure(Gpu gpu, HashFunction function, TimeSpan perRow)
    {
        List<GpuBenchmarkRow> rows = [];
        try
        {
            foreach ((int rank, GpuKernel kernel) in gpu.KernelsOf(function).Index())
            {
                rows.Add(Measure(kernel, kernel.Lanes, perRow, rank == 0 ? "the whole device" : "slower, so not used"));
            }

            rows.AddRange(gpu.KernelsOf(function).Take(1).Select(kernel => Measure(kernel, 1, perRow, "one lane")));
        }
        catch (GpuException error)
        {
            gpu.Fail(new GpuFailure(error.Message));
        }

        rows.AddRange(gpu.Dropped.Where(kernel => kernel.Function == function)
            .Select(kernel => new GpuBenchmarkRow(function.Name, kernel.Name, 0, null, kernel.Reason)));
        return rows;
    }

    /// <summary>The lanes hold real digests, because a chip that computes zeros draws less power, and may run faster.</summary>
    private static GpuBenchmarkRow Measure(GpuKernel kernel, int count, TimeSpan duration, string note)
    {
        GpuLane[] lanes =
            [.. Enumerable.Range(0, count).Select(lane => new GpuLane(kernel.Function.Hash(BitConverter.GetBytes(lane)), 0))];
        double iterations = 0;
        double seconds = 0;
        while (seconds < duration.TotalSeconds)
        {
            ulong steps = (ulong)Gpu.LaunchesPerCall * kernel.StepsPerLaunch(count);
            foreach (ref GpuLane lane in lanes.AsSpan())
            {
                lane.Steps = steps;
            }

            seconds += kernel.Run(lanes);
            iterations += (double)count * steps;
        }

        return new GpuBenchmarkRow(kernel.Function.Name, kernel.Name, count, iterations / seconds, note);
    }
}
