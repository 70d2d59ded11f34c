using System.Text;

namespace JobNode.KernelGenerator;

/// <summary>
/// Writes the kernels for a single message and a single chain. They compute the rounds in general-purpose registers (with RORX
/// for rotations), and the message schedule in vectors, 128 bits at a time.
/// </summary>
/// <remarks>
/// Based on "Fast SHA512 Implementations on Intel Architecture Processors" (Intel, 2012): the schedule for the next sixteen
/// rounds is interleaved with the current rounds, which are latency-bound anyway. With 256-bit registers, the upper half
/// computes the schedule of a second block, whose rounds then need no schedule of their own.
/// <para>The critical path runs through e, so everything else is kept off it:</para>
/// <list type="bullet">
/// <item>Sigma1(e) is added last, to the sum of all other terms, and the new a is calculated from the new e.</item>
/// <item>The new a is computed one round later, because the CPU issues older instructions first.</item>
/// </list>
/// </remarks>
/// <param name="vectors">The instruction set for the schedule, with 128 bits for each block.</param>
internal class StreamKernelWriter(Avx2Backend vectors)
{
    protected const int GroupRounds = 16;

    private readonly StringBuilder _text = new();
    private int _depth = 1;

    protected Avx2Backend Backend => vectors;

    protected Sha2Spec Spec => vectors.Spec;

    private string Pointer => $"{Spec.Word}*";

    /// <summary>The number of one block's words in a vector.</summary>
    private int Width => 128 / Spec.WordBits;

    protected int Vectors => 16 / Width;

    protected int Blocks => vectors.Lanes / Width;

    private int BlockBytes => 16 * Vectors;

    /// <summary>
    /// Scratch layout: the schedules with the constants added (W + K), then the constants, each vector repeated per block.
    /// </summary>
    private int ConstantsOffset => Spec.Rounds * Blocks;

    private int SpillOffset => 2 * ConstantsOffset;

    /// <summary>Writes the message kernel, which processes two blocks at a time.</summary>
    public string WriteAbsorb()
    {
        _text.Append(KernelFiles.Header(Spec, "Absorb1", "One message.", hasBlocks: true));
        _depth++;
        Line("byte* next = (byte*)blocks[0];");
        WriteLocals();
        Line("Vector256<byte> swap = Vector256.Create(");
        Line($"    {vectors.ByteSwapControl}).AsByte();");
        Open("while (true)");
        Line($"byte* second = steps > 1 ? next + {BlockBytes} : next;");
        for (int i = 0; i < Vectors; i++)
        {
            string halves = $"Sse2.LoadVector128(next + {16 * i}), Sse2.LoadVector128(second + {16 * i})";
            Line($"x{i} = Avx2.Shuffle(Vector256.Create({halves}), swap).AsUInt{Spec.WordBits}();");
            Line(StoreWords($"x{i}", i));
        }

        Spill(("state", Pointer), ("next", "byte*"), ("steps", "ulong"));
        for (int block = 0; block < Blocks; block++)
        {
            WriteBlock(block, word => $"state[{word}]");
            Reload(("state", Pointer), ("next", "byte*"), ("steps", "ulong"));
            for (int word = 0; word < 8; word++)
            {
                Line($"state[{word}] += {"abcdefgh"[word]};");
            }

            Open($"if (steps == {block + 1})");
            Line("return;");
            Close("}");
            Line("");
        }

        Line($"next += {Blocks * BlockBytes};");
        Line("steps -= 2;");
        Close("}");
        Close("}");
        return _text.ToString();
    }

    /// <summary>Writes the chain kernel. Each message is the digest, a 1 bit, zeros and the length (section 5.1).</summary>
    public string WriteAdvance()
    {
        _text.Append(KernelFiles.Header(Spec, "Advance1", "One chain."));
        _depth++;
        WriteLocals();
        string one = $"1{Spec.Suffix} << {Spec.WordBits - 1}";
        for (int word = 0; word < 16; word++)
        {
            string value = word < 8 ? $"state[{word}]" : word == 8 ? $"({one})" : $"{Spec.Padding[word - 8]}";
            Line($"w[{word}] = constants[{word}] + {value};");
        }

        Spill(("state", Pointer), ("steps", "ulong"));
        Open("do");
        for (int i = 0; i < Vectors / 2; i++)
        {
            // These words were just stored. Loading several at once would defeat store-to-load forwarding.
            string words = string.Join(", ", Enumerable.Range(Width * i, Width).Select(word => $"w[{word}]"));
            Line($"x{i} = Sse2.Subtract(Vector128.Create({words}), {vectors.Load("w", (ConstantsOffset / Width) + i)});");
        }

        string zeros = string.Join(", ", Enumerable.Repeat(0, Width - 1));
        Line($"x{Vectors / 2} = Vector128.Create({one}, {zeros});");
        if (Vectors == 8)
        {
            Line("x5 = x6 = Vector128<ulong>.Zero;");
        }

        Line($"x{Vectors - 1} = Vector128.Create({zeros}, {Spec.Padding[^1]}{Spec.Suffix});");
        WriteBlock(0, word => Spec.Literal(Spec.InitialState[word]));
        for (int word = 0; word < 8; word++)
        {
            // The sum is the next message, which also needs the round constants added.
            string constant = Spec.Literal(Spec.InitialState[word] + Spec.RoundConstants[word]);
            Line($"w[{word}] = {"abcdefgh"[word]} + {constant};");
        }

        Close("}");
        Line($"while (--{SpillSlot(1)} != 0);");
        Line("");
        Reload(("state", Pointer));
        for (int word = 0; word < 8; word++)
        {
            Line($"state[{word}] = w[{word}] - w[{ConstantsOffset + word}];");
        }

        Close("}");
        return _text.ToString();
    }

