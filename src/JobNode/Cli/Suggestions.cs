using System.CommandLine;
using System.CommandLine.Parsing;
using JobNode.Cli.Http;
using JobNode.Cli.Queues;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli;

/// <summary>"Did you mean" for commands and flags. Each hint is a sentence with a leading space, or empty.</summary>
internal static class Suggestions
{
    /// <summary>What other tools call a command. These come first, since "result" is spelled much like "resume".</summary>
    public static readonly (string Guesses, string Commands)[] Synonyms =
    [
        ("list ls ps queue", "jobs,batches"),
        ("show get describe inspect find search", "jobs"),
        ("progress eta", "batches,status"),
        ("result fetch download receive output", "results,pull"),
        ("submit add put push send upload create hash", "enqueue"),
        ("run", "enqueue,serve"),
        ("start server daemon up", "serve"),
        ("stop", "cancel,pause,drain"),
        ("shutdown down quit exit leave", "drain"),
        ("kill abort delete del remove rm clear purge", "cancel"),
        ("hold suspend freeze", "pause"),
        ("continue unpause release", "resume"),
        ("retry rerun restart", "enqueue --again"),
        ("priority prio nice", "prioritize"),
        ("log logs history", "events"),
        ("info stat stats state cluster", "status"),
        ("watch monitor", "top"),
        ("ping ready", "status"),
        ("node nodes peers workers", "members"),
        ("snapshot dump export", "backup"),
        ("import load", "restore"),
    ];

    public static string ForCommand(string word, Command parent)
    {
        string[] names = [.. parent.Subcommands.Select(command => command.Name)];
        string? synonyms = parent is RootCommand ? FindSynonyms(word) : null;
        string[] meant = synonyms?.Split(',') ?? FindSimilar(word, names);
        return Ask([.. meant.Select(name => $"'{CommandTree.PathOf(parent)} {name}'")]);
    }

    public static string ForFlag(string flag, ParseResult parsed)
    {
        string typed = flag.Split('=')[0];
        string[] names =
        [
            .. parsed.CommandResult.Command.Options.Where(option => !option.Hidden).Select(option => option.Name.TrimStart('-')),
        ];
        string[] similar = [.. FindSimilar(typed.TrimStart('-'), names).Select(name => $"--{name}").Except([typed])];
        if (Variables.FindSuccessor(parsed.CommandResult.Command, typed) is { } successor)
        {
            return Ask([successor]);
        }

        // By itself, --all-clients selects nothing. It only widens a filter, and job IDs cannot be combined with one.
        bool lacksFilter = names.Contains("batch")
            && names.Intersect(["batch", "search", "state"]).All(filter => CanAdd($"--{filter}", parsed));
        if (similar is ["--all-clients"] && typed == "--all" && lacksFilter)
        {
            bool hasIds = parsed.CommandResult.Children.OfType<ArgumentResult>()
                .Any(argument => argument.Tokens.Any(token => !token.Value.StartsWith('-')));
            return hasIds ? "" : Ask([names.Contains("state") ? "--state pending" : "--batch NAME"]);
        }

        return Ask(similar);
    }

    /// <summary>Suggests --batch for a word that may be the name of a batch, if the command could select one.</summary>
    public static string ForBatch(string word, ParseResult parsed)
    {
        if (!CanAdd("--batch", parsed) || ShortIds.IsLikelyId(word))
        {
            return "";
        }

        return Ask([$"--batch {Shell.Quote(Printable.WithoutPassword(word))}"]);
    }

    /// <summary>Suggests the command that shows one job and its result, for an ID that another command does not take.</summary>
    public static string ForJobId(string word, ParsedArguments arguments)
    {
        if (!ShortIds.IsLikelyId(word) || arguments.Result.CommandResult.Command.Name is not ("results" or "pull" or "status"))
        {
            return "";
        }

        string connection = ConnectionFlags.Repeat(
            arguments.Result, flag => arguments.UsedVariables.Exists(used => used.Name == Variables.NameOf(flag)));
        return Ask([$"'jobnode jobs {word}{connection}'"]);
    }

    /// <summary>Whether the command has a flag that the command line lacks.</summary>
    private static bool CanAdd(string flag, ParseResult parsed) => parsed.CommandResult.Command.Options
        .Any(option => option.Name == flag && parsed.GetResult(option) is not { Tokens.Count: > 0 });

    /// <summary>Finds the commands, separated by commas, for which the word is a common guess.</summary>
    private static string? FindSynonyms(string word) =>
        Array.Find(Synonyms, row => row.Guesses.Split(' ').Contains(word, StringComparer.OrdinalIgnoreCase)).Commands;

    /// <summary>Finds the names that the word abbreviates, or else the one that it misspells.</summary>
    private static string[] FindSimilar(string word, string[] names)
    {
        const int MinPrefixLength = 3;
        string[] longer = Array.FindAll(names, name => name.StartsWith(word, StringComparison.OrdinalIgnoreCase));
        if (word.Length >= MinPrefixLength && longer.Length > 0)
        {
            return longer;
        }

        return Spelling.FindNearest(word, names) is { } nearest ? [nearest] : [];
    }

    private static string Ask(string[] choices) =>
        choices.Length == 0 ? "" : $" Did you mean {HumanFormat.List(choices, conjunction: "or")}?";
}
