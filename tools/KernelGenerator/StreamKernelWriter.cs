using System.Text;

namespace JobNode.KernelGenerator;

/// <summary>
/// Writes the kernels for a single message and a single chain. They compute the rounds in general-purpose registers (with RORX
/// for rotations), and the message schedule in vectors, two words at a time.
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
/// <param name="vectors">The instruction set for the schedule, with two lanes for each block.</param>
internal sealed class StreamKernelWriter(VectorBackend vectors)
{
    private const int GroupRounds = 16;
    private const int Vectors = 8;

    private readonly StringBuilder _text = new();
    private int _depth = 1;

    private int Blocks => vectors.Lanes / 2;

    /// <summary>
    /// Scratch layout: the schedules with the constants added (W + K), then the constants, each pair repeated per block.
    /// </summary>
    private int ConstantsOffset => Sha512Spec.Rounds * Blocks;

    private int SpillOffset => 2 * ConstantsOffset;

    /// <summary>Writes the message kernel, which processes two blocks at a time.</summary>
    public string WriteAbsorb()
    {
        _text.Append(KernelFiles.Header("Absorb1", "One message.", hasBlocks: true));
        _depth++;
        Line("byte* next = (byte*)blocks[0];");
        WriteLocals();
        Line("Vector256<byte> swap = Vector256.Create(");
        Line("    0x0001020304050607UL, 0x08090a0b0c0d0e0fUL, 0x0001020304050607UL, 0x08090a0b0c0d0e0fUL).AsByte();");
        Open("while (true)");
        Line("byte* second = steps > 1 ? next + 128 : next;");
        for (int i = 0; i < Vectors; i++)
        {
            string halves = $"Sse2.LoadVector128(next + {16 * i}), Sse2.LoadVector128(second + {16 * i})";
            Line($"x{i} = Avx2.Shuffle(Vector256.Create({halves}), swap).AsUInt64();");
            WriteWords($"x{i}", i);
        }

        Spill(("state", "ulong*"), ("next", "byte*"), ("steps", "ulong"));
        for (int block = 0; block < Blocks; block++)
        {
            WriteBlock(block, word => $"state[{word}]");
            Reload(("state", "ulong*"), ("next", "byte*"), ("steps", "ulong"));
            for (int word = 0; word < 8; word++)
            {
                Line($"state[{word}] += {"abcdefgh"[word]};");
            }

            Open($"if (steps == {block + 1})");
            Line("return;");
            Close("}");
            Line("");
        }

        Line("next += 256;");
        Line("steps -= 2;");
        Close("}");
        Close("}");
        return _text.ToString();
    }

    /// <summary>Writes the chain kernel. Each message is the digest, a 1 bit, zeros and the length 512 (section 5.1.2).</summary>
    public string WriteAdvance()
    {
        _text.Append(KernelFiles.Header("Advance1", "One chain."));
        _depth++;
        WriteLocals();
        for (int word = 0; word < 16; word++)
        {
            string value = word < 8 ? $"state[{word}]" : word == 8 ? "(1UL << 63)" : word == 15 ? "512" : "0";
            Line($"w[{word}] = constants[{word}] + {value};");
        }

        Spill(("state", "ulong*"), ("steps", "ulong"));
        Open("do");
        for (int i = 0; i < Vectors / 2; i++)
        {
            // These words were just stored. Loading two at once would defeat store-to-load forwarding.
            string pair = $"Vector128.Create(w[{2 * i}], w[{(2 * i) + 1}])";
            Line($"x{i} = Sse2.Subtract({pair}, {vectors.Load("w", (ConstantsOffset / 2) + i)});");
        }

        Line("x4 = Vector128.Create(1UL << 63, 0);");
        Line("x5 = x6 = Vector128<ulong>.Zero;");
        Line("x7 = Vector128.Create(0, 512UL);");
        WriteBlock(0, word => Hex(Sha512Spec.InitialState[word]));
        for (int word = 0; word < 8; word++)
        {
            // The sum is the next message, which also needs the round constants added.
            string constant = Hex(Sha512Spec.InitialState[word] + Sha512Spec.RoundConstants[word]);
            Line($"w[{word}] = {"abcdefgh"[word]} + {constant};");
        }

        Close("}");
        Line($"while (--w[{SpillOffset + 1}] != 0);");
        Line("");
        Reload(("state", "ulong*"));
        for (int word = 0; word < 8; word++)
        {
            Line($"state[{word}] = w[{word}] - w[{ConstantsOffset + word}];");
        }

        Close("}");
        return _text.ToString();
    }

    private static string Hex(ulong value) => $"0x{value:x16}UL";

    private static string BigSigma(string x, int first, int second, int third) =>
        $"({Rotate(x, first)} ^ {Rotate(x, second)} ^ {Rotate(x, third)})";