    private string BigSigma(string x, Sigma by) => $"({Rotate(x, by.First)} ^ {Rotate(x, by.Second)} ^ {Rotate(x, by.Third)})";

    /// <summary>Avoids BitOperations, because so many calls would exceed the JIT's inlining budget.</summary>
    protected string Rotate(string x, int bits) => $"(({x} >> {bits}) | ({x} << {Spec.WordBits - bits}))";

    /// <summary>The 64 bits that hold a spilled variable.</summary>
    private string SpillSlot(int i) => Spec.WordBits == 64 ? $"w[{SpillOffset + i}]" : $"((ulong*)w)[{(SpillOffset / 2) + i}]";

    /// <summary>
    /// The names of the working variables a to h in a round. Nothing is copied: the new a reuses d, and the new e reuses h.
    /// </summary>
    private static string[] Names(int round) =>
        [.. Enumerable.Range(0, 8).Select(i => $"{"abcdefgh"[(i & 4) + ((i - round) & 3)]}")];

    private static string Plus(int offset) => offset == 0 ? "" : $" + {offset}";

    protected virtual void WriteLocals()
    {
        Line($"{vectors.Type} {string.Join(", ", Enumerable.Range(0, Vectors).Select(i => $"x{i}"))}, y;");
        Line($"{Spec.Word} a, b, c, d, e, f, g, h, p, q;");

        // The loop over the groups that extend the schedule ends where a fourth group would.
        int skipped = (5 * GroupRounds) - Spec.Rounds;
        Line($"{Pointer} w = scratch{Plus(skipped * Blocks)};");
        Line(vectors.Prologue);
        Open($"for (int i = 0; i < {Spec.Rounds}; i += {Width})");
        for (int lane = 0; lane < vectors.Lanes; lane++)
        {
            Line($"w[{ConstantsOffset + lane} + ({Blocks} * i)] = constants[i{Plus(lane % Width)}];");
        }

        Close("}");
        Line("");
    }

    /// <summary>
    /// Spills variables that the rounds do not need to the memory after the constants. Otherwise the JIT would keep them in
    /// registers that the rounds need.
    /// </summary>
    private void Spill(params ReadOnlySpan<(string Name, string Type)> locals)
    {
        for (int i = 0; i < locals.Length; i++)
        {
            Line($"{SpillSlot(i)} = (ulong){locals[i].Name};");
        }
    }

    private void Reload(params ReadOnlySpan<(string Name, string Type)> locals)
    {
        for (int i = 0; i < locals.Length; i++)
        {
            Line($"{locals[i].Name} = ({locals[i].Type}){SpillSlot(i)};");
        }
    }

    /// <summary>Compresses a block, except for the final additions.</summary>
    private void WriteBlock(int block, Func<int, string> state)
    {
        for (int word = 0; word < 8; word++)
        {
            Line($"{"abcdefgh"[word]} = {state(word)};");
        }

        WriteAllRounds(block);
        Line($"w -= {Spec.Rounds * Blocks};");
    }

    /// <summary>The rounds of the first block include the schedule of all blocks.</summary>
    protected virtual void WriteAllRounds(int block)
    {
        // The first round also finishes the previous round's a, so seed a with the value that this step turns into the real a.
        Line($"a = (b & c) + ((b ^ c) & d) + {BigSigma("b", Spec.Big0)} + e - a;");
        Line("do");
        WriteRounds(block, withSchedule: block == 0);
        WriteLoopCondition(4 * GroupRounds);
        WriteRounds(block, withSchedule: false);
        WriteNewA(GroupRounds - 1);
    }

    /// <summary>Ends a loop at a multiple of a power of two. The pointer's low bits count, which saves a register.</summary>
    protected void WriteLoopCondition(int rounds)
    {
        Line($"while (((nuint)w & {(rounds * Blocks * Spec.WordBits / 8) - 1}) != 0);");
        Line("");
    }

