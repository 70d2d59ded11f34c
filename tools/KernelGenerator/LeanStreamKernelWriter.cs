namespace JobNode.KernelGenerator;

/// <summary>
/// Writes SHA-512 stream kernels for cores with four integer units, which are throughput-bound. A round has 24
/// instructions and a critical path of five cycles, where the base class has 26 to 27 instructions and four cycles.
/// </summary>
/// <remarks>
/// The JIT largely keeps the order of the statements. This order comes from a random search on Zen 3, where it is
/// about an eighth faster than that of the specification. Spreading the schedule through the rounds is part of that gain.
/// </remarks>
internal sealed class LeanStreamKernelWriter(Avx2Backend vectors) : StreamKernelWriter(vectors)
{
    /// <summary>The shortest loop that needs no copies. Small code helps when two threads share a core.</summary>
    private const int ShortLoopRounds = 8;

    protected override void WriteLocals()
    {
        Line($"{Backend.Type} sigma, z;");
        Line("ulong choice, sigma0, sigma1, t, u;");
        base.WriteLocals();
    }

    protected override void WriteAllRounds(int block)
    {
        Line("p = b ^ c;");
        WriteLoop(block, Spec.Rounds - GroupRounds, withSchedule: block == 0);
        WriteLoop(block, GroupRounds, withSchedule: false);
    }

    private void WriteLoop(int block, int rounds, bool withSchedule)
    {
        int unrolled = withSchedule ? GroupRounds : ShortLoopRounds;
        Open("do");
        for (int round = 0; round < unrolled; round += 2)
        {
            Queue<string[]> schedule = new(withSchedule ? Schedule(round / 2) : []);
            WriteRound(block, round, schedule);
            WriteRound(block, round + 1, schedule);
        }

        Line($"w += {unrolled * Blocks};");
        Close("}");
        WriteLoopCondition(rounds);
    }

    /// <summary>
    /// Writes a round and four parts of the schedule. The new e reuses d, and the new a reuses h. Maj is ((a ^ b) &amp; (b ^ c))
    /// ^ b, where b ^ c is the previous round's a ^ b.
    /// </summary>
    private void WriteRound(int block, int round, Queue<string[]> schedule)
    {
        string Name(int word) => $"{"abcdefgh"[(word - round) & 7]}";
        string a = Name(0), b = Name(1), d = Name(3), e = Name(4), f = Name(5), g = Name(6), h = Name(7);
        char majority = "pq"[round % 2];
        char nextMajority = "qp"[round % 2];

        Line($"t = {Rotate(e, Spec.Big1.Second)};");
        Line($"choice = {f} ^ {g};");
        Line($"choice &= {e};");
        Line($"sigma1 = {Rotate(e, Spec.Big1.First)};");
        Line($"u = {Rotate(e, Spec.Big1.Third)};");
        Line($"{h} += {Word(block, round)};");
        WriteNextPart(schedule);
        Line("sigma1 ^= t;");
        Line($"{nextMajority} = {a} ^ {b};");
        Line($"choice ^= {g};");
        WriteNextPart(schedule);
        Line("sigma1 ^= u;");
        Line($"{majority} &= {nextMajority};");
        Line($"sigma0 = {Rotate(a, Spec.Big0.First)};");
        Line($"{h} += choice;");
        Line($"{majority} ^= {b};");
        Line($"{h} += sigma1;");
        Line($"{d} += {h};");
        Line($"u = {Rotate(a, Spec.Big0.Second)};");
        WriteNextPart(schedule);
        Line($"{h} += {majority};");
        Line("sigma0 ^= u;");
        Line($"sigma0 ^= {Rotate(a, Spec.Big0.Third)};");
        WriteNextPart(schedule);
        Line($"{h} += sigma0;");
    }

    private void WriteNextPart(Queue<string[]> schedule)
    {
        if (schedule.TryDequeue(out string[]? statements))
        {
            Array.ForEach(statements, Line);
        }
    }

    /// <summary>The next two words of the schedule (section 6.4.2, step 1), in eight parts of up to three instructions.</summary>
    private string[][] Schedule(int vector)
    {
        string X(int word) => $"x{(vector + (word / 2)) % Vectors}";
        string Right(string target, string x, int bits) => $"{target} = {Backend.ShiftRight(x, bits)};";
        string Left(string x, int bits) => $"z = {Backend.ShiftLeft(x, Spec.WordBits - bits)};";
        string xor = $"sigma = {Backend.Xor("sigma", "z")};";
        string add = $"{X(0)} = {Backend.Add(X(0), "sigma")};";
        return
        [
            [$"y = {Backend.AlignRight(X(2), X(0))};", Right("sigma", "y", Spec.Small0.First)],
            [Left("y", Spec.Small0.First), xor, $"z = {Backend.RotateRight("y", Spec.Small0.Second)};"],
            [xor, Right("z", "y", Spec.Small0.Third), xor],
            [add, $"{X(0)} = {Backend.Add(X(0), Backend.AlignRight(X(10), X(8)))};"],
            [Right("sigma", X(14), Spec.Small1.First), Left(X(14), Spec.Small1.First), xor],
            [Right("z", X(14), Spec.Small1.Second), xor, Left(X(14), Spec.Small1.Second)],
            [xor, Right("z", X(14), Spec.Small1.Third), xor],
            [add, StoreWords(X(0), vector + Vectors)],
        ];
    }
}
