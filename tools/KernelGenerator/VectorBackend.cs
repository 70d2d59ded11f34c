namespace JobNode.KernelGenerator;

/// <summary>Writes expressions for one instruction set, in C# intrinsics.</summary>
/// <param name="spec">The function, whose word size is the width of a lane.</param>
internal abstract class VectorBackend(Sha2Spec spec)
{
    public Sha2Spec Spec => spec;

    /// <summary>Number of lanes in a register.</summary>
    public abstract int Lanes { get; }

    /// <summary><c>Vector128</c> to <c>Vector512</c>.</summary>
    public string Vector => $"Vector{Bits}";

    /// <summary>The width of a register.</summary>
    public int Bits => Lanes * spec.WordBits;

    /// <summary>The type of local variables.</summary>
    public virtual string Type => $"{Vector}<{spec.Word}>";

    /// <summary>
    /// Whether to compute Maj from an XOR that the next round reuses, for instruction sets without ternary logic.
    /// </summary>
    public virtual bool ReusesXor => false;

    /// <summary>How many registers the limit method writes round-robin: most of those available.</summary>
    public abstract int Accumulators { get; }

    /// <summary>Declares a variable before the kernel's loop, if necessary.</summary>
    public virtual string Prologue => "";

    public virtual string Constant(ulong value) => $"{Vector}.Create({spec.Literal(value)})";

    public virtual string Broadcast(string scalar) => $"{Vector}.Create({scalar})";

    public abstract string Add(string left, string right);

    public abstract string RotateRight(string x, int bits);

    public abstract string ShiftRight(string x, int bits);

    public abstract string Xor3(string x, string y, string z);

    public abstract string Choose(string x, string y, string z);

    public virtual string Majority(string x, string y, string z) =>
        throw new NotSupportedException("this backend computes Maj from reused XORs");

    public virtual string Xor(string x, string y) => throw new NotSupportedException("this backend does not reuse XORs");

    public virtual string ShiftLeft(string x, int bits) =>
        throw new NotSupportedException("this backend has a native rotation");

    public virtual string And(string x, string y) => throw new NotSupportedException("this backend does not reuse XORs");

    /// <summary>Writes an instruction by the name of its intrinsic, which determines the operands used.</summary>
    public string Instruction(string name, string x, string y, string z) => name switch
    {
        "Add" => Add(x, y),
        "RotateRight" => RotateRight(x, 14),
        "ShiftRightLogical" => ShiftRight(x, 7),
        "ShiftLeftLogical" => ShiftLeft(x, 7),
        "Shuffle" => RotateRight(x, 8),
        "TernaryLogic" => Xor3(x, y, z),
        "Xor" => Xor(x, y),
        "And" => And(x, y),
        _ => throw new NotSupportedException($"the limit method does not support {name}"),
    };

    public abstract string Load(string pointer, int vectorIndex);

    public abstract string Store(string pointer, int vectorIndex, string value);

    /// <summary>How many consecutive words of each message <see cref="Transpose"/> loads.</summary>
    public virtual int TransposedWords => 128 / spec.WordBits;

    /// <summary>
    /// Transposes 128 bits of each lane's message into one register per big-endian word. With n words in 128 bits, register i
    /// is loaded from lanes i, i + n, i + 2n and so on. Then only unpacking within 128 bits remains, which is cheap.
    /// </summary>
    /// <param name="sources">For each lane, a pointer to its words.</param>
    /// <param name="set">The suffix of the scratch locals, which the rounds declare.</param>
    /// <returns>The statements that set the locals, and the expression for each word.</returns>
    public virtual (string[] Loads, string[] Words) Transpose(string[] sources, int set)
    {
        (string x, string y) = ($"x{set}", $"y{set}");
        string Row(int row) => SwapBytes(Concatenate([.. sources.Where((_, lane) => lane % TransposedWords == row)]));
        if (spec.WordBits == 64)
        {
            return ([$"{x} = {Row(0)};", $"{y} = {Row(1)};"], [Interleave("Low", x, y), Interleave("High", x, y)]);
        }

        string[] LoadTwo(int row, string low, string high) =>
        [
            $"{x} = {Row(row)};", $"{y} = {Row(row + 1)};",
            $"{low}{set} = {Interleave("Low", x, y)};", $"{high}{set} = {Interleave("High", x, y)};",
        ];
        string Word(string half, string first, string second) =>
            $"{Interleave(half, $"{first}{set}.AsUInt64()", $"{second}{set}.AsUInt64()")}.AsUInt32()";
        return (
            [.. LoadTwo(0, "s", "t"), .. LoadTwo(2, "u", "m")],
            [Word("Low", "s", "u"), Word("High", "s", "u"), Word("Low", "t", "m"), Word("High", "t", "m")]);
    }

