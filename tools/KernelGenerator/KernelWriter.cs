using System.Text;

namespace JobNode.KernelGenerator;

/// <summary>A set of chains or messages that occupies the lanes of one register.</summary>
/// <param name="Backend">The instruction set.</param>
/// <param name="Order">The order of the statements.</param>
internal sealed record KernelSet(VectorBackend Backend, KernelOrder Order);

/// <summary>Writes one kernel as a C# method.</summary>
/// <param name="method">The method's name.</param>
/// <param name="sets">The sets to interleave, widest first.</param>
internal sealed class KernelWriter(string method, params KernelSet[] sets)
{
    /// <summary>How many rounds ahead the message schedule is computed.</summary>
    private const int Lookahead = 5;

    /// <summary>
    /// The loop starts at the first round that extends the schedule, or after the last constant has been folded.
    /// </summary>
    private const int MinPeeled = 11;
    private const int PeeledForFolding = 27;

    private readonly ScheduleRows _rows = RowsOf(sets);

    private readonly LaneSet[] _sets =
    [
        .. sets.Select((set, index) =>
            new LaneSet(index, set.Backend, set.Order, Lanes(sets.Take(index)), RowsOf(sets), Lookahead)),
    ];

    /// <summary>
    /// Whether the loop starts before constant folding is exhausted: half the code size for slightly more work.
    /// </summary>
    public bool IsShort { get; init; }

    public KernelSet Widest => sets[0];

    /// <summary>The statements of one step, with the loop unrolled. Available after the kernel has been written.</summary>
    public IReadOnlyList<string> Step { get; private set; } = [];

    private Sha2Spec Spec => Widest.Backend.Spec;

    /// <summary>
    /// The first rounds are unrolled with constants folded, followed by a loop over eight rounds that ends here, and then the
    /// rest. With sixteen rounds per iteration, two vectors plus a scalar chain could take twice as long, probably because the
    /// loop overflowed the CPU's micro-op cache.
    /// </summary>
    private int LoopEnd => Spec.Rounds - Lookahead;

    private string Widths =>
        string.Join(" and ", sets.CountBy(set => set.Backend.Lanes).Select(width => $"{width.Value} x {width.Key}"));

    /// <summary>Writes a kernel that repeatedly replaces each lane's digest with its hash.</summary>
    public string WriteAdvance() => Write(
        KernelFiles.Header(Spec, method, $"{Lanes(sets)} chains: {Widths}{(IsShort ? ", compact variant" : "")}."),
        IsShort ? MinPeeled : PeeledForFolding,
        enter: [.. _sets.SelectMany(set => set.Enter()), .. IsShort ? _sets.SelectMany(set => set.StorePadding()) : []],
        beginStep: [],
        finishStep: () => _sets.SelectMany(set => set.FinishStep()),
        leave: _sets.SelectMany(set => set.Leave()));

    /// <summary>Writes a kernel that absorbs consecutive blocks of a different message in each lane.</summary>
    public string WriteAbsorb() => Write(
        KernelFiles.Header(Spec, method, $"{Lanes(sets)} messages: {Widths}.", hasBlocks: true),
        MinPeeled,
        enter: ["nuint offset = 0;", .. _sets.SelectMany(set => set.EnterMessages())],
        beginStep: [.. _sets.SelectMany(set => set.BeginBlock()), "offset += 16;"],
        finishStep: () => _sets.SelectMany(set => set.FinishBlock()),
        leave: []);

    private string Write(
        string header, int peeled, string[] enter, string[] beginStep, Func<IEnumerable<string>> finishStep,
        IEnumerable<string> leave)
    {
        int tripCount = (LoopEnd - peeled) / ScheduleRows.Rounds;
        List<string> before = [.. beginStep, .. Rounds(0, peeled)];
        Array.ForEach(_sets, set => set.IsInLoop = true);
        List<string> loopBody = Rounds(peeled, peeled + ScheduleRows.Rounds);
        Array.ForEach(_sets, set => set.LeaveLoop());
        List<string> after = [.. Rounds(LoopEnd, Spec.Rounds), .. finishStep()];
        Step = [.. before, .. Enumerable.Repeat(loopBody, tripCount).SelectMany(trip => trip), .. after];

        StringBuilder text = new(header);
        AppendPrologue(text);
        Append(text, 2, [.. enter, "do", "{"]);
        Append(text, 3, before);
        Append(text, 3, [$"for (int turn = 0; turn < {tripCount}; turn++)", "{"]);
        Append(text, 4, [.. loopBody, $"scratch += {_rows.Stride};"]);
        Append(text, 3, ["}", "", $"scratch -= {tripCount * _rows.Stride};"]);
        Append(text, 3, after);
        Append(text, 2, ["}", "while (--steps != 0);", "", .. leave]);
        Append(text, 1, ["}"]);
        return text.ToString();
    }

    private void AppendPrologue(StringBuilder text)
    {
        foreach (IGrouping<string, LaneSet> group in _sets.GroupBy(set => set.Type))
        {
            foreach (string[] names in group.SelectMany(set => set.Locals).Order(StringComparer.Ordinal).Chunk(16))
            {
                Append(text, 2, [$"{group.Key} {string.Join(", ", names)};"]);
            }
        }

        Append(text, 2, sets.Select(set => set.Backend.Prologue).Where(prologue => prologue.Length > 0).Distinct());
        string row = $"(t / {ScheduleRows.Rounds} * {_rows.Stride})";
        string constant = $"scratch[{row} + {_rows.ConstantIndex(0)} + (t % {ScheduleRows.Rounds})]";
        Append(text, 2, [$"for (int t = 0; t < {Spec.Rounds}; t++)", "{"]);
        Append(text, 3, [$"{constant} = constants[t];"]);
        Append(text, 2, ["}", ""]);
    }

    private static ScheduleRows RowsOf(KernelSet[] sets) => new(Lanes(sets), sets[0].Backend.Lanes);

    private static int Lanes(IEnumerable<KernelSet> sets) => sets.Sum(set => set.Backend.Lanes);

    /// <summary>Merges the statements of all sets for a range of rounds, ordered by position.</summary>
    private List<string> Rounds(int from, int to)
    {
        List<string> statements = [];
        for (int t = from; t < to; t++)
        {
            statements.AddRange(_sets
                .SelectMany((set, index) => set.Round(t)
                    .Select(statement => statement with { Position = statement.Position + (sets[index].Order.Skew * index) }))
                .OrderBy(statement => statement.Position)
                .Select(statement => statement.Text));
        }

        return statements;
    }

    private static void Append(StringBuilder text, int depth, IEnumerable<string> statements)
    {
        string indent = new(' ', 4 * depth);
        foreach (string line in statements.SelectMany(statement => statement.Split('\n')))
        {
            text.Append(line.Length > 0 ? indent : "").Append(line).Append('\n');
        }
    }
}
