using System.Text.RegularExpressions;
using JobNode.Harness;
using JobNode.Tests.Processes;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>Pastes a guide's sh blocks in order, and compares each one's output with the text block that follows it.</summary>
[SystemTest("jq", "script")]
[BinaryTest]
public sealed partial class GuideTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("docs/jobs.md")]
    [InlineData("docs/folders.md")]
    public async Task The_commands_of_a_guide_print_what_it_shows(string page)
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(1);
        string node = cluster.Urls[0].Authority;
        string text = (await File.ReadAllTextAsync(Repository.PathOf(page)))
            .Replace("127.0.0.1:5000", node)
            .Replace("wait=20s", "wait=1s");
        MatchCollection steps = Steps().Matches(text);
        Assert.NotEmpty(steps);

        foreach (Match step in steps)
        {
            string commands = step.Groups["commands"].Value;
            string shown = step.Groups["output"].Value;
            string printed = await RunAsync(node, commands);
            string Difference() => $"{page} to be right about\n{commands}It shows\n{shown}but the output is\n{printed}";

            // A new job takes a moment to start and to get an ETA. Listing it again changes nothing.
            if (commands.Contains("jobnode jobs") && !Matches(shown, printed))
            {
                await Wait.UntilAsync(async () => Matches(shown, printed = await RunAsync(node, commands)), Difference);
            }

            Assert.True(Matches(shown, printed), $"Expected {Difference()}");
        }
    }

    /// <summary>An ellipsis in the guide stands for any text.</summary>
    private static bool Matches(string shown, string printed)
    {
        string pattern = Regex.Escape(Normalize(shown)).Replace("…", ".*");
        return Regex.IsMatch(Normalize(printed), $"^{pattern}$", RegexOptions.NonBacktracking);
    }

    /// <summary>Numbers the IDs by their first appearance, so that two which the guide shows as equal must be equal.</summary>
    private static string Normalize(string output)
    {
        Dictionary<string, int> numbers = [];
        string numbered = Ids().Replace(output, match =>
        {
            string id = match.Groups["short"].Value;
            numbers.TryAdd(id, numbers.Count);
            return $"<ID{numbers[id]}>";
        });
        return Whitespace().Replace(TimesAndEtas().Replace(numbered, "<TIME>"), "");
    }

    [GeneratedRegex(
        @"^```sh\n(?<commands>(.*\n)*?)```\n(\n```text\n(?<output>(.*\n)*?)```)?",
        RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex Steps();

    [GeneratedRegex(@"\b([0-9a-f]{8}(-[0-9a-f]{4}){3}-)?(?<short>[0-9a-f]{12})\b", RegexOptions.ExplicitCapture)]
    private static partial Regex Ids();

    [GeneratedRegex(@"\d{4}-\d\d-\d\d[T ][\d:.]+Z?|~[\d.]+ \w+|about .+ left")]
    private static partial Regex TimesAndEtas();

    [GeneratedRegex(@"\s")]
    private static partial Regex Whitespace();

    /// <summary>Returns the standard output, and keeps the variables for the next block.</summary>
    private Task<string> RunAsync(string node, string commands) => Shell.RunAsync($$"""
        cd '{{_directory}}'
        touch variables && . ./variables
        export HOME=$PWD JOBNODE_NODE={{node}} NO_COLOR=1 binary='{{Needs.Binary()}}'
        # The guides show tables as a terminal does. 'enqueue --batch' prints no IDs there.
        jobnode() {
            case $* in
                jobs*) script -qec "stty cols 120; \"\$binary\" $*" /dev/null ;;
                enqueue*--wait*) "$binary" "$@" ;;
                enqueue*--batch*) "$binary" "$@" >/dev/null ;;
                *) "$binary" "$@" ;;
            esac
        }
        trap 'cat errors' ERR
        set -aE
        {
        {{commands}}
        } 2>errors
        export -p >variables
        """);
}
