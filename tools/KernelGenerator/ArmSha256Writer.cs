using System.Text;

namespace JobNode.KernelGenerator;

/// <summary>
/// Writes kernels that use Arm's SHA-256 instructions. A register holds four consecutive words of one chain, not one word of
/// four chains.
/// </summary>
/// <param name="chains">How many chains or messages to interleave, which hides the latency of the instructions.</param>
internal sealed class ArmSha256Writer(int chains)
{
    /// <summary>The short name would find jobnode's reference implementation.</summary>
    private const string Isa = "System.Runtime.Intrinsics.Arm.Sha256";

    private static readonly Sha2Spec s_spec = Sha2Spec.Sha256;

    private readonly StringBuilder _text = new();

    public string WriteAdvance()
    {
        _text.Append(KernelFiles.Header(s_spec, $"Advance{chains}", $"{chains} chains: {chains} x 1."));
        Line(2, $"Vector128<uint> first = {Quad(s_spec.InitialState, 0)};");
        Line(2, $"Vector128<uint> second = {Quad(s_spec.InitialState, 4)};");
        ForEachChain(2, i => [$"Vector128<uint> w{i}0 = {LoadState(i, 0)}, w{i}1 = {LoadState(i, 4)};"]);
        WriteLoop(
            begin: i =>
            [
                $"Vector128<uint> abcd{i} = first, efgh{i} = second, sum{i}, old{i};",
                $"Vector128<uint> w{i}2 = {Quad(s_spec.Padding, 0)};",
                $"Vector128<uint> w{i}3 = {Quad(s_spec.Padding, 4)};",
            ],
            finish: i => [$"w{i}0 = abcd{i} + first;", $"w{i}1 = efgh{i} + second;"]);
        return Finish(i => [StoreState(i, 0, $"w{i}0"), StoreState(i, 4, $"w{i}1")]);
    }

    public string WriteAbsorb()
    {
        _text.Append(KernelFiles.Header(s_spec, $"Absorb{chains}", $"{chains} messages: {chains} x 1.", hasBlocks: true));
        ForEachChain(2, i =>
            [$"Vector128<uint> abcd{i} = {LoadState(i, 0)}, efgh{i} = {LoadState(i, 4)};", $"uint* block{i} = blocks[{i}];"]);
        WriteLoop(
            begin: i =>
            [
                $"Vector128<uint> first{i} = abcd{i}, second{i} = efgh{i}, sum{i}, old{i};",
                .. Enumerable.Range(0, 4).Select(quad =>
                    $"Vector128<uint> w{i}{quad} = AdvSimd.ReverseElement8(Vector128.Load(block{i} + {4 * quad}));"),
            ],
            finish: i => [$"abcd{i} += first{i};", $"efgh{i} += second{i};", $"block{i} += 16;"]);
        return Finish(i => [StoreState(i, 0, $"abcd{i}"), StoreState(i, 4, $"efgh{i}")]);
    }

    private static string Quad(IReadOnlyList<ulong> words, int first) =>
        $"Vector128.Create({string.Join(", ", words.Skip(first).Take(4).Select(s_spec.Literal))})";

    private static string LoadState(int chain, int word) => $"Vector128.Load(state + {(8 * chain) + word})";

    private static string StoreState(int chain, int word, string value) => $"{value}.Store(state + {(8 * chain) + word});";

    /// <summary>Four rounds from round <paramref name="t"/> on, and the schedule words sixteen rounds later.</summary>
    private static IEnumerable<string> FourRounds(int i, int t)
    {
        string W(int ahead) => $"w{i}{((t / 4) + ahead) % 4}";
        yield return $"sum{i} = {W(0)} + Vector128.Load(constants + {t});";
        yield return $"old{i} = abcd{i};";
        yield return $"abcd{i} = {Isa}.HashUpdate1(abcd{i}, efgh{i}, sum{i});";
        yield return $"efgh{i} = {Isa}.HashUpdate2(efgh{i}, old{i}, sum{i});";
        if (t + 16 < s_spec.Rounds)
        {
            yield return $"{W(0)} = {Isa}.ScheduleUpdate1({Isa}.ScheduleUpdate0({W(0)}, {W(1)}), {W(2)}, {W(3)});";
        }
    }

    private void WriteLoop(Func<int, IEnumerable<string>> begin, Func<int, IEnumerable<string>> finish)
    {
        Line(2, "do");
        Line(2, "{");
        ForEachChain(3, begin);
        for (int t = 0; t < s_spec.Rounds; t += 4)
        {
            ForEachChain(3, i => FourRounds(i, t));
        }

        ForEachChain(3, finish);
        Line(2, "}");
        Line(2, "while (--steps != 0);\n");
    }

    private string Finish(Func<int, IEnumerable<string>> leave)
    {
        ForEachChain(2, leave);
        Line(1, "}");
        return _text.ToString();
    }

    private void ForEachChain(int depth, Func<int, IEnumerable<string>> statements)
    {
        foreach (string statement in Enumerable.Range(0, chains).SelectMany(statements))
        {
            Line(depth, statement);
        }
    }

    private void Line(int depth, string text) => _text.Append(' ', 4 * depth).Append(text).Append('\n');
}
