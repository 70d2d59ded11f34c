using System.Text;

namespace JobNode.KernelGenerator;

/// <summary>
/// Writes the OpenCL C source that advances one chain per work item. It is the plain kernel, or with the macro NVIDIA the one for
/// that vendor.
/// </summary>
/// <remarks>
/// NVIDIA's chips run shifts, logic and additions on one unit, while the multiplier beside it is idle. So their kernel writes an
/// addition as x * one + sum, where one is an argument. The compiler cannot fold constants through that, so this class does.
/// </remarks>
internal sealed class OpenClWriter(Sha2Spec spec)
{
    private const string PlainOperations = """
        INLINE word ror(word x, uint n) { return x >> n | x << (8 * sizeof(word) - n); }
        #define add(sum, x) ((sum) + (x))
        """;

    private const string Nvidia32Operations = """
        INLINE word ror(word x, uint n) { return x >> n | x << (32 - n); }
        INLINE word mad_by(word sum, word x, uint one)
        {
            asm("mad.lo.u32 %0, %1, %2, %3;" : "=r"(sum) : "r"(x), "r"(one), "r"(sum));
            return sum;
        }
        #define add(sum, x) mad_by(sum, x, one)
        """;

    /// <summary>The compiler would split mad.wide.u32 again, but joins mad.lo.cc and madc.hi into one instruction.</summary>
    private const string Nvidia64Operations = """
        #define LO(x) ((uint)(x))
        #define HI(x) ((uint)((x) >> 32))
        INLINE word pack(uint lo, uint hi)
        {
            word x;
            asm("mov.b64 %0, {%1, %2};" : "=l"(x) : "r"(lo), "r"(hi));
            return x;
        }
        INLINE uint funnel(uint lo, uint hi, uint n)
        {
            uint x;
            asm("shf.r.wrap.b32 %0, %1, %2, %3;" : "=r"(x) : "r"(lo), "r"(hi), "r"(n));
            return x;
        }
        INLINE word ror(word x, uint n)
        {
            uint lo = n < 32 ? LO(x) : HI(x), hi = n < 32 ? HI(x) : LO(x);
            return pack(funnel(lo, hi, n & 31), funnel(hi, lo, n & 31));
        }
        INLINE word mad_by(word sum, word x, uint one)
        {
            uint lo, hi;
            asm("{ .reg .u32 l, h; mad.lo.cc.u32 l, %2, %4, %5; madc.hi.u32 h, %2, %4, %6; "
                "mad.lo.u32 %1, %3, %4, h; mov.u32 %0, l; }"
                : "=r"(lo), "=r"(hi) : "r"(LO(x)), "r"(HI(x)), "r"(one), "r"(LO(sum)), "r"(HI(sum)));
            return pack(lo, hi);
        }
        #define add(sum, x) mad_by(sum, x, one)
        """;

    private readonly StringBuilder _step = new();

    public string Write()
    {
        WriteStep();
        return $$"""
            typedef {{spec.Word}} word;
            typedef struct { uchar digest[64]; ulong steps; } lane;
            #define INLINE static inline __attribute__((always_inline))

            #ifdef NVIDIA
            {{(spec.WordBits == 64 ? Nvidia64Operations : Nvidia32Operations)}}
            #else
            {{PlainOperations}}
            #endif

            INLINE word big0(word x) { return {{Rotations(spec.Big0)}} ^ ror(x, {{spec.Big0.Third}}); }
            INLINE word big1(word x) { return {{Rotations(spec.Big1)}} ^ ror(x, {{spec.Big1.Third}}); }
            INLINE word small0(word x) { return {{Rotations(spec.Small0)}} ^ (x >> {{spec.Small0.Third}}); }
            INLINE word small1(word x) { return {{Rotations(spec.Small1)}} ^ (x >> {{spec.Small1.Third}}); }
            INLINE word ch(word x, word y, word z) { return z ^ (x & (y ^ z)); }
            INLINE word maj(word x, word y, word z) { return (x & y) | (z & (x | y)); }

            INLINE word read_word(__global lane *own, uint index)
            {
                word x = 0;
                for (uint i = 0; i < sizeof(word); i++) x = x << 8 | own->digest[index * sizeof(word) + i];
                return x;
            }

            INLINE void write_word(__global lane *own, uint index, word x)
            {
                for (uint i = sizeof(word); i > 0; i--, x >>= 8) own->digest[index * sizeof(word) + i - 1] = (uchar)x;
            }

            __kernel void advance(__global lane *lanes, uint count, uint max_steps, uint one)
            {
                if (get_global_id(0) >= count) return;
                __global lane *own = lanes + get_global_id(0);
                uint steps = own->steps < max_steps ? (uint)own->steps : max_steps;
                own->steps -= steps;
            {{ForEachWord(i => $"word w{i} = read_word(own, {i});")}}
            #pragma unroll 1
                for (; steps > 0; steps--)
                {
            {{_step}}    }
            {{ForEachWord(i => $"write_word(own, {i}, w{i});")}}
            }
            """;
    }

