namespace JobNode.Hashing;

/// <summary>The fastest combination of kernels for each number of chains or messages, based on measured times.</summary>
/// <remarks>
/// A kernel takes as long for one chain as for all of its lanes. So a few chains are faster with a narrow kernel, and a number
/// between two widths may be fastest with several kernels in turn. The best combinations are found by dynamic programming.
/// </remarks>
internal sealed class LanePlan<T>
    where T : Kernel
{
    private readonly T[] _first;
    private readonly double[] _seconds;

    public LanePlan(IReadOnlyList<T> kernels)
    {
        Lanes = kernels.Max(kernel => kernel.Lanes);
        _first = new T[Lanes + 1];
        _seconds = new double[Lanes + 1];
        for (int chains = 1; chains <= Lanes; chains++)
        {
            _seconds[chains] = double.PositiveInfinity;
            foreach (T kernel in kernels)
            {
                double sum = kernel.SecondsPerStep + _seconds[Math.Max(0, chains - kernel.Lanes)];
                if (sum < _seconds[chains])
                {
                    _seconds[chains] = sum;
                    _first[chains] = kernel;
                }
            }
        }
    }

    public int Lanes { get; }

    /// <summary>The kernel to start with for this many chains.</summary>
    public T FirstKernel(int chains) => _first[chains];

    /// <summary>How long it takes to advance this many chains by one hash.</summary>
    public double SecondsPerStep(int chains) => _seconds[chains];
}
