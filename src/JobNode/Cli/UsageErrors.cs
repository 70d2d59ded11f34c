using System.CommandLine;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;

namespace JobNode.Cli;

/// <summary>Explains a command line that cannot be run.</summary>
internal static class UsageErrors
{
    /// <summary>Prints the parser's errors, with suggestions.</summary>
    /// <exception cref="CliException">The command is unknown.</exception>
    public static async Task ReportAsync(
        ParsedArguments arguments, ParseErrorAction errors, TextWriter output, CancellationToken cancellation)
    {
        ParseResult parsed = arguments.Result;
        Command command = parsed.CommandResult.Command;
        if (command.Subcommands.Count > 0 && parsed.UnmatchedTokens is [[not '-', ..] word, ..])
        {
            throw new CliException(
                ExitCode.Usage, $"Unknown command '{word}'.{Suggestions.ForCommand(word, command)} {HelpHint(command)}");
        }

        errors.ShowHelp = arguments.IsEmpty;
        errors.ShowTypoCorrections = false;
        await parsed.InvokeAsync(new InvocationConfiguration { Output = output, Error = output }, cancellation);
        foreach (string flag in parsed.UnmatchedTokens.Where(token => token.StartsWith('-')))
        {
            await output.WriteAsync(Suggestions.ForFlag(flag, command) is { Length: > 0 } hint ? $"{hint.TrimStart()}\n" : "");
        }

        if (arguments.UsedVariables is { Count: > 0 } variables)
        {
            await output.WriteLineAsync(
                $"Set by environment variables: {string.Join(", ", variables.Select(used => used.Name))}");
        }

        if (!errors.ShowHelp)
        {
            await output.WriteLineAsync(HelpHint(command));
        }
    }

    /// <summary>System.CommandLine would accept a misspelled flag as a file name or ID.</summary>
    public static void RejectUnknownFlags(ParsedArguments arguments)
    {
        ParseResult parsed = arguments.Result;
        string? unknown = parsed.CommandResult.Children.OfType<ArgumentResult>()
            .SelectMany(result => result.Tokens)
            .Select(token => token.Value)
            .FirstOrDefault(word => word.Length > 1 && word[0] == '-' && arguments.MaybeFlags.Contains(word));
        if (unknown is not null)
        {
            Command command = parsed.CommandResult.Command;
            string hint = Suggestions.ForFlag(unknown, command) is { Length: > 0 } nearest ? nearest
                : command.Arguments.All(argument => argument.Name == "ID") ? ""
                : $" For a file of that name, write ./{unknown}.";
            throw new CliException(ExitCode.Usage, $"Unknown flag {unknown}.{hint} {HelpHint(command)}");
        }
    }

    private static string HelpHint(Command command) => $"Run '{CommandTree.PathOf(command)} --help' for usage.";
}