    /// <summary>Writes an operand as a vector.</summary>
    public string Value(Operand operand) => operand.Text ?? Constant(operand.Constant);

    /// <summary>Uppercase sigma: three rotations.</summary>
    public string BigSigma(string x, Sigma by) =>
        Xor3(RotateRight(x, by.First), RotateRight(x, by.Second), RotateRight(x, by.Third));

    /// <summary>Lowercase sigma: two rotations and a shift.</summary>
    public string SmallSigma(string x, Sigma by) =>
        Xor3(RotateRight(x, by.First), RotateRight(x, by.Second), ShiftRight(x, by.Third));

    /// <summary>Writes a sum. Folds its constants, but keeps the order of the other operands.</summary>
    public Operand Sum(params ReadOnlySpan<Operand> operands)
    {
        ulong constant = 0;
        string? text = null;
        foreach (Operand operand in operands)
        {
            constant = spec.Truncate(constant + operand.Constant);
        }

        foreach (Operand operand in operands)
        {
            if (operand.Text is null)
            {
                continue;
            }

            text = text is not null ? Add(text, operand.Text)
                : constant != 0 ? Add(operand.Text, Constant(constant))
                : operand.Text;
        }

        return text is null ? constant : text;
    }

    /// <summary>The elements of the shuffle mask that reverses the bytes of each word.</summary>
    public string ByteSwapControl => string.Join(", ", Enumerable.Repeat(
        spec.WordBits == 64 ? "0x0001020304050607UL, 0x08090a0b0c0d0e0fUL" : "0x0405060700010203UL, 0x0c0d0e0f08090a0bUL",
        Bits / 128));

    protected string ByteSwapMask => $"{Vector}.Create({ByteSwapControl})";

    /// <summary>Reverses the bytes of each word.</summary>
    protected abstract string SwapBytes(string x);

    /// <summary>In every 128 bits, the "Low" or "High" word of both operands.</summary>
    protected virtual string Interleave(string half, string x, string y) => throw new NotSupportedException("requires vectors");

    /// <remarks>With <c>Vector512.Create</c>, the compiler would add an insert and a spill to every register.</remarks>
    private static string Concatenate(string[] sources)
    {
        string[] parts = [.. sources.Select(source => $"Vector128.Load({source})")];
        return parts.Length switch
        {
            1 => parts[0],
            2 => $"Vector256.Create({parts[0]}, {parts[1]})",
            _ => parts.Index().Skip(1).Aggregate(
                $"{parts[0]}.ToVector256Unsafe().ToVector512Unsafe()",
                (vector, part) => $"Avx512F.InsertVector128({vector}, {part.Item}, {part.Index})"),
        };
    }
}

/// <summary>AVX-512F on 512-bit registers, or its 256-bit forms (VL). Both have rotations and ternary logic.</summary>
internal sealed class Avx512Backend(Sha2Spec spec, int lanes) : VectorBackend(spec)
{
    private readonly string _ternaryIsa = lanes * spec.WordBits == 512 ? "Avx512F" : "Avx512F.VL";
    private readonly string _baseIsa = lanes * spec.WordBits == 512 ? "Avx512F" : "Avx2";

    public override int Lanes => lanes;

    public override int Accumulators => 24;

    public override string Add(string left, string right) => $"{_baseIsa}.Add({left}, {right})";

    public override string RotateRight(string x, int bits) => $"{_ternaryIsa}.RotateRight({x}, {bits})";

