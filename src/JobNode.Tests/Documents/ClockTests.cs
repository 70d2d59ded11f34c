using System.Text.RegularExpressions;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace JobNode.Tests.Documents;

/// <summary>Delays, timeouts and elapsed time use a <see cref="TimeProvider"/>, so that tests can advance them.</summary>
/// <remarks>The check is syntactic: the name of a provider must end in "time" or "clock", and the first argument of
/// <c>WaitAsync</c> counts as a duration if its name suggests one.</remarks>
public sealed partial class ClockTests
{
    /// <summary>These files measure or share real CPU time, or wait for the operating system.</summary>
    private static readonly string[] Exempt = ["Platform/", "Hashing/", "Runner/HashPool.cs", "Cli/Chains/LocalHasher.cs"];

    [Fact]
    public void The_product_takes_its_delays_and_timeouts_from_a_TimeProvider()
    {
        string[] found = SourceScan.Find("src/JobNode", Exempt, FindSystemClock);
        Assert.True(found.Length == 0, $"Use the injected TimeProvider, or TimeoutTokenSource:\n{string.Join('\n', found)}");
    }

    [Theory]
    [InlineData("await Task.Delay(Interval, token);", true)]
    [InlineData("await Task.Delay(Interval, _time, token);", false)]
    [InlineData("await Task.Delay(Timeout.Infinite, token);", false)]
    [InlineData("await task.WaitAsync(timeout, token);", true)]
    [InlineData("await task.WaitAsync(timeout, client.Time, token);", false)]
    [InlineData("await task.WaitAsync(RetryDelay, token);", true)]
    [InlineData("await task.WaitAsync(backoff, token);", true)]
    [InlineData("await task.WaitAsync(remaining, token);", true)]
    [InlineData("await task.WaitAsync(TimeSpan.FromSeconds(1), token);", true)]
    [InlineData("await applier.WaitAsync(index, token);", false)]
    [InlineData("await waiters.WaitAsync(delayedJob, token);", false)]
    [InlineData("await waiters.WaitAsync(lifetime.Id, token);", false)]
    [InlineData("var cts = new CancellationTokenSource(Interval);", true)]
    [InlineData("var cts = new CancellationTokenSource(Interval, clock); cts.CancelAfter(Interval);", false)]
    [InlineData("var cts = new CancellationTokenSource(); cts.CancelAfter(Interval);", true)]
    [InlineData("var cts = CancellationTokenSource.CreateLinkedTokenSource(token); cts.CancelAfter(Interval);", true)]
    [InlineData("var ticks = new PeriodicTimer(Interval);", true)]
    [InlineData("var timer = new Timer(Tick);", true)]
    [InlineData("var watch = Stopwatch.StartNew();", true)]
    [InlineData("long now = Environment.TickCount64;", true)]
    [InlineData("Thread.Sleep(1);", true)]
    public void Uses_of_the_system_clock_are_recognized(string code, bool isFound) =>
        Assert.Equal(isFound, FindSystemClock(code).Any());

    /// <summary>Whether a call waits for a finite time on the system clock.</summary>
    internal static bool IsSleep(InvocationExpressionSyntax call) => $"{call.Expression}" switch
    {
        "Thread.Sleep" => true,
        "Task.Delay" => !HasClock(call.ArgumentList)
            && !$"{call.ArgumentList}".StartsWith("(Timeout.Infinite", StringComparison.Ordinal),
        _ => false,
    };

    private static IEnumerable<SyntaxNode> FindSystemClock(string source)
    {
        SyntaxNode[] nodes = [.. CSharpSyntaxTree.ParseText(source).GetRoot().DescendantNodes()];
        return nodes.Where(node => node switch
        {
            IdentifierNameSyntax name => name.Identifier.Text is "Stopwatch" or "TickCount" or "TickCount64",
            ObjectCreationExpressionSyntax { ArgumentList: { Arguments.Count: > 0 } list } creation => $"{creation.Type}" switch
            {
                "Timer" => true,
                "CancellationTokenSource" or "PeriodicTimer" => !HasClock(list),
                _ => false,
            },
            InvocationExpressionSyntax call when IsSleep(call) => true,
            InvocationExpressionSyntax { Expression: MemberAccessExpressionSyntax method, ArgumentList: var list } =>
                (method.Name.Identifier.Text, $"{method.Expression}") switch
                {
                    ("WaitAsync", _) => list.Arguments is [var first, _] && Duration().IsMatch($"{first}") && !HasClock(list),
                    ("CancelAfter", var name) => nodes.OfType<VariableDeclaratorSyntax>().Any(
                        variable => variable.Identifier.Text == name && SourceWithoutClock().IsMatch($"{variable.Initializer}")),
                    _ => false,
                },
            _ => false,
        });
    }

    private static bool HasClock(ArgumentListSyntax list) =>
        list.Arguments is [_, var second, ..] && Clock().IsMatch($"{second}");

    [GeneratedRegex("(time|clock)$", RegexOptions.IgnoreCase | RegexOptions.ExplicitCapture)]
    private static partial Regex Clock();

    [GeneratedRegex(
        @"^TimeSpan\.|(time|timeout|delay|interval|backoff|duration|period|ttl|remaining|left)\b(?!\.)",
        RegexOptions.IgnoreCase | RegexOptions.ExplicitCapture)]
    private static partial Regex Duration();

    [GeneratedRegex(@"CreateLinkedTokenSource|new( CancellationTokenSource)?\(\)", RegexOptions.ExplicitCapture)]
    private static partial Regex SourceWithoutClock();
}
