// Needed for scripts that were written for version 0.1.
using System.CommandLine;

namespace JobNode.Cli.Legacy;

/// <summary>A flag of an earlier version. The help does not show it.</summary>
internal sealed class OldFlag(string name, string now) : Option<string?>(name)
{
    /// <summary>The flag that has replaced it, or why there is none.</summary>
    public string Now => now;
}

/// <summary>What earlier versions offered. It still works, or a warning names what has replaced it.</summary>
internal static class OldNames
{
    private static readonly (string Verb, string Flag, string Now)[] Flags =
    [
        ("serve", "--workers", "--threads"),
        ("serve", "--voters", "a cluster keeps three voters, or five if at least five nodes can vote"),
        ("serve", "--reap-after", "the cluster forgets silent nodes by itself, and replaces voters after --replace-after"),
        ("serve", "--no-rebuild", "a node with damaged data sets it aside and copies that of the others"),
        ("serve", "--scrub-every", "'jobnode check' looks for damage in the data of a stopped node"),
        ("restore", "--advertise", "give it to 'jobnode serve'"),
    ];

    private static readonly (string Verb, string Name, int Code, string Now)[] Verbs =
    [
        ("members", "promote", 0, "the cluster promotes workers to voters by itself"),
        ("bench", "load", ExitCode.Usage, "use 'make bench' in the source code"),
    ];

    /// <summary>Those of 'bench load'.</summary>
    public static string[] LoadVariables { get; } = ["JOBNODE_DURATION", "JOBNODE_IN_FLIGHT", "JOBNODE_SIZE", "JOBNODE_WHAT"];

    public static void AddTo(RootCommand root)
    {
        foreach ((string verb, string flag, string now) in Flags)
        {
            root.Subcommands.Single(command => command.Name == verb).Add(
                new OldFlag(flag, now) { Hidden = true, Arity = ArgumentArity.ZeroOrOne });
        }

        foreach ((string verb, string name, int code, string now) in Verbs)
        {
            root.Subcommands.Single(command => command.Name == verb).Add(
                new Verb(name, "No longer needed.") { Hidden = true, TreatUnmatchedTokensAsErrors = false }
                    .Runs(async (parsed, _) =>
                    {
                        await parsed.Error.WriteLineAsync($"jobnode: '{verb} {name}' no longer exists: {now}.");
                        return code;
                    }));
        }
    }

    /// <summary>Returns what was given under the old name of a flag, or null.</summary>
    public static string? FindBefore(Option option, ParseResult parsed, Variables variables)
    {
        OldFlag? old = OldFlagsOf(parsed).FirstOrDefault(old => old.Now == option.Name);
        return old is null ? null
            : parsed.GetValue(old) ?? variables.Find(Variables.NameOf(option)) ?? variables.Find(Variables.NameOf(old));
    }

    /// <summary>Says of each flag or variable in use that has no effect why that is so.</summary>
    public static IEnumerable<string> FindWarnings(ParseResult parsed, Variables variables)
    {
        // A variable may be meant for another command, which still has the flag.
        HashSet<string> current = [.. parsed.RootCommandResult.Command.Subcommands
            .SelectMany(command => command.Options).Where(option => option is not OldFlag).Select(option => option.Name)];
        return OldFlagsOf(parsed)
            .Where(old => !old.Now.StartsWith("--", StringComparison.Ordinal) && (parsed.GetResult(old) is not null
                || (!current.Contains(old.Name) && variables.Find(Variables.NameOf(old)) is not null)))
            .Select(old => $"{old.Name} no longer has an effect: {old.Now}.");
    }

    private static IEnumerable<OldFlag> OldFlagsOf(ParseResult parsed) =>
        parsed.CommandResult.Command.Options.OfType<OldFlag>();
}
