using JobNode.Hashing.Kernels;

namespace JobNode.Hashing;

/// <summary>The fastest sequence of kernels for each number of chains or messages, based on calibrated timings.</summary>
/// <remarks>
/// A kernel costs the same whether one lane is busy or all of them. A few chains are therefore faster on a narrow kernel, and a
/// count between two widths may be fastest on several kernels in sequence. Solved by dynamic programming: time(n) = min over
/// kernels k of (k.SecondsPerStep + time(max(0, n - k.Lanes))).
/// </remarks>
internal sealed class LanePlan<T>
    where T : Kernel
{
    private readonly T[] _first;
    private readonly double[] _seconds;

    public LanePlan(IReadOnlyList<T> kernels)
    {
        Timings = [.. kernels.Select(kernel => (kernel, kernel.SecondsPerStep))];
        Lanes = kernels.Max(kernel => kernel.Lanes);
        _first = new T[Lanes + 1];
        _seconds = new double[Lanes + 1];
        for (int chains = 1; chains <= Lanes; chains++)
        {
            _seconds[chains] = double.PositiveInfinity;
            foreach ((T kernel, double seconds) in Timings)
            {
                double sum = seconds + _seconds[Math.Max(0, chains - kernel.Lanes)];
                if (sum < _seconds[chains])
                {
                    _seconds[chains] = sum;
                    _first[chains] = kernel;
                }
            }
        }
    }

    public HashFunction Function => _first[1].Function;

    /// <summary>Catalogs share some kernels and may calibrate them again, so the plan keeps the times that it rests on.</summary>
    public IReadOnlyList<(T Kernel, double SecondsPerStep)> Timings { get; }

    public int Lanes { get; }

    /// <summary>Returns the first kernel of the best sequence for this many chains.</summary>
    public T FirstKernel(int chains) => _first[chains];

    /// <summary>Returns the time to advance this many chains by one iteration.</summary>
    public double SecondsPerStep(int chains) => _seconds[chains];
}
