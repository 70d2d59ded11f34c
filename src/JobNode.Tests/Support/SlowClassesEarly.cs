using System.IO.Hashing;
using System.Text;
using Xunit.Abstractions;

[assembly: TestCollectionOrderer("JobNode.Tests.Support.SlowClassesEarly", "JobNode.Tests")]

namespace JobNode.Tests.Support;

/// <summary>
/// The tests of a class run one after the other, so a slow class that starts last keeps all but one core idle. Such classes start
/// within the first two thirds, mixed with the others so that they do not all compete at once. Every run has the same order.
/// </summary>
public sealed class SlowClassesEarly : ITestCollectionOrderer
{
    private static readonly string[] Slow =
        [".Api.Dashboard", ".Cluster.", ".Deploy.", ".Histories.", ".Membership.", ".Processes.", ".Scheduler.", ".Storage."];

    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections) =>
        testCollections.OrderBy(collection => XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(collection.DisplayName))
            * (Slow.Any(collection.DisplayName.Contains) ? 2L : 3L));
}
