namespace JobNode.KernelGenerator;

/// <summary>
/// Where a kernel keeps its message schedule: in rows of eight rounds, each with the words of all sets and then the round
/// constants. No word replaces another, so the loop only has to move its pointer by a row, and one pointer is enough for all.
/// </summary>
/// <param name="lanes">The number of chains.</param>
internal sealed class ScheduleRows(int lanes)
{
    /// <summary>Rounds in a row, and in the loop.</summary>
    public const int Rounds = 8;

    /// <summary>How far it is from one row to the next.</summary>
    public int Stride => Rounds * (lanes + 1);

    /// <summary>Where a word of a set is, counted in its registers.</summary>
    /// <param name="t">The round.</param>
    /// <param name="firstLane">How many lanes the sets before it have.</param>
    /// <param name="width">How many lanes the set has.</param>
    public int VectorIndex(int t, int firstLane, int width) =>
        (((t / Rounds * Stride) + (Rounds * firstLane)) / width) + (t % Rounds);

    /// <summary>Where the constant of a round is.</summary>
    public int ConstantIndex(int t) => (t / Rounds * Stride) + (Rounds * lanes) + (t % Rounds);
}
