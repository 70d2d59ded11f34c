using JobNode.Api;

namespace JobNode.Tests.Documents;

internal static class ProblemTypes
{
    /// <summary>The types that <see cref="Problems"/> can create.</summary>
    public static IEnumerable<string> Returned => typeof(Problems).GetMethods()
        .Where(method => method.ReturnType == typeof(Problem))
        .Select(method => (Problem)method.Invoke(null, [.. method.GetParameters()
            .Select(parameter => Convert.ChangeType(0, parameter.ParameterType))])!)
        .Select(problem => $"/problems/{problem.Name}");
}
