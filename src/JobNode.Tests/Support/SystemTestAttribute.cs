using System.Reflection;
using Xunit.v3;

namespace JobNode.Tests.Support;

/// <summary>
/// Puts a test or a class into <c>make test-system</c>, because it needs other programs or takes seconds. The tests of
/// <c>make test</c> may use only bash, curl and the tools that every Linux has.
/// </summary>
/// <param name="programs">The other programs that it runs (<see cref="Needs.Program"/>). The Makefile installs them.</param>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Method, AllowMultiple = true)]
internal sealed class SystemTestAttribute(params string[] programs) : BeforeAfterTestAttribute, ITraitAttribute
{
    public static readonly KeyValuePair<string, string> Trait = new("Suite", "System");

    public static bool IsOnCurrentTest => TestContext.Current.Test!.Traits.ContainsKey(Trait.Key);

    public IReadOnlyCollection<KeyValuePair<string, string>> GetTraits() => [Trait];

    public override void Before(MethodInfo methodUnderTest, IXunitTest test)
    {
        foreach (string program in programs)
        {
            Needs.Program(program);
        }
    }
}

internal static class SystemTestRows
{
    /// <summary>Does for one row of a theory what <see cref="SystemTestAttribute"/> does for all.</summary>
    public static TRow InSystemSuite<TRow>(this TRow row)
        where TRow : TheoryDataRowBase
    {
        row.WithTrait(SystemTestAttribute.Trait.Key, SystemTestAttribute.Trait.Value);
        return row;
    }
}
