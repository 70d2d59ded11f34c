using System.CommandLine;
using System.CommandLine.Invocation;
using JobNode.Cli.Output;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>Prints the commands by task, or the arguments and flags of one command. Both end with examples.</summary>
/// <remarks>The help of System.CommandLine cannot group flags, and breaks words.</remarks>
internal sealed class Help(IReadOnlyList<(string Task, Command[] Commands)> groups) : SynchronousCommandLineAction
{
    /// <summary>A longer label, such as a flag with many choices, gets a line of its own.</summary>
    private const int MaxLabelWidth = 26;

    private static readonly string[] RootExamples =
    [
        "jobnode serve                                   # start a single-node cluster",
        "jobnode enqueue file.bin --iterations 3 --wait  # run a job, print its result",
        "jobnode enqueue photos/ -i 1000 --wait >sums    # the same for a directory",
        "jobnode status                                  # show the cluster's health",
        "jobnode top                                     # the same, live",
    ];

    /// <summary>The width in columns. It defaults to the terminal's.</summary>
    public int? Width { get; set; }

    public override bool ClearsParseErrors => true;

    /// <summary>An argument keeps its name when it comes to accept more, and is then shown under another.</summary>
    public static string NameOf(Symbol symbol) => (symbol as Argument)?.HelpName ?? symbol.Name;

    public static string UsageOf(Argument argument)
    {
        string name = $"{NameOf(argument)}{(argument.Arity.MaximumNumberOfValues > 1 ? "..." : "")}";
        return argument.Arity.MinimumNumberOfValues == 0 || argument.HasDefaultValue ? $"[{name}]" : name;
    }

    public static string UsageOf(Option flag) => flag switch
    {
        { HelpName: null } => flag.Name,
        { Arity.MinimumNumberOfValues: 0 } => $"{flag.Name} [{flag.HelpName}]",
        _ => $"{flag.Name} {flag.HelpName}",
    };

    public override int Invoke(ParseResult parseResult)
    {
        // Piped help usually ends up on a terminal too, by way of a pager.
        int width = Width ?? Terminal.WidthOf(parseResult.Out) ?? Terminal.DefaultWidth;
        Command command = parseResult.CommandResult.Command;
        List<string> lines = [command.Description!, "", "Usage:", $"  {SynopsisOf(command)}", ""];
        lines.AddRange(Tabulate(SectionsOf(command), width));
        lines.AddRange(["Examples:", .. LayOut((command as Verb)?.Examples ?? RootExamples, width), ""]);
        if (command is RootCommand)
        {
            lines.Add("Run 'jobnode COMMAND --help' for a command's flags and examples.");
        }

        lines.Add("Flags have environment variables: --data-dir is JOBNODE_DATA_DIR.");
        lines.Add("Exit codes: 0 success, 1 failure, 2 usage error, 3 unreachable, 4 no leader.");
        if (Manual.Url is not null)
        {
            lines.Add($"Manual: {Manual.Link("README.md#documentation")}");
        }

        parseResult.Out.WriteLine(string.Join('\n', lines.SelectMany(line => WordWrap.Lines(line, width))));
        return 0;
    }

    /// <summary>If the examples do not fit, their comments move above them.</summary>
    private static IEnumerable<string> LayOut(IReadOnlyList<string> examples, int width)
    {
        bool fits = examples.All(example => example.Length + 2 <= width);
        foreach (string example in examples)
        {
            if (!fits && example.Split("  # ") is [var line, var comment])
            {
                yield return $"  # {comment}";
                yield return $"  {line.TrimEnd()}";
            }
            else
            {
                yield return $"  {example}";
            }
        }
    }

    private static string SynopsisOf(Command command)
    {
        List<string> words = [CommandTree.PathOf(command), .. command.Arguments.Select(UsageOf)];
        if (command.Subcommands.Count > 0)
        {
            words.Add(command.Action is null ? "COMMAND" : "[COMMAND]");
        }

        return string.Join(' ', [.. words, .. command.Options.Where(flag => flag.Required).Select(UsageOf), "[flags]"]);
    }

    private static string LabelOf(Symbol symbol) =>
        symbol is Option flag ? string.Join(", ", flag.Aliases.Append(UsageOf(flag))) : NameOf(symbol);

    /// <summary>Lays out the sections in two columns. The descriptions get at least half the width.</summary>
    private static List<string> Tabulate(List<(string Heading, IEnumerable<Symbol> Symbols)> sections, int width)
    {
        var rows = sections
            .SelectMany(section => section.Symbols, (section, symbol) => (section.Heading, Symbol: symbol))
            .Where(row => !row.Symbol.Hidden)
            .ToList();
        int labelWidth = rows.Select(row => LabelOf(row.Symbol).Length)
            .Where(length => length <= Math.Min(MaxLabelWidth, (width / 2) - 4))
            .DefaultIfEmpty()
            .Max();
        List<string> lines = [];
        foreach (IGrouping<string, Symbol> section in rows.GroupBy(row => row.Heading, row => row.Symbol))
        {
            lines.AddRange([$"{section.Key}:", .. section.SelectMany(symbol => Describe(symbol, labelWidth, width)), ""]);
        }

        return lines;
    }

    private static IEnumerable<string> Describe(Symbol symbol, int labelWidth, int width)
    {
        string label = LabelOf(symbol);
        if (label.Length > labelWidth)
        {
            yield return $"  {label}";
            label = "";
        }

        string remark = symbol is Argument { HasDefaultValue: true } argument ? $" (default {argument.GetDefaultValue()})" : "";
        foreach (string line in WordWrap.Lines($"{symbol.Description!.TrimEnd('.')}{remark}.", width - labelWidth - 4))
        {
            yield return $"  {label.PadRight(labelWidth)}  {line}";
            label = "";
        }
    }

    private List<(string Heading, IEnumerable<Symbol> Symbols)> SectionsOf(Command command)
    {
        if (command is not Verb verb)
        {
            return [.. groups, ("Flags", command.Options)];
        }

        IEnumerable<Option> ungrouped = verb.Options.Except(verb.FlagGroups.SelectMany(group => group.Flags));
        return [("Commands", verb.Subcommands), ("Arguments", verb.Arguments), .. verb.FlagGroups, ("Flags", ungrouped)];
    }
}
