namespace JobNode.KernelGenerator;

/// <summary>
/// The position of each statement within a round, from 0 to 1. The JIT preserves source order, so this determines how well the
/// CPU's execution units are utilized. The values were found by benchmarking random valid orders.
/// </summary>
/// <param name="FinishWord">Second half of a message schedule word.</param>
/// <param name="Choose">Ch(e, f, g).</param>
/// <param name="Sigma1">Sigma1(e).</param>
/// <param name="T1">T1.</param>
/// <param name="NewE">d + T1.</param>
/// <param name="BeginWord">First half of a later message schedule word.</param>
/// <param name="Sigma0">Sigma0(a).</param>
/// <param name="Majority">Maj(a, b, c).</param>
/// <param name="NewA">T1 + T2.</param>
/// <param name="NextInput">h + K + W of the next round.</param>
/// <param name="Skew">How far each set lags the previous one, in rounds.</param>
internal sealed record KernelOrder(
    double FinishWord, double Choose, double Sigma1, double T1, double NewE, double BeginWord,
    double Sigma0, double Majority, double NewA, double NextInput, double Skew)
{
    /// <summary>Tuned for one set of lanes.</summary>
    public static readonly KernelOrder SingleSet = new(0.03, 0.18, 0.21, 0.46, 0.47, 0.55, 0.61, 0.69, 0.70, 0.84, 0);

    /// <summary>Tuned for two sets of eight lanes, which do nearly all the work.</summary>
    public static readonly KernelOrder Interleaved =
        new(0, 0.1546, 0.0753, 0.6571, 0.7293, 0.4473, 0.5794, 0.7131, 0.7338, 0.9125, 0.5127);

    /// <summary>Tuned for a chain in the general-purpose registers, which vector-only code leaves idle.</summary>
    public static readonly KernelOrder ScalarWithVector =
        new(0.2470, 0.4355, 0.0582, 0.9349, 0.9586, 0.9848, 0.7192, 0.1750, 0.9999, 0.9839, 0.8153);

    /// <summary>Tuned for the vector set interleaved with <see cref="ScalarWithVector"/>.</summary>
    public static readonly KernelOrder VectorWithScalar =
        new(0.5082, 0.1284, 0.0963, 0.3043, 0.3699, 0.3894, 0.6796, 0.4942, 0.9230, 0.9931, 0);

    /// <summary>Tuned for the scalar chain of the compact kernel on Zen 3.</summary>
    public static readonly KernelOrder ShortScalarWithVector =
        new(0.8179, 0.1040, 0.1674, 0.2032, 0.5502, 0.4331, 0.3051, 0.4469, 0.5625, 0.8502, 0.1944);

    /// <summary>Tuned for the vector set interleaved with <see cref="ShortScalarWithVector"/>.</summary>
    public static readonly KernelOrder ShortVectorWithScalar =
        new(0.8383, 0.2185, 0.1003, 0.2370, 0.4535, 0.5970, 0.3811, 0.6587, 0.6607, 0.6283, 0);

    /// <summary>Tuned for two sets of eight lanes interleaved with a scalar chain.</summary>
    public static readonly KernelOrder InterleavedWithScalar =
        new(0, 0.1007, 0.0328, 0.5172, 0.5829, 0.3051, 0.7453, 0.8179, 0.8586, 0.8581, 0.3525);

    /// <summary>Tuned for the scalar chain interleaved with <see cref="InterleavedWithScalar"/>.</summary>
    public static readonly KernelOrder ScalarWithTwoVectors =
        new(0.8985, 0.1307, 0.1428, 0.4350, 0.7978, 0.8850, 0.9871, 0.9578, 0.9999, 0.9457, 0.1792);
}
