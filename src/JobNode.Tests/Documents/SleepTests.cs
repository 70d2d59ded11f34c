using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace JobNode.Tests.Documents;

/// <summary>
/// A fixed sleep is too short on a slow machine, where the test then fails or checks nothing, and too long on any other. So tests
/// wait for a condition, or skip ahead. They may sleep only where time is an input, such as the duration of a fault.
/// </summary>
public sealed class SleepTests
{
    private const string Reason = "// Real time: ";

    /// <summary>These files poll for a condition, or simulate the pace of a network, a node, faults or clients.</summary>
    private static readonly string[] Exempt =
    [
        "Cli/FakeResults.cs", "Cluster/Bandwidth.cs", "Cluster/ClusterUnderTest.cs", "Cluster/FaultyNetwork.cs",
        "Cluster/Schedule.cs", "Process/ServerProcess.cs", "Process/SiegeTests.cs",
    ];

    [Fact]
    public void No_test_sleeps_without_a_reason()
    {
        string[] found = SourceScan.Find("src/JobNode.Tests", Exempt, FindSleeps);
        Assert.True(
            found.Length == 0,
            "Wait with ClusterUnderTest.UntilAsync, or skip the cluster's Clock. If time is an input of the test, say why in a "
            + $"comment above the statement that begins with \"{Reason}\":\n{string.Join('\n', found)}");
    }

    [Theory]
    [InlineData("await Task.Delay(200);", true)]
    [InlineData("await Task.Delay(TimeSpan.FromSeconds(3), token);", true)]
    [InlineData("await Task.WhenAny(pull, Task.Delay(200));", true)]
    [InlineData("Thread.Sleep(200);", true)]
    [InlineData("await page.WaitForTimeoutAsync(200);", true)]
    [InlineData("// Let it finish.\nawait Task.Delay(200);", true)]
    [InlineData("// Real time: the fault.\nCut();\nawait Task.Delay(200);", true)]
    [InlineData("// Real time: the fault.\nawait Task.Delay(200);", false)]
    [InlineData("await Task.Delay(Timeout.Infinite, token);", false)]
    [InlineData("await Task.Delay(Day, _clock);", false)]
    public void Sleeps_are_recognized(string code, bool isFound) => Assert.Equal(isFound, FindSleeps(code).Any());

    private static IEnumerable<SyntaxNode> FindSleeps(string source) => CSharpSyntaxTree.ParseText(source).GetRoot()
        .DescendantNodes()
        .OfType<InvocationExpressionSyntax>()
        .Where(call => ClockTests.IsSleep(call)
            || call.Expression is MemberAccessExpressionSyntax { Name.Identifier.Text: "WaitForTimeoutAsync" })
        .Where(call => !$"{call.FirstAncestorOrSelf<StatementSyntax>()?.GetLeadingTrivia()}".Contains(Reason));
}
