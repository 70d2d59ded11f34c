using System.IO.Hashing;
using System.Text;
using Xunit.Sdk;
using Xunit.v3;

[assembly: TestCollectionOrderer(typeof(JobNode.Tests.Support.TestOrder))]
[assembly: TestMethodOrderer(typeof(JobNode.Tests.Support.TestOrder))]
[assembly: TestCaseOrderer(typeof(JobNode.Tests.Support.TestOrder))]

namespace JobNode.Tests.Support;

/// <summary>Gives the tests the same order on every machine. xunit's own order depends on the path of the checkout.</summary>
/// <remarks>
/// The tests of a class run one after the other, so a slow class that starts last keeps all but one core idle. Such classes start
/// within the first two thirds, mixed with the others so that they do not all compete at once. The longest of all starts first.
/// </remarks>
public sealed class TestOrder : ITestCollectionOrderer, ITestMethodOrderer, ITestCaseOrderer
{
    private static readonly string[] Slow =
    [
        ".Api.Dashboard", ".Cli.FolderRun", ".Clients.", ".Cluster.", ".Deploy.", ".Health.", ".Histories.", ".Membership.",
        ".Processes.", ".Scheduler.", ".Storage.",
    ];

    public IReadOnlyCollection<TTestCollection> OrderTestCollections<TTestCollection>(
        IReadOnlyCollection<TTestCollection> testCollections)
        where TTestCollection : ITestCollection =>
        [.. testCollections.OrderBy(collection => PositionOf(collection.TestCollectionDisplayName))];

    public IReadOnlyCollection<TTestMethod?> OrderTestMethods<TTestMethod>(IReadOnlyCollection<TTestMethod?> testMethods)
        where TTestMethod : ITestMethod => [.. testMethods.OrderBy(method => method?.MethodName, StringComparer.Ordinal)];

    public IReadOnlyCollection<TTestCase> OrderTestCases<TTestCase>(IReadOnlyCollection<TTestCase> testCases)
        where TTestCase : ITestCase => [.. testCases.OrderBy(test => test.TestCaseDisplayName, StringComparer.Ordinal)];

    private static long PositionOf(string name) => name.Contains(nameof(Deploy.Ec2Tests))
        ? 0
        : XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(name)) * (Slow.Any(name.Contains) ? 2L : 3L);
}