    private static string Rotations(Sigma by) => $"ror(x, {by.First}) ^ ror(x, {by.Second})";

    private static string ForEachWord(Func<int, string> statement) =>
        string.Join('\n', Enumerable.Range(0, 8).Select(i => $"    {statement(i)}"));

    /// <summary>Writes one iteration, which replaces the digest in w0 to w7 (FIPS 180-4, sections 6.2.2 and 6.4.2).</summary>
    private void WriteStep()
    {
        List<Operand> w = [.. Enumerable.Range(0, 8).Select(i => $"w{i}"), .. spec.Padding];
        Operand[] state = [.. spec.InitialState];
        for (int t = 0; t < spec.Rounds; t++)
        {
            if (t >= 16)
            {
                Operand small0 = Call("small0", x => spec.SmallSigma(x[0], spec.Small0), w[t - 15]);
                Operand small1 = Call("small1", x => spec.SmallSigma(x[0], spec.Small1), w[t - 2]);
                w.Add(Declare($"w{t}", Sum(w[t - 16], w[t - 7], small0, small1)));
            }

            Operand choice = Call("ch", x => Sha2Spec.Choose(x[0], x[1], x[2]), state[4..7]);
            Operand majority = Call("maj", x => Sha2Spec.Majority(x[0], x[1], x[2]), state[..3]);
            Operand big1 = Call("big1", x => spec.BigSigma(x[0], spec.Big1), state[4]);
            Operand big0 = Call("big0", x => spec.BigSigma(x[0], spec.Big0), state[0]);
            Operand t1 = Declare($"t{t}", Sum(spec.RoundConstants[t], state[7], w[t], choice, big1));
            Operand e = Declare($"e{t}", Sum(state[3], t1));
            Operand a = Declare($"a{t}", Sum(t1, majority, big0));
            state = [a, .. state[..3], e, .. state[4..7]];
        }

        for (int i = 0; i < state.Length; i++)
        {
            _step.Append($"        w{i} = {Sum(spec.InitialState[i], state[i])};\n");
        }
    }

    private Operand Declare(string name, string expression)
    {
        _step.Append($"        word {name} = {expression};\n");
        return name;
    }

    private string TextOf(Operand operand) => operand.Text ?? spec.Literal(operand.Constant);

    private Operand Call(string function, Func<ulong[], ulong> evaluate, params Operand[] arguments)
    {
        if (Array.TrueForAll(arguments, argument => argument.IsConstant))
        {
            return evaluate(Array.ConvertAll(arguments, argument => argument.Constant));
        }

        return $"{function}({string.Join(", ", arguments.Select(TextOf))})";
    }

    /// <summary>
    /// Adds the variables in the given order; there must be one. The constants follow the first, because a multiply-add takes a
    /// constant as its factor, but would have to load it as its sum.
    /// </summary>
    private string Sum(params Operand[] terms)
    {
        ulong constant = spec.Truncate(terms.Aggregate(0UL, (sum, term) => sum + term.Constant));
        List<string> summands = [.. terms.Select(term => term.Text).OfType<string>()];
        if (constant != 0)
        {
            summands.Insert(1, spec.Literal(constant));
        }

        return summands.Aggregate((sum, term) => $"add({sum}, {term})");
    }
}
