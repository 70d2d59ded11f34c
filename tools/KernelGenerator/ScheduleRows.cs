namespace JobNode.KernelGenerator;

/// <summary>
/// The memory layout of a kernel's message schedule: rows of eight rounds, each holding the words of all sets followed by the
/// round constants. No word overwrites another, so the loop needs only one pointer, which it advances by a row.
/// </summary>
/// <param name="lanes">The number of chains.</param>
/// <param name="alignment">The number of lanes in the widest set, to which rows are aligned.</param>
internal sealed class ScheduleRows(int lanes, int alignment)
{
    /// <summary>Rounds per row, and per loop iteration.</summary>
    public const int Rounds = 8;

    /// <summary>The distance between rows, in words.</summary>
    public int Stride => ((Rounds * (lanes + 1)) + alignment - 1) / alignment * alignment;

    /// <summary>The index of a set's schedule word, in vectors of the set's width.</summary>
    /// <param name="t">The round.</param>
    /// <param name="firstLane">The total number of lanes in the preceding sets.</param>
    /// <param name="width">The number of lanes in the set.</param>
    public int VectorIndex(int t, int firstLane, int width) =>
        (((t / Rounds * Stride) + (Rounds * firstLane)) / width) + (t % Rounds);

    /// <summary>The index of a round's constant, in words.</summary>
    public int ConstantIndex(int t) => (t / Rounds * Stride) + (Rounds * lanes) + (t % Rounds);
}