    /// <summary>Avoids BitOperations, because so many calls would exceed the JIT's inlining budget.</summary>
    private static string Rotate(string x, int bits) => $"(({x} >> {bits}) | ({x} << {64 - bits}))";

    /// <summary>
    /// The names of the working variables a to h in a round. Nothing is copied: the new a reuses d, and the new e reuses h.
    /// </summary>
    private static string[] Names(int round) =>
        [.. Enumerable.Range(0, 8).Select(i => $"{"abcdefgh"[(i & 4) + ((i - round) & 3)]}")];

    private void WriteLocals()
    {
        Line($"{vectors.Type} x0, x1, x2, x3, x4, x5, x6, x7, y;");
        Line("ulong a, b, c, d, e, f, g, h, p, q;");
        Line("ulong* w = scratch;");
        Line(vectors.Prologue);
        Open($"for (int i = 0; i < {Sha512Spec.Rounds}; i += 2)");
        for (int block = 0; block < Blocks; block++)
        {
            Line($"w[{ConstantsOffset + (2 * block)} + ({Blocks} * i)] = constants[i];");
            Line($"w[{ConstantsOffset + (2 * block) + 1} + ({Blocks} * i)] = constants[i + 1];");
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
            Line($"w[{SpillOffset + i}] = (ulong){locals[i].Name};");
        }
    }

    private void Reload(params ReadOnlySpan<(string Name, string Type)> locals)
    {
        for (int i = 0; i < locals.Length; i++)
        {
            Line($"{locals[i].Name} = ({locals[i].Type})w[{SpillOffset + i}];");
        }
    }

    /// <summary>Writes eighty rounds. Those of the first block include the schedule of all blocks.</summary>
    private void WriteBlock(int block, Func<int, string> state)
    {
        for (int word = 0; word < 8; word++)
        {
            Line($"{"abcdefgh"[word]} = {state(word)};");
        }

        // The first round also finishes the previous round's a, so seed a with the value that this step turns into the real a.
        Line($"a = (b & c) + ((b ^ c) & d) + {BigSigma("b", 28, 34, 39)} + e - a;");

        // The pointer's low bits signal the end after four groups of rounds, which saves a counter register.
        Line("do");
        WriteRounds(block, withSchedule: block == 0);
        Line($"while (((nuint)w & {(4 * GroupRounds * Blocks * sizeof(ulong)) - 1}) != 0);");
        Line("");
        WriteRounds(block, withSchedule: false);
        WriteNewA(GroupRounds - 1);
        Line($"w -= {Sha512Spec.Rounds * Blocks};");
    }

    private void WriteRounds(int block, bool withSchedule)
    {
        Open("");
        for (int i = 0; i < GroupRounds; i++)
        {
            if (withSchedule && i % 2 == 0)
            {
                WriteSchedule(i / 2);
            }

            WriteNewE(i, $"w[{(vectors.Lanes * (i / 2)) + (2 * block) + (i % 2)}]");
            WriteNewA(i - 1);
        }

        Line($"w += {GroupRounds * Blocks};");
        Close("}");
    }

    /// <summary>W[t-16] + sigma0(W[t-15]) + W[t-7] + sigma1(W[t-2]), two words at once (section 6.4.2, step 1).</summary>
    private void WriteSchedule(int vector)
    {
        string X(int later) => $"x{(vector + later) % Vectors}";
        Line($"y = {vectors.AlignRight(X(1), X(0))};");
        Line($"{X(0)} = {vectors.Add(vectors.Add(X(0), vectors.AlignRight(X(5), X(4))), vectors.SmallSigma("y", 1, 8, 7))};");
        Line($"{X(0)} = {vectors.Add(X(0), vectors.SmallSigma(X(7), 19, 61, 6))};");
        WriteWords(X(0), vector + Vectors);
    }

    /// <summary>Stores two schedule words of each block, with the round constants added.</summary>
    private void WriteWords(string words, int vector)
    {
        string constants = vectors.Load("w", (ConstantsOffset / vectors.Lanes) + vector);
        Line($"{vectors.Store("w", vector, vectors.Add(words, constants))};");
    }

    private void WriteNewE(int round, string word)
    {
        string[] s = Names(round);
        Line($"{s[7]} += {s[3]};");
        Line($"{s[7]} += {word};");
        Line($"{s[7]} += (({s[5]} ^ {s[6]}) & {s[4]}) ^ {s[6]};");
        Line($"{s[7]} += {BigSigma(s[4], 14, 18, 41)};");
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
        Line($"{s[3]} += {BigSigma(s[0], 28, 34, 39)};");
    }

    private void Open(string line)
    {
        if (line.Length > 0)
        {
            Line(line);
        }

        Line("{");
        _depth++;
    }

    private void Close(string brace)
    {
        _depth--;
        Line(brace);
    }

    private void Line(string line) => _text.Append(' ', line.Length > 0 ? 4 * _depth : 0).Append(line).Append('\n');
}