    public override string ShiftRight(string x, int bits) => $"{_baseIsa}.ShiftRightLogical({x}, {bits})";

    public override string Xor3(string x, string y, string z) => $"{_ternaryIsa}.TernaryLogic({x}, {y}, {z}, 0x96)";

    public override string Choose(string x, string y, string z) => $"{_ternaryIsa}.TernaryLogic({x}, {y}, {z}, 0xCA)";

    public override string Majority(string x, string y, string z) => $"{_ternaryIsa}.TernaryLogic({x}, {y}, {z}, 0xE8)";

    public override string Load(string pointer, int vectorIndex) => Bits == 512
        ? $"Avx512F.LoadAlignedVector512({pointer} + {vectorIndex * lanes})"
        : $"Avx.LoadAlignedVector256({pointer} + {vectorIndex * lanes})";

    public override string Store(string pointer, int vectorIndex, string value) =>
        $"{(Bits == 512 ? "Avx512F" : "Avx")}.StoreAligned({pointer} + {vectorIndex * lanes}, {value})";

    protected override string SwapBytes(string x) =>
        $"{(Bits == 512 ? "Avx512BW" : "Avx2")}.Shuffle({x}.AsByte(), {ByteSwapMask}.AsByte()).AsUInt{Spec.WordBits}()";

    protected override string Interleave(string half, string x, string y) => $"{_baseIsa}.Unpack{half}({x}, {y})";
}

/// <summary>AVX2: a rotation is two shifts and an XOR, except by SHA-512's 8 bits, which is a byte shuffle.</summary>
/// <param name="spec">The function.</param>
/// <param name="lanes">As many as fill 256 or 128 bits.</param>
internal sealed class Avx2Backend(Sha2Spec spec, int lanes) : VectorBackend(spec)
{
    private readonly string _baseIsa = lanes * spec.WordBits == 256 ? "Avx2" : "Sse2";
    private readonly string _shuffleIsa = lanes * spec.WordBits == 256 ? "Avx2" : "Ssse3";
    private readonly string _memoryIsa = lanes * spec.WordBits == 256 ? "Avx" : "Sse2";

    public override int Lanes => lanes;

    public override int Accumulators => 12;

    public override bool ReusesXor => true;

    public override string Prologue
    {
        get
        {
            string control = "0x0007060504030201UL, 0x080f0e0d0c0b0a09UL";
            return Spec.WordBits != 64
                ? ""
                : $"{Vector}<byte> rotate8 = {Vector}.Create({(lanes == 4 ? $"{control}, {control}" : control)}).AsByte();";
        }
    }

    public override string Add(string left, string right) => $"{_baseIsa}.Add({left}, {right})";

    public override string RotateRight(string x, int bits) => bits == 8
        ? ShuffleBytes(x, "rotate8")
        : Xor(ShiftRight(x, bits), ShiftLeft(x, Spec.WordBits - bits));

    public override string ShiftLeft(string x, int bits) => $"{_baseIsa}.ShiftLeftLogical({x}, {bits})";

    public override string ShiftRight(string x, int bits) => $"{_baseIsa}.ShiftRightLogical({x}, {bits})";

    public override string Xor3(string x, string y, string z) => Xor(Xor(x, y), z);

    public override string Choose(string x, string y, string z) => Xor(And(Xor(y, z), x), z);

    public override string Xor(string x, string y) => $"{_baseIsa}.Xor({x}, {y})";

    public override string And(string x, string y) => $"{_baseIsa}.And({x}, {y})";

    /// <summary>In each 128 bits, shifts <paramref name="low"/> down by a word, filling from <paramref name="high"/>.</summary>
    public string AlignRight(string high, string low) => $"{_shuffleIsa}.AlignRight({high}, {low}, {Spec.WordBits / 8})";

    public string ShuffleBytes(string x, string mask) => $"{_shuffleIsa}.Shuffle({x}.AsByte(), {mask}).AsUInt{Spec.WordBits}()";

    public string ShuffleWords(string x, int control) => $"{_baseIsa}.Shuffle({x}, 0x{control:x2})";

