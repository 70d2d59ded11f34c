using System.Collections;
using System.CommandLine;
using System.Text.RegularExpressions;
using JobNode.Client.Http;
using JobNode.Client.Settings;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Cli;

/// <summary>The JOBNODE_* environment variables. A flag has one: <c>--data-dir</c> is <c>JOBNODE_DATA_DIR</c>.</summary>
/// <remarks>It also has the variables that say where a user's login is saved.</remarks>
internal sealed partial class Variables
{
    private const string Prefix = "JOBNODE_";

    /// <summary>The installer, scripts and tests read these, so they are never reported as unknown.</summary>
    private static readonly string[] NonFlagVariables =
    [
        "JOBNODE_BINARY", "JOBNODE_RELEASE", "JOBNODE_TEST_GPU_FAULT", "JOBNODE_TEST_KERNEL_FAULT", "JOBNODE_TEST_LOAD_AVX512",
        "JOBNODE_TEST_SMALL_LOG",
    ];

    /// <summary>Ignoring the variables of these would start computing on a voter, or abandon a lock's progress.</summary>
    private static readonly (string Verb, string Flag, string Successor)[] RenamedFlags =
    [
        ("serve", "--workers", "--threads"),
        ("lock", "--checkpoint", "--progress-file"),
        ("lock", "--place", "--progress-file"),
    ];

    private readonly Dictionary<string, string> _values = new(StringComparer.OrdinalIgnoreCase);

    /// <param name="environment">All variables. They may still be quoted: Docker passes env files on verbatim.</param>
    public Variables(IEnumerable<(string Name, string Value)> environment)
    {
        foreach ((string name, string value) in environment.OrderBy(variable => variable.Name, StringComparer.Ordinal))
        {
            string unquoted = PastedText.Unwrap(name);
            if (SavedLogin.HomeVariables.Contains(name))
            {
                _values.TryAdd(name, value);
            }

            if (unquoted.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase)
                && !ServiceLinkRegex().IsMatch($"{unquoted}={value}"))
            {
                _values.TryAdd(unquoted, PastedText.Unwrap(value));
            }
        }
    }

    public static Variables FromEnvironment() => new(
        Environment.GetEnvironmentVariables().Cast<DictionaryEntry>().Select(entry => ((string)entry.Key, $"{entry.Value}")));

    public static string NameOf(Option option) => NameOf(option.Name);

    public static string NameOf(string flag) => Prefix + flag.TrimStart('-').Replace('-', '_').ToUpperInvariant();

    /// <summary>Returns the new name of a flag that a command no longer has, or null.</summary>
    public static string? FindSuccessor(Command command, string flag) =>
        Array.Find(RenamedFlags, renamed => renamed.Verb == command.Name && renamed.Flag == flag).Successor;

    /// <summary>Returns null if the variable is unset or empty.</summary>
    public string? Find(string name) => _values.GetValueOrDefault(name) is { Length: > 0 } value ? value : null;

    /// <summary>Whether the variable is set, even if it is empty.</summary>
    public bool IsSet(string name) => _values.ContainsKey(name);

    /// <exception cref="CliException">A variable is set that this command used to read.</exception>
    public void RejectRemoved(Command command)
    {
        foreach ((string verb, string flag, string successor) in RenamedFlags)
        {
            if (command.Name == verb && Find(NameOf(flag)) is not null)
            {
                throw new CliException(
                    ExitCode.Usage, $"the variable {NameOf(flag)} no longer exists. Rename it to {NameOf(successor)}.");
            }
        }
    }

    /// <summary>Returns a warning about variables that no command reads, or null if there are none.</summary>
    public string? FindUnknown(ParseResult parsed)
    {
        string[] flags = [.. AllOptions(parsed.RootCommandResult.Command).Select(option => NameOf(option)[Prefix.Length..])];
        string[] known = [.. flags.Select(flag => Prefix + flag), .. NonFlagVariables, .. SavedLogin.HomeVariables];
        string[] unknown = [.. _values.Keys.Except(known, StringComparer.OrdinalIgnoreCase).Select(WithSuggestion)];
        bool hasCommand = parsed.CommandResult.Command != parsed.RootCommandResult.Command;
        if (unknown.Length == 0 || !hasCommand)
        {
            return null;
        }

        return $"ignored unknown variables: {string.Join(", ", unknown)}";

        string WithSuggestion(string name)
        {
            string? nearest = Spelling.FindNearest(name[Prefix.Length..], flags);
            return nearest is null ? name : $"{name} (did you mean {Prefix}{nearest}?)";
        }
    }

    /// <summary>Returns only the flags that have a variable.</summary>
    private static IEnumerable<Option> AllOptions(Command command) => command.Options
        .Where(option => command is not Verb verb || verb.HasVariable(option))
        .Concat(command.Subcommands.SelectMany(AllOptions));

    // Service links: Kubernetes and Docker inject these variables for a service or container named "jobnode" or "jobnode-a".
    [GeneratedRegex(
        @"^JOBNODE_(\w+_)?(SERVICE_(HOST|PORT\w*)=|PORT_\d+_\w+=|PORT=\w+://|NAME=/|ENV_)",
        RegexOptions.ExplicitCapture,
        InputParser.RegexTimeoutMs)]
    private static partial Regex ServiceLinkRegex();
}
