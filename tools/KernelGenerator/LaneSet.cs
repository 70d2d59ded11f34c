using static JobNode.KernelGenerator.Sha2Spec;

namespace JobNode.KernelGenerator;

/// <summary>
/// A statement and its position within a round, by which the statements of several sets are merged.
/// </summary>
internal readonly record struct OrderedStatement(double Position, string Text);

/// <summary>
/// Writes the rounds for one vector of chains or messages. Tracks which words are constant at each point in the code, and which
/// local holds each working variable, since rounds rename variables instead of copying them.
/// </summary>
/// <param name="index">Number of the set, used as a suffix for its locals.</param>
/// <param name="backend">The instruction set.</param>
/// <param name="order">The order of the statements in a round.</param>
/// <param name="firstLane">The total number of lanes in the preceding sets.</param>
/// <param name="rows">The memory layout of the message schedule.</param>
/// <param name="lookahead">How many rounds ahead the message schedule is computed.</param>
internal sealed class LaneSet(
    int index, VectorBackend backend, KernelOrder order, int firstLane, ScheduleRows rows, int lookahead)
{
    private readonly string[] _slots = [.. "abcdefgh".Select(letter => $"{letter}{index}")];
    private readonly Operand[] _state = [.. backend.Spec.InitialState.Select(word => (Operand)word)];
    private readonly Operand?[] _knownWords = FirstBlock(backend.Spec);
    private readonly Dictionary<int, Operand> _partialWords = [];

    /// <summary>Whether the loop body is being written, where constants are loaded from the rows instead of folded.</summary>
    public bool IsInLoop { get; set; }

    /// <summary>Names of all locals that were used.</summary>
    public SortedSet<string> Locals { get; } = new(StringComparer.Ordinal);

    /// <summary>The type of the locals.</summary>
    public string Type => backend.Type;

    private Sha2Spec Spec => backend.Spec;

    /// <summary>The offset of this set's first word in the chain values, in vectors.</summary>
    private int StateOffset => 8 * firstLane / backend.Lanes;

    /// <summary>Discards the values precomputed for the next loop iteration, for which no code is written.</summary>
    public void LeaveLoop()
    {
        IsInLoop = false;
        _partialWords.Clear();
    }

    /// <summary>Copies the chain values into the schedule, where a step expects them.</summary>
    public IEnumerable<string> Enter() => Enumerable.Range(0, 8)
        .Select(word => Store(word, backend.Load("state", StateOffset + word)) + ";");

    /// <summary>Stores the constant padding words in the schedule, for a loop that starts before their last use.</summary>
    public IEnumerable<string> StorePadding() => Enumerable.Range(8, 8)
        .Select(word => Store(word, backend.Value(Word(word))) + ";");

    /// <summary>Copies the chain values back from the schedule.</summary>
    public IEnumerable<string> Leave() => Enumerable.Range(0, 8)
        .Select(word => backend.Store("state", StateOffset + word, Load(word)) + ";");

    /// <summary>
    /// Adds the initial state (FIPS 180-4 section 6.4.2, step 4): the digest is the next step's message.
    /// </summary>
    public IEnumerable<string> FinishStep() => Enumerable.Range(0, 8).Select(word =>
        Store(word, backend.Value(backend.Sum(_state[word], Spec.InitialState[word]))) + ";");

    /// <summary>Loads the messages' hash values into the working variables. None of their words is constant.</summary>
    public string[] EnterMessages()
    {
        Array.Clear(_knownWords);
        for (int word = 0; word < 8; word++)
        {
            _state[word] = _slots[word];
        }

        return [.. _slots.Select((slot, word) => $"{slot} = {backend.Load("state", StateOffset + word)};")];
    }

    /// <summary>Puts the next block of each message into the schedule (section 6.4.2, step 1).</summary>
    public List<string> BeginBlock()
    {
        List<string> statements = [];
        for (int word = 0; word < 16; word += backend.TransposedWords)
        {
            (string[] loads, string[] words) = backend.Transpose(
                [.. Enumerable.Range(firstLane, backend.Lanes).Select(lane => $"blocks[{lane}] + offset + {word}")], index);
            statements.AddRange([.. loads, .. words.Select((value, i) => $"{Store(word + i, value)};")]);
        }

        statements.Add($"{UseLocal($"k{index}")} = {backend.Value(RoundInput(0))};");
        return statements;
    }

    /// <summary>Adds the previous hash values (step 4). The sums stay in the working variables for the next block.</summary>
    public IEnumerable<string> FinishBlock() => _slots.SelectMany((slot, word) => (string[])
    [
        $"{slot} = {backend.Add(slot, backend.Load("state", StateOffset + word))};",
        $"{backend.Store("state", StateOffset + word, slot)};",
    ]);

    /// <summary>Round <paramref name="t"/>, with the schedule of later rounds.</summary>
    public List<OrderedStatement> Round(int t)
    {
        List<OrderedStatement> statements = [];
        void Emit(double position, IEnumerable<string> texts) =>
            statements.AddRange(texts.Select(text => new OrderedStatement(position, text)));

        if (IsScheduled(t + lookahead))
        {
            Emit(order.FinishWord, FinishWord(t + lookahead));
        }

        (string newA, string newE) = (_slots[7], _slots[3]);
        if (_state[0].IsConstant)
        {
            Emit(order.T1, FirstRound(newA, newE));
        }
        else
        {
            MiddleRound(t, newA, newE, statements);
        }

        UseLocal(newA);
        UseLocal(newE);
        Rotate(_slots, newA, newE);
        Rotate(_state, newA, newE);
        if (IsScheduled(t + lookahead + 1))
        {
            Emit(order.BeginWord, BeginWord(t + lookahead + 1));
        }

        if (t + 1 < Spec.Rounds)
        {
            Emit(order.NextInput, [$"{UseLocal($"k{index}")} = {backend.Value(RoundInput(t + 1))};"]);
        }

        return statements;
    }

    private static Operand?[] FirstBlock(Sha2Spec spec)
    {
        // The first eight words are the digest, and the rest is constant.
        Operand?[] words = new Operand?[spec.Rounds];
        for (int word = 8; word < 16; word++)
        {
            words[word] = spec.Padding[word - 8];
        }

        return words;
    }

    private static void Rotate<T>(T[] variables, T newA, T newE)
    {
        Array.Copy(variables, 0, variables, 1, variables.Length - 1);
        variables[0] = newA;
        variables[4] = newE;
    }

    private bool IsScheduled(int word) => word >= 16 && word < Spec.Rounds;

    private string UseLocal(string local)
    {
        Locals.Add(local);
        return local;
    }

    private Operand Word(int t) => (IsInLoop ? null : _knownWords[t]) ?? Load(t);

    private string Load(int word) => backend.Load("scratch", rows.VectorIndex(word, firstLane, backend.Lanes));

    private string Store(int word, string value) =>
        backend.Store("scratch", rows.VectorIndex(word, firstLane, backend.Lanes), value);

    /// <summary>Writes round 0 of a chain, in which only W[0] is not a constant.</summary>
    private string[] FirstRound(string newA, string newE)
    {
        ulong[] s = [.. _state.Select(word => word.Constant)];
        ulong t1 = s[7] + Spec.BigSigma(s[4], Spec.Big1) + Choose(s[4], s[5], s[6]) + Spec.RoundConstants[0];
        ulong t2 = Spec.BigSigma(s[0], Spec.Big0) + Majority(s[0], s[1], s[2]);
        string word = UseLocal($"x{index}");
        return
        [
            $"{word} = {Word(0).Text};",
            $"{newE} = {backend.Value(backend.Sum(word, s[3] + t1))};",
            $"{newA} = {backend.Value(backend.Sum(word, t1 + t2))};",
        ];
    }

    private void MiddleRound(int t, string newA, string newE, List<OrderedStatement> statements)
    {
        string[] s = [.. _state.Select(backend.Value)];
        (string choose, string sigma1) = (UseLocal($"ch{index}"), UseLocal($"s{index}"));
        (string t1, string sigma0, string majority) = (UseLocal($"t{index}"), UseLocal($"u{index}"), UseLocal($"m{index}"));
        statements.Add(new(order.Choose, $"{choose} = {backend.Choose(s[4], s[5], s[6])};"));
        statements.Add(new(order.Sigma1, $"{sigma1} = {backend.BigSigma(s[4], Spec.Big1)};"));
        statements.Add(new(order.T1, $"{t1} = {backend.Add(backend.Add($"k{index}", choose), sigma1)};"));
        statements.Add(new(order.NewE, $"{newE} = {backend.Value(backend.Sum(t1, _state[3]))};"));
        statements.Add(new(order.Sigma0, $"{sigma0} = {backend.BigSigma(s[0], Spec.Big0)};"));
        if (backend.ReusesXor)
        {
            // Maj(a, b, c) = ((a ^ b) & (b ^ c)) ^ b, and this round's a ^ b is the next one's b ^ c.
            (string now, string before) = (UseLocal($"p{index}{t % 2}"), $"p{index}{(t + 1) % 2}");
            before = t == 0 || _state[1].IsConstant ? backend.Xor(s[1], s[2]) : before;
            statements.Add(new(order.Majority, $"{now} = {backend.Xor(s[0], s[1])};"));
            statements.Add(new(order.Majority, $"{majority} = {backend.Xor(backend.And(now, before), s[1])};"));
        }
        else
        {
            statements.Add(new(order.Majority, $"{majority} = {backend.Majority(s[0], s[1], s[2])};"));
        }

        statements.Add(new(order.NewA, $"{newA} = {backend.Add(backend.Add(t1, majority), sigma0)};"));
    }

    /// <summary>h + K + W for a round, computed in the previous one.</summary>
    private Operand RoundInput(int t)
    {
        Operand h = _state[7];
        Operand word = Word(t);
        if (!IsInLoop)
        {
            return !h.IsConstant && !word.IsConstant
                ? backend.Sum(h, backend.Sum(word, Spec.RoundConstants[t]))
                : backend.Sum(h, word, Spec.RoundConstants[t]);
        }

        return backend.Add(
            backend.Value(h), backend.Add(backend.Value(word), backend.Broadcast($"scratch[{rows.ConstantIndex(t)}]")));
    }

    /// <summary>First half of a schedule word: W[t-16] + sigma0(W[t-15]) + W[t-7].</summary>
    private string[] BeginWord(int t)
    {
        Operand source = Word(t - 15);
        string local = $"x{index}";
        Operand sigma = source.IsConstant
            ? Spec.SmallSigma(source.Constant, Spec.Small0)
            : backend.SmallSigma(local, Spec.Small0);
        Operand half = backend.Sum(Word(t - 16), sigma, Word(t - 7));
        _partialWords[t] = half.IsConstant ? half : $"q{index}{t % 2}";
        return half.IsConstant ? [] :
        [
            .. source.IsConstant ? Array.Empty<string>() : [$"{UseLocal(local)} = {source.Text};"],
            $"{UseLocal($"q{index}{t % 2}")} = {half.Text};",
        ];
    }

    /// <summary>Second half of a schedule word: adds sigma1(W[t-2]) and stores the sum.</summary>
    private string[] FinishWord(int t)
    {
        Operand source = Word(t - 2);
        // The first half was computed before the loop or in its previous iteration, in the same local.
        Operand half = _partialWords.Remove(t, out Operand partialWord) ? partialWord : $"q{index}{t % 2}";
        string local = $"y{index}";
        Operand sigma = source.IsConstant
            ? Spec.SmallSigma(source.Constant, Spec.Small1)
            : backend.SmallSigma(local, Spec.Small1);
        Operand word = backend.Sum(half, sigma);
        _knownWords[t] = word.IsConstant ? word : (Operand?)null;
        return word.IsConstant ? [] :
        [
            .. source.IsConstant ? Array.Empty<string>() : [$"{UseLocal(local)} = {source.Text};"],
            $"{Store(t, word.Text!)};",
        ];
    }
}
