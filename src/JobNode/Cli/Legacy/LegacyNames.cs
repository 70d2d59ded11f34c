// Needed for scripts written for version 0.1, and for flags renamed since.
using System.CommandLine;
using System.CommandLine.Parsing;
using JobNode.Cli.Output;

namespace JobNode.Cli.Legacy;

/// <summary>A flag from an earlier version, hidden from the help.</summary>
internal sealed class LegacyFlag(string name, string replacement) : Option<string?>(name)
{
    /// <summary>The flag that replaces this one, or an explanation if there is none.</summary>
    public string Replacement => replacement;

    /// <summary>Whether the flag still works, as an alias of <see cref="Replacement"/>.</summary>
    public bool IsRenamed => replacement.StartsWith("--", StringComparison.Ordinal);
}

/// <summary>Flags and commands from earlier versions. Each still works, or warns and names its replacement.</summary>
internal static class LegacyNames
{
    private static readonly (string Verb, string Flag, string Replacement)[] Flags =
    [
        ("serve", "--workers", "--threads"),
        ("lock", "--checkpoint", "--progress-file"),
        ("lock", "--place", "--progress-file"),
        ("serve", "--voters", "a cluster keeps three voters, or five if at least five nodes can vote"),
        ("serve", "--reap-after", "the cluster expires unreachable nodes itself and replaces voters after --replace-after"),
        ("serve", "--no-rebuild", "a node with corrupt data archives it and restores from its peers"),
        ("serve", "--scrub-every", "'jobnode check' checks a stopped node's data for corruption"),
        ("restore", "--advertise", "pass it to 'jobnode serve'"),
    ];

    /// <summary>Renamed flags that are accepted without a warning.</summary>
    private static readonly string[] QuietAliases = ["--workers"];

    /// <summary>Removed commands, with the exit code that each now returns.</summary>
    public static (string Verb, string Name, int Code, string Replacement)[] Verbs { get; } =
    [
        ("members", "promote", 0, "the cluster promotes workers to voters automatically"),
        ("bench", "load", ExitCode.Usage, "use 'make bench' in the source tree"),
    ];

    /// <summary>The variables of the removed 'bench load' command.</summary>
    public static string[] BenchLoadVariables { get; } =
        ["JOBNODE_DURATION", "JOBNODE_IN_FLIGHT", "JOBNODE_SIZE", "JOBNODE_WHAT"];

    public static void AddTo(RootCommand root)
    {
        foreach ((string verb, string flag, string replacement) in Flags)
        {
            var legacy = new LegacyFlag(flag, replacement) { Hidden = true };
            legacy.Arity = legacy.IsRenamed ? ArgumentArity.ExactlyOne : ArgumentArity.ZeroOrOne;
            legacy.Validators.Add(result =>
            {
                // Forwarded as "--new=", an empty value would consume the next argument.
                if (legacy.IsRenamed && result.Tokens is [{ Value: "" }])
                {
                    result.AddError($"{flag} needs a value.");
                }
            });
            FindCommand(verb).Add(legacy);
        }

        foreach ((string verb, string name, int code, string replacement) in Verbs)
        {
            var removed = new Verb(name, "No longer needed.") { Hidden = true, TreatUnmatchedTokensAsErrors = false };
            removed.WithAction((parsed, _) =>
            {
                parsed.WriteNotice($"'{verb} {name}' no longer exists: {replacement}.");
                return Task.FromResult(code);
            });
            FindCommand(verb).Add(removed);
        }

        Command FindCommand(string name) => root.Subcommands.Single(command => command.Name == name);
    }

    /// <summary>Finds a value for a flag that was not given, from its old name or its old variable.</summary>
    /// <returns>The value and the variable that supplied it, if any; null if the flag's own variable applies.</returns>
    public static (string? Value, string? Variable)? FindValue(Option option, ParseResult parsed, Variables variables)
    {
        if (option is LegacyFlag)
        {
            // The variable of a legacy flag supplies the flag's replacement instead.
            return (null, null);
        }

        LegacyFlag[] old = [.. LegacyFlagsOf(parsed).Where(flag => flag.Replacement == option.Name)];
        OptionResult? given = old.Select(flag => parsed.GetResult(flag)).FirstOrDefault(result => result is not null);
        if (given is { Tokens: [var token] })
        {
            return (token.Value is "" ? null : token.Value, null);
        }

        bool hasOwnVariable = variables.Find(Variables.NameOf(option)) is not null;
        if (hasOwnVariable)
        {
            return null;
        }

        foreach (LegacyFlag flag in old)
        {
            string variable = Variables.NameOf(flag);
            if (variables.Find(variable) is { } value)
            {
                return (value, variable);
            }
        }

        return null;
    }

    /// <summary>Returns a warning for each legacy flag or variable in use.</summary>
    public static IEnumerable<string> FindWarnings(ParseResult parsed, Variables variables)
    {
        // A variable may be intended for another command that still has the flag.
        HashSet<string> current = [.. parsed.RootCommandResult.Command.Subcommands
            .SelectMany(command => command.Options).Where(option => option is not LegacyFlag).Select(option => option.Name)];
        foreach (LegacyFlag old in LegacyFlagsOf(parsed).Where(old => !QuietAliases.Contains(old.Name)))
        {
            bool isFlag = parsed.GetResult(old) is not null;
            bool isVariable = !current.Contains(old.Name) && variables.Find(Variables.NameOf(old)) is not null;
            if (!isFlag && !isVariable)
            {
                continue;
            }

            if (!old.IsRenamed)
            {
                yield return $"{old.Name} no longer has an effect: {old.Replacement}.";
            }
            else if (isFlag)
            {
                yield return $"{old.Name} is deprecated: use {old.Replacement}.";
            }
            else
            {
                yield return $"{Variables.NameOf(old)} is deprecated: use {Variables.NameOf(old.Replacement)}.";
            }
        }
    }

    private static IEnumerable<LegacyFlag> LegacyFlagsOf(ParseResult parsed) =>
        parsed.CommandResult.Command.Options.OfType<LegacyFlag>();
}
