using System.Text;

namespace JobNode.KernelGenerator;

/// <summary>Chains in the lanes of a register.</summary>
/// <param name="Backend">The instruction set.</param>
/// <param name="Order">The order of the statements.</param>
internal sealed record KernelSet(VectorBackend Backend, KernelOrder Order);

/// <summary>Writes one kernel as a C# method.</summary>
/// <param name="method">Its name.</param>
/// <param name="sets">The interleaved vectors of chains, the widest first.</param>
internal sealed class KernelWriter(string method, params KernelSet[] sets)
{
    /// <summary>How many rounds ahead the message schedule is computed.</summary>
    private const int Ahead = 5;

    /// <summary>
    /// The first rounds are unrolled, with constants folded. Then there is a loop of eight rounds, then the rest. With sixteen
    /// rounds in the loop, two vectors and a chain in general registers could take twice as long, probably because the code did
    /// not fit into the processor's cache of decoded instructions.
    /// </summary>
    private const int LoopEnd = 75;

    private readonly ScheduleRows _rows = new(Lanes(sets));

    private readonly LaneSet[] _sets =
    [
        .. sets.Select((set, index) =>
            new LaneSet(index, set.Backend, set.Order, Lanes(sets.Take(index)), new ScheduleRows(Lanes(sets)), Ahead)),
    ];

    /// <summary>Whether the loop begins while constants could still be folded: half the code, for a little more work.</summary>
    public bool IsShort { get; init; }

    /// <summary>The first set.</summary>
    public KernelSet Widest => sets[0];

    /// <summary>The statements of one step, with the loop unrolled. Available after the kernel has been written.</summary>
    public IReadOnlyList<string> Step { get; private set; } = [];

    private int Peeled => IsShort ? 11 : 27;

    private int LoopTurns => (LoopEnd - Peeled) / ScheduleRows.Rounds;

    public string Write()
    {
        List<string> before = Rounds(0, Peeled);
        Array.ForEach(_sets, set => set.IsInLoop = true);
        List<string> inside = Rounds(Peeled, Peeled + ScheduleRows.Rounds);
        Array.ForEach(_sets, set => set.LeaveLoop());
        List<string> behind = Rounds(LoopEnd, Sha512Numbers.Rounds);
        behind.AddRange(_sets.SelectMany(set => set.FinishStep()));
        Step = [.. before, .. Enumerable.Repeat(inside, LoopTurns).SelectMany(turn => turn), .. behind];

        StringBuilder text = new();
        AppendHead(text);
        Append(text, 2, ["do", "{"]);
        Append(text, 3, before);
        Append(text, 3, [$"for (int turn = 0; turn < {LoopTurns}; turn++)", "{"]);
        Append(text, 4, [.. inside, $"scratch += {_rows.Length};"]);
        Append(text, 3, ["}", "", $"scratch -= {LoopTurns * _rows.Length};"]);
        Append(text, 3, behind);
        Append(text, 2, ["}", "while (--steps != 0);", ""]);
        Append(text, 2, _sets.SelectMany(set => set.Leave()));
        Append(text, 1, ["}"]);
        return text.ToString();
    }

    private void AppendHead(StringBuilder text)
    {
        IEnumerable<string> widths = sets.CountBy(set => set.Backend.Lanes).Select(width => $"{width.Value} x {width.Key}");
        text.Append(KernelFiles.Head(
            method, $"{Lanes(sets)} chains: {string.Join(" and ", widths)}{(IsShort ? ", in short code" : "")}."));
        foreach (IGrouping<string, LaneSet> alike in _sets.GroupBy(set => set.Type))
        {
            foreach (string[] names in alike.SelectMany(set => set.Locals).Order(StringComparer.Ordinal).Chunk(16))
            {
                Append(text, 2, [$"{alike.Key} {string.Join(", ", names)};"]);
            }
        }

        Append(text, 2, sets.Select(set => set.Backend.Prologue).Where(prologue => prologue.Length > 0).Distinct());
        string row = $"(t / {ScheduleRows.Rounds} * {_rows.Length})";
        string constant = $"scratch[{row} + {_rows.Constant(0)} + (t % {ScheduleRows.Rounds})]";
        Append(text, 2, [$"for (int t = 0; t < {Sha512Numbers.Rounds}; t++)", "{"]);
        Append(text, 3, [$"{constant} = constants[t];"]);
        Append(text, 2, ["}", ""]);
        Append(text, 2, _sets.SelectMany(set => set.Enter()));
        Append(text, 2, IsShort ? _sets.SelectMany(set => set.StorePadding()) : []);
    }

    private static int Lanes(IEnumerable<KernelSet> sets) => sets.Sum(set => set.Backend.Lanes);

    /// <summary>Merges the statements of all sets for some rounds, by their positions.</summary>
    private List<string> Rounds(int from, int to)
    {
        List<string> statements = [];
        for (int t = from; t < to; t++)
        {
            statements.AddRange(_sets
                .SelectMany((set, index) => set.Round(t)
                    .Select(statement => statement with { Place = statement.Place + (sets[index].Order.Skew * index) }))
                .OrderBy(statement => statement.Place)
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