    public override string Load(string pointer, int vectorIndex) =>
        $"{_memoryIsa}.LoadAligned{Vector}({pointer} + {vectorIndex * lanes})";

    public override string Store(string pointer, int vectorIndex, string value) =>
        $"{_memoryIsa}.StoreAligned({pointer} + {vectorIndex * lanes}, {value})";

    protected override string SwapBytes(string x) => ShuffleBytes(x, $"{ByteSwapMask}.AsByte()");

    protected override string Interleave(string half, string x, string y) => $"{_baseIsa}.Unpack{half}({x}, {y})";
}

/// <summary>NEON: a rotation is a left shift followed by a shift-right-and-insert.</summary>
internal sealed class AdvSimdBackend(Sha2Spec spec) : VectorBackend(spec)
{
    public override int Lanes => 128 / Spec.WordBits;

    public override int Accumulators => 24;

    public override string Add(string left, string right) => $"AdvSimd.Add({left}, {right})";

    public override string RotateRight(string x, int bits) =>
        $"AdvSimd.ShiftRightAndInsert({ShiftLeft(x, Spec.WordBits - bits)}, {x}, {bits})";

    public override string ShiftLeft(string x, int bits) => $"AdvSimd.ShiftLeftLogical({x}, {bits})";

    public override string ShiftRight(string x, int bits) => $"AdvSimd.ShiftRightLogical({x}, {bits})";

    public override string Xor3(string x, string y, string z) => Xor(Xor(x, y), z);

    public override string Choose(string x, string y, string z) => $"AdvSimd.BitwiseSelect({x}, {y}, {z})";

    /// <summary>Where the first two operands differ, the third decides.</summary>
    public override string Majority(string x, string y, string z) => $"AdvSimd.BitwiseSelect({Xor(x, y)}, {z}, {y})";

    public override string Xor(string x, string y) => $"AdvSimd.Xor({x}, {y})";

    public override string Load(string pointer, int vectorIndex) =>
        $"AdvSimd.LoadVector128({pointer} + {vectorIndex * Lanes})";

    public override string Store(string pointer, int vectorIndex, string value) =>
        $"AdvSimd.Store({pointer} + {vectorIndex * Lanes}, {value})";

    protected override string SwapBytes(string x) => $"AdvSimd.ReverseElement8({x})";

    protected override string Interleave(string half, string x, string y) => $"AdvSimd.Arm64.Zip{half}({x}, {y})";
}

/// <summary>Scalar code, for a chain in general-purpose registers: alone, or interleaved with vector sets.</summary>
internal sealed class ScalarBackend(Sha2Spec spec) : VectorBackend(spec)
{
    public override int Lanes => 1;

    public override int Accumulators => 1;

    public override string Type => Spec.Word;

    public override bool ReusesXor => true;

    public override string Constant(ulong value) => Spec.Literal(value);

    public override string Broadcast(string scalar) => scalar;

    public override string Add(string left, string right) => $"({left} + {right})";

    public override string RotateRight(string x, int bits) => $"BitOperations.RotateRight({x}, {bits})";

    public override string ShiftRight(string x, int bits) => $"({x} >> {bits})";

    public override string Xor3(string x, string y, string z) => $"({x} ^ {y} ^ {z})";

    public override string Choose(string x, string y, string z) => $"((({y} ^ {z}) & {x}) ^ {z})";

    public override string Xor(string x, string y) => $"({x} ^ {y})";

    public override string And(string x, string y) => $"({x} & {y})";

    public override string Load(string pointer, int vectorIndex) => $"{pointer}[{vectorIndex}]";

    public override string Store(string pointer, int vectorIndex, string value) => $"{pointer}[{vectorIndex}] = {value}";

    public override int TransposedWords => 2;

    public override (string[] Loads, string[] Words) Transpose(string[] sources, int set) =>
        ([], [SwapBytes($"({sources[0]})[0]"), SwapBytes($"({sources[0]})[1]")]);

    protected override string SwapBytes(string x) => $"BinaryPrimitives.ReverseEndianness({x})";
}
