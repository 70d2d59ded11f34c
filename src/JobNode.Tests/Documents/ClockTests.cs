using System.Text.RegularExpressions;
using JobNode.Tests.Support;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace JobNode.Tests.Documents;

/// <summary>Delays, timeouts and elapsed time use a <see cref="TimeProvider"/>, so that tests can advance them.</summary>
/// <remarks>Judged by syntax: the name of a provider must end with "time" or "clock".</remarks>
public sealed partial class ClockTests
{
    /// <summary>These measure or share the real processor.</summary>
    private static readonly string[] Exempt = ["Hashing/", "Worker/HashPool.cs", "Cli/LocalHasher.cs"];

    [Fact]
    public void The_product_takes_its_delays_and_timeouts_from_a_TimeProvider()
    {
        string root = Repository.PathOf("src/JobNode");
        string[] found =
        [
            .. from path in Directory.GetFiles(root, "*.cs", SearchOption.AllDirectories)
               let file = Path.GetRelativePath(root, path)
               where !Exempt.Concat(["bin/", "obj/"]).Any(start => file.StartsWith(start, StringComparison.Ordinal))
               from use in FindSystemClock(File.ReadAllText(path))
               select $"{file}:{use.GetLocation().GetLineSpan().StartLinePosition.Line + 1}: {use}",
        ];
        Assert.True(found.Length == 0, $"Use the injected TimeProvider, or TimeLimit:\n{string.Join('\n', found)}");
    }

    [Theory]
    [InlineData("await Task.Delay(Pause, token);", true)]
    [InlineData("await Task.Delay(Pause, _time, token);", false)]
    [InlineData("await Task.Delay(Timeout.Infinite, token);", false)]
    [InlineData("await task.WaitAsync(patience, token);", true)]
    [InlineData("await task.WaitAsync(patience, client.Time, token);", false)]
    [InlineData("await applier.WaitAsync(index, token);", false)]
    [InlineData("var end = new CancellationTokenSource(Pause);", true)]
    [InlineData("var end = new CancellationTokenSource(Pause, clock); end.CancelAfter(Pause);", false)]
    [InlineData("var end = new CancellationTokenSource(); end.CancelAfter(Pause);", true)]
    [InlineData("var end = CancellationTokenSource.CreateLinkedTokenSource(token); end.CancelAfter(Pause);", true)]
    [InlineData("var ticks = new PeriodicTimer(Pause);", true)]
    [InlineData("var timer = new Timer(Tick);", true)]
    [InlineData("var watch = Stopwatch.StartNew();", true)]
    [InlineData("long now = Environment.TickCount64;", true)]
    [InlineData("Thread.Sleep(1);", true)]
    public void Uses_of_the_system_clock_are_recognized(string code, bool isFound) =>
        Assert.Equal(isFound, FindSystemClock(code).Any());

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
            InvocationExpressionSyntax { Expression: MemberAccessExpressionSyntax method, ArgumentList: var list } =>
                (method.Name.Identifier.Text, $"{method.Expression}") switch
                {
                    ("Sleep", "Thread") => true,
                    ("Delay", "Task") => !HasClock(list) && !$"{list}".StartsWith("(Timeout.Infinite", StringComparison.Ordinal),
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

    [GeneratedRegex("time|patience|pause|interval|left", RegexOptions.IgnoreCase)]
    private static partial Regex Duration();

    [GeneratedRegex(@"CreateLinkedTokenSource|new( CancellationTokenSource)?\(\)", RegexOptions.ExplicitCapture)]
    private static partial Regex SourceWithoutClock();
}
