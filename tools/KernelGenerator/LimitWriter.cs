using System.Text;
using System.Text.RegularExpressions;

namespace JobNode.KernelGenerator;

/// <summary>
/// Writes a kernel's throughput limit: a method with the same vector instructions as one step, but without their data
/// dependencies. Its output is meaningless, but its speed is an upper bound for the kernel on this CPU.
/// </summary>
/// <param name="backend">Instruction set.</param>
/// <param name="step">The statements of one step of the kernel.</param>
internal sealed partial class LimitWriter(VectorBackend backend, IReadOnlyList<string> step)
{
    /// <summary>Loop iterations per step, which keeps the code as small as the kernel's loop.</summary>
    private const int TripCount = 8;

    private const int ReadOnlyRegisters = 2;

    /// <summary>Counts each kind of instruction, and writes a method that distributes them evenly.</summary>
    public string Write()
    {
        Dictionary<string, int> counts = step
            .SelectMany(statement => Instruction().Matches(statement))
            .GroupBy(match => match.Groups["name"].Value, StringComparer.Ordinal)
            .ToDictionary(group => group.Key, group => (group.Count() + (TripCount / 2)) / TripCount, StringComparer.Ordinal);
        int loads = counts.Where(count => IsLoad(count.Key)).Sum(count => count.Value);
        List<string> kinds = Interleave(counts.Where(count => !IsLoad(count.Key)));
        int adds = 0;
        StringBuilder text = new();
        text.Append(KernelFiles.Header(
            backend.Spec, "Limit", $"The instructions of {backend.Lanes} chains, without data dependencies."));
        for (int i = 0; i < backend.Accumulators; i++)
        {
            text.Append($"        {backend.Type} v{i} = {backend.Load("state", i % 8)};\n");
        }

        for (int i = 0; i < ReadOnlyRegisters; i++)
        {
            text.Append($"        {backend.Type} c{i} = {backend.Load("scratch", i)};\n");
        }

        text.Append(backend.Prologue.Length > 0 ? $"        {backend.Prologue}\n" : "");
        text.Append($"        for (ulong turn = 0; turn != {TripCount} * steps; turn++)\n        {{\n");
        for (int i = 0; i < kinds.Count; i++)
        {
            // Spread the loads evenly over the adds as memory operands, cycling through the scratch words.
            bool folds = kinds[i] == "Add" && adds++ * loads / counts["Add"] != adds * loads / counts["Add"];
            text.Append($"            {Statement(kinds[i], i, folds)};\n");
        }

        text.Append("        }\n\n");
        for (int i = 0; i < backend.Accumulators; i++)
        {
            text.Append($"        {backend.Store("state", i % 8, $"v{i}")};\n");
        }

        return text.Append("    }\n").ToString();
    }

    private static bool IsLoad(string name) => name.StartsWith("Load", StringComparison.Ordinal) || name == "Create";

    /// <summary>Distributes the kinds evenly, by always choosing the one that is furthest behind its share.</summary>
    private static List<string> Interleave(IEnumerable<KeyValuePair<string, int>> counts)
    {
        KeyValuePair<string, int>[] kinds = [.. counts.OrderBy(count => count.Key, StringComparer.Ordinal)];
        int total = kinds.Sum(kind => kind.Value);
        int[] done = new int[kinds.Length];
        List<string> order = [];
        while (order.Count < total)
        {
            int next = Enumerable.Range(0, kinds.Length).MaxBy(
                i => ((double)kinds[i].Value * (order.Count + 1) / total) - done[i]);
            done[next]++;
            order.Add(kinds[next].Key);
        }

        return order;
    }

    private string Statement(string kind, int index, bool foldsLoad)
    {
        int count = backend.Accumulators;
        string target = $"v{index % count}";
        string second = foldsLoad ? backend.Load("scratch", index % 16) : $"c{index % ReadOnlyRegisters}";
        string third = $"c{(index + 1) % ReadOnlyRegisters}";
        return kind == "StoreAligned"
            ? backend.Store("scratch", index % 16, target)
            : $"{target} = {backend.Instruction(kind, target, second, third)}";
    }

    [GeneratedRegex(
        @"\b(?:Avx|Avx2|Avx512F|VL|Vector256|Vector512)\.(?<name>[A-Z]\w+)\(",
        RegexOptions.ExplicitCapture,
        matchTimeoutMilliseconds: 1000)]
    private static partial Regex Instruction();
}
