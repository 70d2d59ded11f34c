using System.Reflection;
using JobNode.Hashing;
using Xunit.Sdk;
using Xunit.v3;

namespace JobNode.Tests.Hashing;

/// <summary>Runs a theory with the name of each hash function, so that a new function is tested without being listed.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class EachFunctionAttribute : DataAttribute
{
    public override bool SupportsDiscoveryEnumeration() => true;

    public override ValueTask<IReadOnlyCollection<ITheoryDataRow>> GetData(
        MethodInfo testMethod, DisposalTracker disposalTracker) =>
        new([.. HashFunction.All.Select(function => new TheoryDataRow(function.Name))]);
}