    /// <summary>W + K of a round, counted from the start of the loop body.</summary>
    protected string Word(int block, int round) => $"w[{(vectors.Lanes * (round / Width)) + (Width * block) + (round % Width)}]";

    private void WriteRounds(int block, bool withSchedule)
    {
        Open("");
        for (int i = 0; i < GroupRounds; i++)
        {
            if (withSchedule && i % Width == 0)
            {
                WriteSchedule(i / Width);
            }

            WriteNewE(i, Word(block, i));
            WriteNewA(i - 1);
        }

        Line($"w += {GroupRounds * Blocks};");
        Close("}");
    }

    /// <summary>W[t-16] + sigma0(W[t-15]) + W[t-7] + sigma1(W[t-2]), a vector at once (section 6.4.2, step 1).</summary>
    private void WriteSchedule(int vector)
    {
        string X(int word) => $"x{(vector + (word / Width)) % Vectors}";
        Line($"y = {vectors.AlignRight(X(Width), X(0))};");
        string sum = vectors.Add(X(0), vectors.AlignRight(X(8 + Width), X(8)));
        Line($"{X(0)} = {vectors.Add(sum, vectors.SmallSigma("y", Spec.Small0))};");
        if (Width == 2)
        {
            Line($"{X(0)} = {vectors.Add(X(0), vectors.SmallSigma(X(14), Spec.Small1))};");
        }
        else
        {
            // The last two words depend on the first two.
            WriteSigmaOfPair(X(0), X(14), isUpper: false);
            WriteSigmaOfPair(X(0), X(0), isUpper: true);
        }

        Line(StoreWords(X(0), vector + Vectors));
    }

    /// <summary>
    /// Adds sigma1 of two 32-bit words to the other half of the target. Each word is doubled first, so that a 64-bit shift
    /// rotates it.
    /// </summary>
    private void WriteSigmaOfPair(string target, string source, bool isUpper)
    {
        const string Words = "0x0b0a090803020100UL";
        const string Zeros = "ulong.MaxValue";
        string Rotated(int bits) => $"{vectors.ShiftRight("y.AsUInt64()", bits)}.AsUInt32()";
        string sigma = vectors.Xor3(
            Rotated(Spec.Small1.First), Rotated(Spec.Small1.Second), vectors.ShiftRight("y", Spec.Small1.Third));
        string control = string.Join(", ", Enumerable.Repeat(isUpper ? $"{Zeros}, {Words}" : $"{Words}, {Zeros}", Blocks));
        Line($"y = {vectors.ShuffleWords(source, isUpper ? 0x50 : 0xfa)};");
        Line($"{target} = {vectors.Add(target, vectors.ShuffleBytes(sigma, $"{vectors.Vector}.Create({control}).AsByte()"))};");
    }

    /// <summary>The statement that stores a vector of schedule words, with the round constants added.</summary>
    protected string StoreWords(string words, int vector)
    {
        string constants = vectors.Load("w", (ConstantsOffset / vectors.Lanes) + vector);
        return $"{vectors.Store("w", vector, vectors.Add(words, constants))};";
    }

    private void WriteNewE(int round, string word)
    {
        string[] s = Names(round);
        Line($"{s[7]} += {s[3]};");
        Line($"{s[7]} += {word};");
        Line($"{s[7]} += (({s[5]} ^ {s[6]}) & {s[4]}) ^ {s[6]};");
        Line($"{s[7]} += {BigSigma(s[4], Spec.Big1)};");
    }

    /// <summary>
    /// New a = new e - d + Maj(a, b, c) + Sigma0(a). Two rounds share the AND and XOR terms of Maj, which is (a &amp; b) + ((a ^
    /// b) &amp; c) in one round and (b &amp; c) + ((b ^ c) &amp; a) in the next. This keeps them off the next a's critical path.
    /// </summary>
    private void WriteNewA(int round)
    {
        string[] s = Names(round);
        bool isOdd = (round & 1) != 0;
        if (isOdd)
        {
            Line($"p = {s[0]} & {s[1]};");
            Line($"q = {s[0]} ^ {s[1]};");
        }

        Line($"{s[3]} -= {s[7]};");
        Line($"{s[3]} = p - {s[3]};");
        Line($"{s[3]} += q & {(isOdd ? s[2] : s[0])};");
        Line($"{s[3]} += {BigSigma(s[0], Spec.Big0)};");
    }

    protected void Open(string line)
    {
        if (line.Length > 0)
        {
            Line(line);
        }

        Line("{");
        _depth++;
    }

    protected void Close(string brace)
    {
        _depth--;
        Line(brace);
    }

    protected void Line(string line) => _text.Append(' ', line.Length > 0 ? 4 * _depth : 0).Append(line).Append('\n');
}
