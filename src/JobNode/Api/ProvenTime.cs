using JobNode.Hashing;

namespace JobNode.Api;

/// <summary>The time that a chain proves: what it takes at the reference rate, a lower bound of the age of its input.</summary>
internal static class ProvenTime
{
    public static double SecondsOf(double iterations, HashFunction function) => iterations / function.ReferenceRate;
}
