// Needed for scripts that were written for version 0.1.
using System.CommandLine;

namespace JobNode.Cli.Legacy;

/// <summary>A flag of an earlier version. The help does not show it.</summary>
internal sealed class LegacyFlag(string name, string replacement) : Option<string?>(name)
{
    /// <summary>The flag that has replaced it, or why there is none.</summary>
    public string Replacement => replacement;
}

/// <summary>What earlier versions offered. It still works, or a warning names what has replaced it.</summary>
internal static class LegacyNames
{
    private static readonly (string Verb, string Flag, string Replacement)[] Flags =
    [
        ("serve", "--workers", "--threads"),
        ("serve", "--voters", "a cluster keeps three voters, or five if at least five nodes can vote"),
        ("serve", "--reap-after", "the cluster forgets silent nodes by itself, and replaces voters after --replace-after"),
        ("serve", "--no-rebuild", "a node with damaged data sets it aside and copies that of the others"),
        ("serve", "--scrub-every", "'jobnode check' looks for damage in the data of a stopped node"),
        ("restore", "--advertise", "give it to 'jobnode serve'"),
    ];

    private static readonly (string Verb, string Name, int Code, string Replacement)[] Verbs =
    [
        ("members", "promote", 0, "the cluster promotes workers to voters by itself"),
        ("bench", "load", ExitCode.Usage, "use 'make bench' in the source code"),
    ];

    /// <summary>Those of 'bench load'.</summary>
    public static string[] BenchLoadVariables { get; } = ["JOBNODE_DURATION", "JOBNODE_IN_FLIGHT", "JOBNODE_SIZE", "JOBNODE_WHAT"];

    public static void AddTo(RootCommand root)
    {
        foreach ((string verb, string flag, string replacement) in Flags)
        {
            root.Subcommands.Single(command => command.Name == verb).Add(
                new LegacyFlag(flag, replacement) { Hidden = true, Arity = ArgumentArity.ZeroOrOne });
        }

        foreach ((string verb, string name, int code, string replacement) in Verbs)
        {
            root.Subcommands.Single(command => command.Name == verb).Add(
                new Verb(name, "No longer needed.") { Hidden = true, TreatUnmatchedTokensAsErrors = false }
                    .WithAction(async (parsed, _) =>
                    {
                        await parsed.Error.WriteLineAsync($"jobnode: '{verb} {name}' no longer exists: {replacement}.");
                        return code;
                    }));
        }
    }

    /// <summary>Returns what was given under the old name of a flag, or null.</summary>
    public static string? FindLegacyValue(Option option, ParseResult parsed, Variables variables)
    {
        LegacyFlag? old = LegacyFlagsOf(parsed).FirstOrDefault(old => old.Replacement == option.Name);
        return old is null ? null
            : parsed.GetValue(old) ?? variables.Find(Variables.NameOf(option)) ?? variables.Find(Variables.NameOf(old));
    }

    /// <summary>Says of each flag or variable in use that has no effect why that is so.</summary>
    public static IEnumerable<string> FindWarnings(ParseResult parsed, Variables variables)
    {
        // A variable may be meant for another command, which still has the flag.
        HashSet<string> current = [.. parsed.RootCommandResult.Command.Subcommands
            .SelectMany(command => command.Options).Where(option => option is not LegacyFlag).Select(option => option.Name)];
        return LegacyFlagsOf(parsed)
            .Where(old => !old.Replacement.StartsWith("--", StringComparison.Ordinal) && (parsed.GetResult(old) is not null
                || (!current.Contains(old.Name) && variables.Find(Variables.NameOf(old)) is not null)))
            .Select(old => $"{old.Name} no longer has an effect: {old.Replacement}.");
    }

    private static IEnumerable<LegacyFlag> LegacyFlagsOf(ParseResult parsed) =>
        parsed.CommandResult.Command.Options.OfType<LegacyFlag>();
}
