using Xunit.v3;

namespace JobNode.Tests.Support;

/// <summary>
/// Marks a system test that runs the published binary. <c>scripts/test.sh</c> builds that only if such a test is selected, so
/// <see cref="Needs.Binary"/> fails in any other.
/// </summary>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Method)]
internal sealed class BinaryTestAttribute : Attribute, ITraitAttribute
{
    private const string TraitName = "Binary";

    public static bool IsOnCurrentTest => TestContext.Current.Test!.Traits.ContainsKey(TraitName);

    public IReadOnlyCollection<KeyValuePair<string, string>> GetTraits() =>
        [SystemTestAttribute.Trait, new(TraitName, "Published")];
}
