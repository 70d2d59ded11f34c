using System.CommandLine;
using System.Text.RegularExpressions;
using JobNode.Cli;
using JobNode.Tests.Support;

namespace JobNode.Tests.Documents;

/// <summary>Finds the commands in the messages of the program, the dashboard and the libraries by reading their source.</summary>
public sealed partial class AdvisedCommandTests
{
    /// <summary>Stands for an interpolated expression.</summary>
    private const string Hole = "§";

    private static readonly RootCommand Program = CommandTree.Build((_, _) => Task.FromResult(0));

    [Fact]
    public void Every_command_that_a_message_advises_parses()
    {
        string[] folders = ["src/JobNode", "src/JobNode.Client", "clients"];
        (string File, string Command)[] found =
        [
            .. folders.SelectMany(folder => Directory.GetFiles(Repository.PathOf(folder), "*", SearchOption.AllDirectories))
                .Where(path => SourceFiles().IsMatch(Path.GetRelativePath(Repository.PathOf("."), path)))
                .SelectMany(path => CommandsIn(File.ReadAllText(path)).Select(command => (Path.GetFileName(path), command))),
        ];

        Assert.Superset(
            new HashSet<string> { "MachineRecordAdvice.cs", "LoginLookup.cs", "invitation.js", "jobnode.py", "jobnode.mjs" },
            found.Select(each => each.File).ToHashSet());
        string[] faults = [.. found.Where(each => !Parses(each.Command)).Select(each => $"{each.File}: jobnode {each.Command}")];
        Assert.True(faults.Length == 0, $"These commands lack an argument, or have an unknown one:\n{string.Join('\n', faults)}");
    }

    [Theory]
    [InlineData("\"Run 'jobnode invite client NAME --scopes SCOPE'.\"", true)]
    [InlineData("\"It is from 'jobnode restore'.\"", true)]
    [InlineData("$\"To save them, run: jobnode results{batch.AsFlags} --proofs DIR\"", true)]
    [InlineData("\"Run 'jobnode init && jobnode serve' on one machine.\"", true)]
    [InlineData("\"Run 'jobnode init && jobnode serves' on one machine.\"", false)]
    [InlineData("\"Run 'jobnode invite client'.\"", false)]
    [InlineData("\"Run 'jobnode invite \"\n    + \"client NAME'.\"", false)]
    [InlineData("\"Run 'sudo jobnode drains'.\"", false)]
    [InlineData("\"Run 'jobnode drain --leaves'.\"", false)]
    [InlineData("$\"Later, run: jobnode wait {id} && jobnode results --pull\"", false)]
    [InlineData("$\"Run {commands.Quote(\"restore\")}.\"", false)]
    public void A_command_is_found_and_judged(string source, bool isValid)
    {
        string[] commands = [.. CommandsIn(source)];

        Assert.NotEmpty(commands);
        Assert.Equal(isValid, commands.All(Parses));
    }

    private static IEnumerable<string> CommandsIn(string source)
    {
        string text = Concatenations().Replace(Comments().Replace(source, ""), "");
        text = FlagCalls().Replace(text, $"${{flag}} {Hole}");
        string[] ofNode =
            [.. NodeCommands().Matches(text).Select(match => $"{match.Groups["line"].Value.Replace("{", Hole)} --data-dir DIR")];
        while (Interpolations().IsMatch(text))
        {
            text = Interpolations().Replace(text, Hole);
        }

        return Commands().Matches(text).Select(match => match.Groups["line"].Value.Trim()).Concat(ofNode);
    }

    /// <summary>One word, as in 'jobnode restore', only names a command. A longer one must be complete.</summary>
    private static bool Parses(string line)
    {
        // A hole that touches a word adds flags. What a hole or a placeholder stands for is unknown, so values are not checked.
        string[] words = AddedFlags().Replace(line, "").Split(' ', StringSplitOptions.RemoveEmptyEntries);
        ParseResult parsed = Program.Parse(words);
        Command command = parsed.CommandResult.Command;
        if (words is [.., "--help"] || (command.Subcommands.Count > 0 && parsed.UnmatchedTokens is [Hole, ..]))
        {
            return true;
        }

        bool areFlagsKnown = words.Where(word => word.StartsWith("--", StringComparison.Ordinal))
            .All(flag => command.Options.Any(option => option.Name == flag));
        bool isComplete = AddedFlags().IsMatch(line) || !parsed.Errors.Any(error => Omissions().IsMatch(error.Message));
        return command != Program && parsed.UnmatchedTokens.Count == 0 && areFlagsKnown && (isComplete || words.Length == 1);
    }

    [GeneratedRegex(@"^(?!.*[/\\](bin|obj|node_modules)[/\\]).*\.(cs|js|mjs|py)$", RegexOptions.ExplicitCapture)]
    private static partial Regex SourceFiles();

    [GeneratedRegex(@"^ *(//|/?\*|# ).*$", RegexOptions.ExplicitCapture | RegexOptions.Multiline)]
    private static partial Regex Comments();

    [GeneratedRegex("""["`]\s*\n\s*(\+ )?[$f]?["`]""", RegexOptions.ExplicitCapture)]
    private static partial Regex Concatenations();

    [GeneratedRegex("""\{Shell\.Flag\("(?<flag>[a-z-]+)", \w+\)\}""", RegexOptions.ExplicitCapture)]
    private static partial Regex FlagCalls();

    [GeneratedRegex(@"\$?\{(?! )[^{}\n]*\}")]
    private static partial Regex Interpolations();

    /// <summary>In quotes, or after a colon or another command, up to the end of the string or a shell's operator.</summary>
    [GeneratedRegex(
        """['“](sudo )?jobnode (?<line>[^'”\n&]+)|(: |&& |\| )(sudo )?jobnode (?<line>[a-z][^"'`\n&|<>#]*)""",
        RegexOptions.ExplicitCapture)]
    private static partial Regex Commands();

    /// <summary>The calls of <see cref="JobNode.Security.Enrollment.NodeCommands"/>, which add the directory.</summary>
    [GeneratedRegex("""(?<!Shell\.)\b(Quote|Line)\(\$?"(?<line>[a-z][^"{]*\{?)""", RegexOptions.ExplicitCapture)]
    private static partial Regex NodeCommands();

    [GeneratedRegex($@"(?<=\S){Hole}+")]
    private static partial Regex AddedFlags();

    [GeneratedRegex(@"^Required |is required\.$")]
    private static partial Regex Omissions();
}
