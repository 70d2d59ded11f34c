using System.Reflection;
using Xunit.v3;

namespace JobNode.Tests.Support;

/// <summary>
/// Puts a test or a class into <c>make test-system</c>, because it needs other programs, compiles one, or loads the whole
/// machine. All others run in <c>make test</c>, and may use only bash, curl and the tools that every Linux has.
/// </summary>
/// <param name="programs">The other programs that it runs (<see cref="Needs.Program"/>). The Makefile installs them.</param>
[AttributeUsage(AttributeTargets.Class | AttributeTargets.Method, AllowMultiple = true)]
internal sealed class SystemTestAttribute(params string[] programs) : BeforeAfterTestAttribute, ITraitAttribute
{
    public IReadOnlyCollection<KeyValuePair<string, string>> GetTraits() => [new("Suite", "System")];

    public override void Before(MethodInfo methodUnderTest, IXunitTest test)
    {
        foreach (string program in programs)
        {
            Needs.Program(program);
        }
    }
}
