using System.CommandLine;
using System.CommandLine.Help;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>Arguments and environment variables, rewritten into what System.CommandLine understands, and parsed.</summary>
/// <param name="Result">What the parser made of them.</param>
/// <param name="MaybeFlags">The words before <c>--</c>.</param>
/// <param name="UsedVariables">The variables that supplied a flag.</param>
internal sealed record ParsedArguments(ParseResult Result, string[] MaybeFlags, List<(string Name, string Value)> UsedVariables)
{
    /// <summary>Everything after this token is positional, even if it starts with a dash.</summary>
    private const string EndOfFlags = "--";

    /// <summary>Treats an argument such as @list as a file name rather than a response file.</summary>
    private static readonly ParserConfiguration NoResponseFiles = new() { ResponseFileTokenReplacer = null };

    /// <summary>Whether there were no arguments at all.</summary>
    public bool IsEmpty { get; private init; }

    public static ParsedArguments Parse(RootCommand root, IReadOnlyList<string> arguments, Variables variables)
    {
        // Scripts with CRLF line endings leave a CR on the last argument.
        string[] words = [.. arguments.Where(word => word != "\r").Select(word => word.TrimEnd('\r'))];
        words = words switch
        {
            ["help" or "/h" or "/?", ..] => [.. words[1..], "--help"],

            // These commands list by themselves, whereas 'tokens list' needs the word.
            [("jobs" or "batches" or "members") and var lister, ..] =>
                DropListWord(words, root.Subcommands.Single(command => command.Name == lister)),

            // This is shell completion. System.CommandLine fails on a partial --flag=value.
            [['[', 's', ..] suggest, var line] => [suggest, line.Replace('=', ' ')],
            _ => words,
        };
        Command command = root.Parse(words, NoResponseFiles).CommandResult.Command;
        words = SplitEmptyValues(words, command);
        (string[] all, List<(string Name, string Value)> used) =
            AddVariables(words, root.Parse(words, NoResponseFiles), variables);
        return new ParsedArguments(root.Parse(all, NoResponseFiles), [.. all.TakeWhile(word => word != EndOfFlags)], used)
        {
            IsEmpty = words.Length == 0,
        };
    }

    /// <summary>Removes <c>list</c> or <c>ls</c> if it is the first word that is neither a flag nor a flag's value.</summary>
    private static string[] DropListWord(string[] words, Command command)
    {
        int first = 1;
        while (first < words.Length && words[first].StartsWith('-') && words[first] != EndOfFlags)
        {
            Option? option = FindOption(command, words[first]);
            first += option is { Arity.MinimumNumberOfValues: > 0 } ? 2 : 1;
        }

        return words.ElementAtOrDefault(first) is "list" or "ls" ? [.. words[..first], .. words[(first + 1)..]] : words;
    }

    private static Option? FindOption(Command command, string name) =>
        command.Options.FirstOrDefault(option => option.Aliases.Append(option.Name).Contains(name));

    /// <summary>Injects environment variables as flags so that both get the same validation. Explicit flags win.</summary>
    private static (string[] Arguments, List<(string Name, string Value)> Used) AddVariables(
        string[] arguments, ParseResult parsed, Variables variables)
    {
        Command command = parsed.CommandResult.Command;
        var flags = new List<string>();
        var used = new List<(string Name, string Value)>();
        foreach (Option option in command.Options.Where(option => option is not HelpOption))
        {
            bool isGiven = parsed.GetResult(option) is { Implicit: false };
            if (isGiven || (command is Verb verb && !verb.ReadsVariable(option, parsed)))
            {
                continue;
            }

            string name = Variables.NameOf(option);
            if (variables.Find(name) is { } value)
            {
                flags.Add($"{option.Name}={value}");
                used.Add((name, value));
            }
        }

        // The flags go right after the words that name the command.
        int depth = CommandTree.PathOf(command).Count(c => c == ' ');
        string[] all = [.. arguments.Take(depth), .. flags, .. arguments.Skip(depth)];
        int flagsEnd = FindEndOfFlags(all);
        for (int i = 0; i < flagsEnd; i++)
        {
            all[i] = NormalizeSwitch(all[i], command);
        }

        return (all, used);
    }

    /// <summary>System.CommandLine would take the argument after <c>--client=</c> as its value.</summary>
    private static string[] SplitEmptyValues(string[] arguments, Command command)
    {
        HashSet<string> empty = [.. command.Options.Where(option => option.ValueType == typeof(string))
            .SelectMany(option => option.Aliases.Append(option.Name)).Select(name => $"{name}=")];
        int flagsEnd = FindEndOfFlags(arguments);
        List<string> words = [];
        foreach ((int index, string word) in arguments.Index())
        {
            if (index < flagsEnd && empty.Contains(word))
            {
                words.AddRange([word[..^1], ""]);
            }
            else
            {
                words.Add(word);
            }
        }

        return [.. words];
    }

    /// <summary>Returns the index of <c>--</c>, or the number of arguments if there is none.</summary>
    private static int FindEndOfFlags(string[] arguments) => arguments.TakeWhile(argument => argument != EndOfFlags).Count();

    /// <summary>
    /// System.CommandLine accepts only true and false, and would parse the "yes" of --insecure=yes as positional.
    /// </summary>
    private static string NormalizeSwitch(string argument, Command command)
    {
        if (argument.Split('=', 2) is not [var name, var text])
        {
            return argument;
        }

        if (FindOption(command, name) is not { } option || option.ValueType != typeof(bool))
        {
            return argument;
        }

        if (!InputParser.TryParseBool(text, out bool value))
        {
            throw new CliException(
                ExitCode.Usage, $"Invalid value '{text}' for {option.Name} ({Variables.NameOf(option)}): expected yes or no.");
        }

        return $"{name}={value}";
    }
}
