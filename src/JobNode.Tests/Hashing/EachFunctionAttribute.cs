using System.Reflection;
using JobNode.Hashing;
using Xunit.Sdk;

namespace JobNode.Tests.Hashing;

/// <summary>Runs a theory with the name of each hash function, so that a new function is tested without being listed.</summary>
[AttributeUsage(AttributeTargets.Method)]
internal sealed class EachFunctionAttribute : DataAttribute
{
    public override IEnumerable<object[]> GetData(MethodInfo testMethod) =>
        HashFunction.All.Select(function => new object[] { function.Name });
}
